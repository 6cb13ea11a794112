/** The page in Chromium. Screenshots stay below run/operations; a campaign takes them of every view. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { fill, forEach, kept } from "../../bench/support/traffic.ts";
import { CHANNELS, OperatedPlant, PASSWORD } from "../operations/plant.ts";
import { left, published, subscribed } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { sleep, until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { Browser } from "./browser.ts";
import { assertFits, assertWidth, WIDTH, type Width } from "./page_width.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { openDatabase } from "../support/database.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));
const MARKUP = "<img src=x onerror=alert(1)>";
const LONG = "gateway".repeat(17);
const ADA = { user: "ada", password: PASSWORD };

/** Stretches the history that a stop wrote to a day, with an outage in it. */
async function liveADay({ broker }: OperatedPlant): Promise<void> {
  await broker.stop();
  const database = openDatabase(broker.database);
  const where = "WHERE topic LIKE 'history/%'";
  const { series } = JSON.parse(
    database.prepare(`SELECT CAST(payload AS TEXT) AS text FROM latest_values ${where}`).get()!
      .text as string,
  );
  const minutes = Array.from({ length: 1_440 }, (_, i) => 1_440 - i).filter((age) =>
    age < 300 || age > 360
  );
  Object.keys(series).forEach((name, i) => {
    const usual = series[name].at(-1) || 1;
    series[name] = minutes.map((age) =>
      Math.round(usual * (1 + Math.sin(age / 200 + i) / 3 + Math.sin(age / 13) / 20))
    );
  });
  series.connected = minutes.map((age) => age > 360 ? 77 : 50);
  const day = JSON.stringify({ agesMs: minutes.map((age) => age * 60_000), series });
  database.prepare(`UPDATE latest_values SET checksum = NULL, payload = CAST(? AS BLOB) ${where}`)
    .run(day);
  database.close();
  await broker.startAgain();
}

