/** What an owner sees of last night, and mutes, in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { cheapHash } from "../auth/cheap_hash.ts";
import { HOUR, InProcessServer, MINUTE, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));
const PHONE = { width: 390, height: 740 };

/** Users choose titles and devices choose topics, and both must stay text. */
const TITLE = "Water on the floor <img src=x>";
const SCULLERY = `home/scullery-<img src=x>${"-far".repeat(15)}`;

/** Counts the pixels of the plot that have the colour of limits, and those of its tint. */
const RED_PIXELS = `(() => {
  const canvas = document.querySelector("#plot canvas");
  const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
  const found = { limit: 0, tint: 0 };
  for (let i = 0; i < data.length; i += 4) {
    if (data[i] > 160 && data[i + 1] < 60) found[data[i + 3] > 100 ? "limit" : "tint"]++;
  }
  return { limit: found.limit > 100, tint: found.tint > 1000 };
})()`;

Deno.test("the owner sees what happened last night, and mutes what fires", async (t) => {
  await using site = new InProcessServer({
    editsFile: "edits.yaml",
    ingest: "routes: [{filter: home/+, table: home, columns: " +
      "{leak: INTEGER, temp: REAL, energy: REAL}}, " +
      "{filter: log/+/+, table: log, levels: {kind: 3}, columns: {ts: TIMESTAMP, t: REAL}}]",
    more: "values: [{topic: home/hall, field: temp, scale: 0.1, unit: °C}]",
    alerts: `rules:
  leak: {table: home, value: leak, equals: 1, title: "${TITLE}"}
  warm: {table: home, topic: home/freezer, value: temp, above: -12, title: The freezer is warm}
  fire: {table: home, value: temp, above: 900}
  used: {table: home, value: energy, above: 20}
  hot: {table: log, value: t, above: 30}
  fault: {table: log, value: kind, equals: fault}`,
  });
  const guest = `guest:${cheapHash("secret")}:/v1/operations/ingest/home\n`;
  Deno.writeTextFileSync(`${site.place.directory}/operators`, guest, { append: true });
  await site.start();
  for (let hour = 0; hour < 12; hour++) {
    await site.publish(
      [SCULLERY, { leak: Number(hour === 3) }],
      ["home/freezer", { temp: hour === 6 ? -9 : -19 + hour % 3 * 2 }],
      ["home/hall", { temp: 20 + hour % 2 }],
      ["home/meter", { energy: hour }],
    );
    await site.time.pass(2 * SECOND);
    await site.time.leap(HOUR - 2 * SECOND);
  }
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${site.operationsPort}/`;
  const open = (hash: string, more = {}) =>
    browser.open({ url: url + hash, user: "operator", password: "secret", ...PHONE, ...more });
  Deno.mkdirSync(SHOTS, { recursive: true });
  const shot = (name: string) => browser.screenshot(`${SHOTS}alerts-${name}.png`, 1_000);
  const assertInSight = async (selector: string) => {
    const { right, bottom } = await browser.evaluate<DOMRect>(
      `document.querySelector("${selector}").getBoundingClientRect().toJSON()`,
    );
    assert.ok(right <= PHONE.width && bottom <= PHONE.height, `${selector} needs scrolling`);
    await assertFits(browser, PHONE.width);
  };
  const firing = async () => (await site.answer("alerts")).alerts;

  await t.step("last night's leak is one click from the overview", async () => {
    await open("");
    await browser.until("#problems", "Nothing needs attention");
    await assertInSight("nav a[href='#alerts']");
    await browser.click("nav a[href='#alerts']");
    const line = await browser.until("#alert-history-list li", "Water on the floor");
    assert.match(line, /scullery-<img[^]*began .* resolved .* lasted 60 min/);
    await assertInSight("#alert-history-list li:last-child");
    await browser.until(
      "main",
      "No alert is firing[^]*configuration file[^]*temp is above -12[^]*Receivers",
    );
    await shot("history");
    assert.deepEqual(await browser.texts("main img"), []);
  });

  await t.step("its plot has the limit and the time, and a far limit is only named", async () => {
    await browser.click("#alert-history-list a:has-text('freezer is warm')");
    await browser.until(".alert-key", "warm: above -12fire: above 900 .off the scale.an alert");
    assert.deepEqual(await browser.evaluate(RED_PIXELS), { limit: true, tint: true });
    await shot("plot");
    await browser.go(`${url}#tables?table=home&field=temp&topic=home/hall`);
    await browser.until(".alert-key", "^fire: above 90 °C .off the scale.$");
    assert.deepEqual(await browser.evaluate(RED_PIXELS), { limit: false, tint: false });
    await browser.go(`${url}#tables?table=home&field=temp`);
    await browser.until(".alert-key", "above -12.*an alert fired");
    await browser.click("#plot button:text-is('Pin')");
    await browser.go(`${url}#tables?table=home&field=leak`);
    await browser.until("[data-kind=state] .alert-key", "^an alert fired: Water on the floor");
    await browser.click("#plot button:text-is('Pin')");
    await browser.go(`${url}#overview`);
    await browser.until("main", "(an alert fired[^]*){2}");
    await assertFits(browser, PHONE.width);
    await browser.scheme("dark");
    await shot("pins");
  });

  await t.step("the entry of a backlog leads to its readings", async () => {
    const row = (hoursAgo, t) => ["log/a/data", { ts: site.now - hoursAgo * HOUR, t }];
    await browser.scheme("light");
    await site.publish(row(9, 20), row(8, 40), row(6, 21), row(1, 22));
    await browser.go(`${url}#alerts`);
    await browser.click("#alert-history-list a:has-text('Its readings are dated')");
    await browser.until("#plot", "max 40.*values 3[^]*an alert fired: hot");
    assert.deepEqual(await browser.evaluate(RED_PIXELS), { limit: true, tint: true });
  });

  await t.step("a rule on a level of the topic marks any value of it", async () => {
    await site.publish(["log/a/fault", { ts: site.now, t: 1 }]);
    await browser.go(`${url}#tables?table=log&topic=log/a/fault&field=t`);
    await browser.until(".alert-key", "an alert fired: fault");
    await site.act("dismiss-device", { topic: "log/a/fault" });
  });

  await t.step("the bars of a counter have no line for a limit on its reading", async () => {
    await site.publish(["home/meter", { energy: 21 }]);
    await browser.go(`${url}#tables?table=home&field=energy&kind=counter`);
    await browser.until("#plot [data-kind=counter] .alert-key", "^an alert fired: used$");
    await site.publish(["home/meter", { energy: 0 }]);
  });

  await t.step("a mute is two clicks, and the alert stays in view", async () => {
    await site.publish([SCULLERY, { leak: 1 }]);
    await open("");
    await browser.until("#alerts", "Water on the floor");
    await assertInSight("#alerts button:last-child");
    await shot("firing");
    await browser.click("#alerts button:text-is('Mute')");
    await browser.until("dialog", "neither do programs[^]*An hour8 hoursA dayA week");
    await assertInSight("dialog footer");
    await shot("mute");
    await browser.click("dialog button:text-is('8 hours')");
    await browser.until("#alerts", "muted until");
    assert.equal(Date.parse((await firing())[0].muted_until), site.now + 8 * HOUR);

    await site.time.leap(MINUTE);
    await site.publish([SCULLERY, { leak: 0 }]);
    await browser.until("#alerts .good", "^Now: .* is 0");
    await shot("muted");
    assert.doesNotMatch(await browser.evaluate("document.title"), /^\(/);

    // A plot shades what the readings say, and not the time between two leaks.
    assert.equal((await firing())[0].since_now, undefined);
    await site.time.leap(MINUTE);
    await site.publish([SCULLERY, { leak: 1 }]);
    await browser.until("#alerts .detail .bad", "^Now: .* is 1");
    assert.equal(Date.parse((await firing())[0].since_now), site.now);
    await site.publish([SCULLERY, { leak: 0 }]);
    await browser.click("#alerts button:text-is('Unmute')");
    await browser.click("#confirm");
    await until("the end of the alert", async () => (await firing()).length === 0);
  });

  await t.step("all alerts of a rule are muted together", async () => {
    await site.publish(...["a", "b", "c"].map((room) => [`home/${room}`, { leak: 1 }] as const));
    await open("#alerts?alerts=leak", { width: 1280, height: 800 });
    await browser.click("[data-rule=leak] button:text-is('Mute all')");
    await browser.click("dialog button:text-is('A day')");
    await browser.until("#notice", "3 alerts are muted");
    await site.publish(["home/d", { leak: 1 }]);
    await browser.until("[aria-label=Alerts]", "4 alerts are firing, 3 muted[^]*home/d");
    await shot("desktop");
    assert.deepEqual((await browser.heard()).complaints, []);
  });

  await t.step("a login that may only read a table sees its alerts, and cannot mute", async () => {
    await open("#alerts", { user: "guest" });
    await browser.until("main", "4 alerts are firing[^]*freezer is warm[^]*RulesWater on");
    await shot("guest");
    assert.deepEqual(await browser.texts("main a[href^='#tables']"), []);
    await browser.click("button.closed:text-is('Mute all')");
    await browser.until("dialog", "needs the scope /v1/actions/mute-alert");
  });
});
