/** A topic's plot, tables and the newer lists in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { kept } from "../../bench/support/traffic.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { ShortStart } from "../operations/short_start.ts";
import { published, subscribed } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));
const MARKUP = "<img src=x onerror=alert(1)>";
const KILN = "iot/hall/kiln";

Deno.test("from a fresh start to plots, tables and traces, with the printed link", async (t) => {
  const amqpPort = freePort();
  await using start = await ShortStart.open(
    `amqp: {listen: {tcp: {address: "127.0.0.1:${amqpPort}"}}}`,
    `channels: {events: {type: append, filter: iot/#}}
ingest:
  routes:
    - {filter: iot/#, table: readings, columns: {celsius: REAL, note: TEXT}}
    - {filter: meter/#, table: meters, columns: {ts: TIMESTAMP, kw: REAL}}`,
  );
  const { port, link } = start;
  await using browser = Browser.start();
  using device = await kept(port, MARKUP);
  await subscribed(device, `commands/${MARKUP}`);
  for (let i = 0; i < 80; i++) {
    const celsius = i === 50 ? 480 : Math.round(400 + 20 * Math.sin(i / 9));
    await published(device, KILN, JSON.stringify({ celsius, fan: "OFF", power: { kw: i / 10 } }));
  }
  const marked = JSON.stringify({ [MARKUP]: 7, celsius: MARKUP, note: MARKUP });
  await published(device, `iot/${MARKUP}`, marked);
  await device.publish({ topic: "home/lamp", payload: "21.5", retain: true });
  using pool = await AmqpClient.connected(amqpPort);
  await pool.declare(MARKUP, { durable: true });
  Deno.mkdirSync(SHOTS, { recursive: true });
  const go = (place: string, query = {}) =>
    browser.evaluate(`location.hash = "${place}?${new URLSearchParams(query)}"`);
  const act = async (label: string, outcome: string, fields = {}) => {
    await browser.click(`button:text-is('${label}')`);
    for (const [name, text] of Object.entries<string>(fields)) {
      await browser.fill(`[name=${name}]`, text);
    }
    await browser.click("#confirm");
    await browser.until("#notice", outcome);
  };

  await t.step("without the token, the page says where the link is", async () => {
    await browser.open({ url: `${link.split("#")[0]}#topics` });
    await browser.until("main", "open the link with the token");
  });

  await t.step("one click leads to a plot, which zooms", async () => {
    await browser.open({ url: link });
    await browser.click("nav a[href='#topics']");
    await browser.click(`.recent a[title='${KILN}']`);
    await browser.until("#plot .figures", "max 480values 80");
    assert.doesNotMatch(await browser.evaluate("location.href"), /token/);
    await browser.click("#plot button:text-is('power.kw')");
    await browser.until("#plot .figures", "max 7.9");
    const csv = await browser.download("button:text-is('Export CSV')");
    assert.match(csv, /^_time,celsius,fan,power\.kw,/);
    assert.equal(csv.trimEnd().split("\r\n").length, 81);
    for (const finger of [false, true]) {
      await go("tables");
      await browser.until("#tables-list", "readings");
      await go("topics", { topic: KILN });
      await browser.until("#plot .figures", "max 480");
      await browser.drag("#plot .u-over", finger);
      await browser.until("#plot [aria-pressed=true]", "Dates");
    }
  });

  await t.step("a topic without a channel is plotted live, published to and deleted", async () => {
    await go("topics", { topic: "home/lamp" });
    await browser.click(".choices [value='home/+']");
    await browser.until("#keep-history", "filter: home/[+]");
    await browser.until("#keep-history", "power cut loses[^]*all retained QoS 0 messages");
    await act("Publish", "was published", { payload: "23" });
    await browser.until("#plot .reading", "^23");
    await act("Delete retained", "was deleted");
    assert.equal((await start.read("messages/last?topic=home/lamp")).has_retained, false);
    await published(device, "home/lamp", "22", { retain: true });
  });

  await t.step("a table keeps the digits of its rows, and 2099 is no part of a week", async () => {
    await published(device, "meter/a", `{"ts":${Date.now()},"kw":1.50,"sim":89490200001234567891}`);
    await published(device, "meter/b", '{"ts":"2099-06-01T00:00:00Z","kw":9}');
    await go("tables", { table: "meters" });
    await browser.until("#rows-list", '"kw":1.50,"sim":89490200001234567891');
    await browser.until("#plot .figures", "max 1.5values 1");
    await browser.until("#last-list", "meter/b.*2099");
    await browser.click("#plot button:text-is('All')");
    await browser.until("#plot .figures", "max 9values 2");
    await published(device, "meter/a", '{"kw":12}');
    await browser.open({ url: link, width: 390, height: 844 });
    await go("tables", { table: "meters" });
    await browser.until("#last-list", "Choose “Time of receipt” to include them");
    await browser.evaluate(`{
      const menu = document.querySelector("select[aria-label=Time]");
      menu.value = "received_at";
      menu.dispatchEvent(new Event("change"));
    }`);
    await browser.until("#plot .figures", "max 12values 3");
    await browser.until("#last-list", "^(?![^]*Choose)[^]*meter/b");
    await assertFits(browser, 390);
    await browser.screenshot(`${SHOTS}receipt-390.png`);
  });

  await t.step("every new view fits a screen and a phone, and markup stays text", async () => {
    const shown = async (name: string, width: number, selector: string, text: string) => {
      await browser.until(selector, `^(?!.*Reading…)[^]*${text}`);
      await assertFits(browser, width, name);
      assert.equal(await browser.evaluate("document.images.length"), 0, name);
      await browser.screenshot(`${SHOTS}${name}-${width}.png`);
    };
    for (const width of [390, 1280]) {
      await browser.open({ url: link, width, height: 844 });
      await browser.click("nav a[href='#topics']");
      await shown("latest", width, ".recent", "<img src=x");
      await go("topics", { topic: KILN });
      await shown("topic", width, "main", "max 480[^]*Stored records");
      await go("topics", { topic: "home/lamp" });
      await shown("live", width, "main", "Keep the history");
      await go("topics", { topic: `iot/${MARKUP}` });
      await shown("markup", width, "#plot .fields", "<img src=x");
      await published(device, "yard/shed", marked);
      await go("topics", { topic: "yard/shed" });
      await shown("suggestion", width, "#keep-history", "from: [^]*<img src=x[^]*note: TEXT");
      await go("tables", { table: "readings" });
      await shown("table", width, "main", "max 480[^]*did not fit[^]*<img src=x");
      await go("overview");
      await browser.until("#problems", "1 value did not fit table readings");
      await go("exchanges");
      await shown("exchanges", width, "main", "<img src=x[^]*amq.topic");
      await go("clients");
      await browser.click("#clients-list button.name");
      if (width === 390) await act("Start trace", "is running");
      await published(device, `traced/${MARKUP}`, "1");
      await shown("client", width, "dialog", "Keep Alive[^]*commands/<img[^]*traced/<img");
      assert.deepEqual((await browser.heard()).complaints, []);
    }
  });
});