Deno.test("the page in a browser", async (t) => {
  const presses = Array.from({ length: 130 }, (_, i) => `press-0${700 + i}: {type: latest}\n`);
  await using plant = await OperatedPlant.open({
    channels: CHANNELS + presses.join(""),
    more:
      `bridges:\n  headquarters: {peer: "tcp://127.0.0.1:${freePort()}", client_id: plant, topics: [{direction: both, filter: plant/+/readings}]}\n`,
  });
  const { port, url, broker } = plant;
  await using browser = Browser.start();
  await plant.failJobs(5);
  await liveADay(plant);
  await plant.passReader("old-panel");
  await forEach(10, 60, async (i) => left(await kept(port, `van-${i}`)));
  const member = await WireClient.connected(port);
  await subscribed(member, "$share/billing/plant/+/readings");
  await left(member);
  using historian = await WireClient.connected(port, {
    clientId: "historian",
    keepAlive: 0,
    properties: { receiveMaximum: 1 },
  });
  await subscribed(historian, "plant/+/readings");
  await fill(port, 0, 1_200, (i) => `plant/${["press", "oven", "lathe"][i % 3]}/readings`, {
    payload: '{"celsius":21.5,"bar":4.02}',
  });
  await fill(port, 0, 2, (i) => `shop/new/${i}`, { payload: '{"seam":"T9"}' });
  using markup = await kept(port, MARKUP);
  using long = await kept(port, LONG);
  await published(markup, MARKUP, MARKUP);
  await published(long, LONG, LONG);
  await published(long, "plant/press/state", "running");
  await long.publish({ topic: "shop/__dlq/1", qos: 1, packetId: 9 });
  await long.expectPuback(9, 0x87);
  using intruder = await WireClient.open(port);
  await intruder.connect({ clientId: "intruder\u0001" });
  await intruder.expectConnack(0x85);
  using pool = await plant.rejectMessages(4);

  const view = (name: string) => browser.click(`nav a[href='#${name}']`);
  const problem = async (text: string) => {
    await view("overview");
    await browser.click(`#problems a:has-text('${text}')`);
  };
  const act = async (within: string, label: string, outcome: string) => {
    await browser.click(`${within} button:text-is('${label}')`);
    await browser.click("#confirm");
    await browser.until("#notice", outcome);
  };

  await t.step(
    "every view fits a screen and a phone, and what clients chose stays text",
    async () => {
      Deno.mkdirSync(SHOTS, { recursive: true });
      const views = {
        overview: "Needs attention",
        broker: "Disk left",
        topics: "<img src=x",
        clients: "<img src=x",
        refused: "intruder\\\\u0001",
        channels: "press-0700",
        readers: "billing",
        queues: "orders",
        "queues?queue=welds": "attempts exhausted",
        bridges: "down",
        storage: "[MGT]iB",
      };
      for (const width of [390, 1280]) {
        await browser.open({ url, ...ADA, width, height: 844 });
        for (const [name, text] of Object.entries(views)) {
          await browser.evaluate(`location.hash = "${name}"`);
          const label = name === "overview" ? "Home" : name.slice(1, 6);
          await browser.until(`nav [aria-current][href='#${name.split("?")[0]}']`, label);
          if (name === "topics") {
            for (const topic of ["plant", "plant/press"]) {
              await browser.click(
                `[aria-label='Below ${topic}']`,
              );
            }
            await browser.until("tr", "state.*running");
          }
          await browser.until("main", `^(?!.*Reading…).*${text}`);
          await assertFits(browser, width, name);
          const [high, images] = await browser.evaluate<number[]>(
            "[document.body.scrollHeight, document.images.length]",
          );
          assert.deepEqual([high < 2_500, images], [true, 0], name);
          if (CAMPAIGN === 1 && !/overview|topics|welds/.test(name)) continue;
          for (const scheme of ["light", "dark"] as const) {
            await browser.scheme(scheme);
            await browser.screenshot(
              `${SHOTS}${name.replace(/\W.*=/, "-")}-${width}-${scheme}.png`,
            );
          }
        }
      }
    },
  );

  await t.step("a new plot has the width of its place before the next frame", async () => {
    await view("broker");
    await browser.until("[data-series=connected]", "Connected");
    // The observer runs as soon as uPlot has sized the plots, so no frame can correct them first.
    const [page, excess] = await browser.evaluate<[Width, number[]]>(`new Promise((resolve) => {
      new MutationObserver((_, observer) => {
        const plots = [...document.querySelectorAll(".u-wrap")];
        if (!document.querySelector("#holders-list") || !plots.at(-1)?.style.width) return;
        observer.disconnect();
        resolve([${WIDTH}, plots.map((each) => each.clientWidth - each.closest(".chart").clientWidth)]);
      }).observe(document.body, { subtree: true, childList: true, attributes: true });
      location.hash = "storage";
    })`);
    assertWidth(page, 1280);
    assert.deepEqual(excess, [0, 0, 0]);
  });

  await t.step("a plot whose place has shrunk does not widen the page", async () => {
    const page = await browser.evaluate<Width>(`{
      const { style } = document.querySelector("main");
      style.paddingLeft = "50vw";
      const page = ${WIDTH};
      style.paddingLeft = "";
      page;
    }`);
    assertWidth(page, 1280);
  });

  await t.step(
    "plots reach back before the restart, with scale, time and the pointed value",
    async () => {
      await view("broker");
      await browser.hover("[data-series=connected] .u-over");
      await browser.until("[data-series=connected] .reading", "^77at .*\\d\\d:\\d\\d$");
      assert.equal(await browser.text("[data-series=connected] .scale"), "80");
      // The arrow keys move a quarter of an hour. The outage ended five hours ago.
      await browser.evaluate("document.querySelector('[data-series=connected] .chart').focus()");
      await browser.hover("h1");
      for (let i = 0; i < 22; i++) await browser.press("ArrowLeft");
      await browser.until("[data-series=connected] .reading", "^–at");
      await browser.click("button:text-is('1 h')");
      await browser.until("[data-series=connected] .scale", "^60$");
    },
  );

  await t.step("filter, sort and pages go over everything, by keyboard too", async () => {
    await view("channels");
    await browser.click("[aria-label='Last page']");
    await browser.until(".pager", "126–135 of 135");
    await browser.click("thead button:text-is('Records')");
    await browser.until("tbody tr:first-child", "^readings.*1,200");
    await browser.fill("input", "press-082");
    await browser.until(".count", "^10 of 135");
    await browser.press("7");
    await browser.until(".count", "^1 of 135");
    for (const _ of await browser.texts("table button")) await browser.press("Tab");
    await browser.press("Enter");
    await browser.until("dialog", "^press-0827");
    await browser.press("Escape");
    await view("topics");
    await browser.fill("input", "plant/+/state");
    await browser.until("tbody tr:only-child", "^plant/press/state.*running");
  });

  await t.step("lists follow the broker, unless the page is paused", async () => {
    await published(long, "plant/press/state", "jammed");
    await browser.until("tbody", "jammed");
    await browser.click("#pause");
    await browser.until("#updated", "^paused$");
    // The page's own record is asked: the driver may hear late of a request from before the pause.
    const pausedAt = await browser.evaluate(
      "performance.clearResourceTimings(), performance.now()",
    );
    const asked = () =>
      browser.evaluate(
        `performance.getEntriesByType("resource").some((each) => each.startTime > ${pausedAt})`,
      );
    await published(long, "plant/press/state", "cleared");
    await sleep(2_500);
    assert.equal(await asked(), false);
    await browser.click("#pause");
    await browser.until("tbody", "cleared");
    await until("a request after the pause", asked);
  });

  await t.step(
    "a slow client is disconnected, and a session, a reader and a group are forgotten",
    async () => {
      await problem("Publishes of 1 client were refused");
      await browser.until("tbody", "shop/__dlq/1");
      await problem("1 client is slow");
      await act("tr:has-text('slow')", "Disconnect", "historian was disconnected");
      await historian.expectPublish();
      await historian.expectClose(0x98);
      await browser.click("tr:has-text('van-11') button.danger");
      await browser.click("button:text-is('Cancel')");
      await act("tr:has-text('van-10')", "Forget", "van-10 was forgotten");
      assert.equal((await plant.column("sessions/list?filter=van", "client_id"))[0], "van-11");
      await problem("Retention of alarms");
      await act("#readers-list", "Forget", "old-panel was forgotten");
      await act("#groups-list", "Forget", "billing.* was forgotten");
      await plant.has("consumers/list?filter=alarms", 0);
      await plant.has("overview/groups", 0);
    },
  );

  await t.step("dead letters and jobs are read, retried and purged", async () => {
    await problem("welds has 5 dead letters");
    await browser.click("button:text-is('shop/2')");
    await browser.until("dialog", 'attempts exhausted[^]*"S2"[^]*A-17');
    await act("dialog", "Retry", "Retried 1 dead letter");
    await act("#letters-list tr:has-text('S4')", "Delete", "Deleted 1 dead letter");
    await act("#letters-list", "Retry all", "Retried 3 dead letters");
    await act("#jobs-list tr:has-text('new/0')", "Delete", "Deleted 1 job");
    assert.deepEqual(
      await plant.column("queues/welds?list=jobs", "topic"),
      ["new/1", 2, 1, 3, 5].map((each) => `shop/${each}`),
    );
    await act("#jobs-list", "Purge", "Deleted 5 jobs");
    await plant.failJobs(2);
    await act("#letters-list", "Purge", "Deleted 2 dead letters");
    await browser.until("#letters-list", "There is no dead letter");
  });

  await t.step("AMQP queues the same", async () => {
    await problem("queue “failed” has 4 messages");
    await browser.until("tbody", "rejected in orders");
    await act("tr:has-text('m3')", "Retry", "Retried 1 dead letter");
    await act("tr:has-text('m2')", "Delete", "Deleted 1 message");
    await act("main", "Retry all", "Retried 2 dead letters");
    assert.deepEqual(await pool.drain("orders"), ["m3", "m1", "m4"]);
    await problem("queue “audit”");
    await act("main", "Purge", "Deleted 4 messages");
    assert.deepEqual(await pool.drain("audit"), []);
    await view("clients");
    await act("#connections-list", "Disconnect", "was disconnected");
    await pool.expect("close");
  });

  await t.step("nobody complained, and nobody else was asked", async () => {
    const { complaints, requests } = await browser.heard();
    assert.deepEqual(complaints, []);
    assert.ok(requests.every((each) => each.startsWith(url) || each.startsWith("data:")));
  });

  await t.step(
    "a form of another site does nothing, though the browser has the password",
    async () => {
      const form = `<form method=post enctype=text/plain action=${url}v1/actions/forget-session>` +
        `<input name='{"client_id":"' value='","client_id":"van-11"}'><button>win</button></form>`;
      await using site = Deno.serve(
        { hostname: "127.0.0.1", port: 0, onListen() {} },
        () => new Response(form, { headers: { "content-type": "text/html" } }),
      );
      await browser.open({ url: `http://127.0.0.1:${site.addr.port}/`, ...ADA });
      await browser.click("button");
      await browser.until("body", "a page of another site may not act");
      await plant.has("sessions/list?filter=van-11", 1);
      await browser.open({ url, ...ADA });
    },
  );

  await t.step("an operator on a phone sees and does what the scopes reach", async () => {
    await assert.rejects(browser.open({ url }), /ERR_INVALID_AUTH_CREDENTIALS/);
    assert.equal(await browser.open({ url, ...ADA, password: "wrong" }), 401);
    await browser.open({ url, ...ADA, user: "porter", width: 390 });
    await browser.until("#problems", "This operator may not read it");
    await view("clients");
    await browser.click("button:has-text('gateway')");
    assert.deepEqual(await browser.texts("dialog button:not(.closed)"), ["Close", "Disconnect"]);
    await browser.screenshot(`${SHOTS}dialog-390-light.png`);
    await act("dialog", "Disconnect", "was disconnected");
    await long.expectClose(0x98);
    await broker.line(/an operator acted.*user=porter.*client_id=gateway/);
  });

  await t.step("a broker that is gone is said to be, until it is back", async () => {
    await browser.open({ url, ...ADA });
    await view("broker");
    await browser.until("main", "Disk left");
    await view("overview");
    await browser.until("main", "Bridge headquarters is down");
    await broker.kill();
    await browser.until("#gone", "The broker does not answer");
    assert.match(await browser.text("#problems"), /^What needs attention is not known/);
    await browser.screenshot(`${SHOTS}gone-1280-light.png`);
    await broker.startAgain();
    await browser.until("#updated", "^live$");
  });
});
