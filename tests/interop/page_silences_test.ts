/** Plots of devices that fall silent, in Chromium. */
import assert from "node:assert/strict";
import { kept } from "../../bench/support/traffic.ts";
import { ShortStart } from "../operations/short_start.ts";
import { BrokerProcess } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { freePort } from "../support/ports.ts";
import { Browser } from "./browser.ts";

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

Deno.test("plots tell when a device was silent", async (t) => {
  await using start = await ShortStart.open(
    "",
    `ingest:
  routes:
    - {filter: states/#, table: states, retention_period: 40d, columns: {state: TEXT}}
    - {filter: meters/#, table: meters, retention_period: 400d, columns: {energy: REAL}}`,
  );
  const now = Math.floor(Date.now() / HOUR) * HOUR;
  {
    using database = openDatabase(start.broker.database);
    const insert = (topic: string, at: number, doc: object) =>
      database.prepare(
        `INSERT INTO ${topic.split("/")[0]} (_topic, _received_at, doc) VALUES (?, ?, ?)`,
      ).run(topic, at, JSON.stringify(doc));
    database.exec("BEGIN IMMEDIATE");
    for (let at = now - 3 * DAY; at <= now - 2 * DAY; at += 5 * MINUTE) {
      insert("states/pump", at, { state: at < now - 2 * DAY - HOUR ? "off" : "on" });
    }
    // Each has half an hour of repeats between two long pauses. Only the fan repeated before that.
    insert("states/gate", now - 6 * DAY - MINUTE, { state: "open" });
    insert("states/gate", now - 6 * DAY, { state: "closed" });
    for (let i = 0; i < 300; i++) insert("states/fan", now - 6 * DAY - i * MINUTE, { state: "on" });
    for (let at = now - 3 * DAY; at <= now - 3 * DAY + HOUR / 2; at += MINUTE) {
      insert("states/gate", at, { state: "closed" });
      insert("states/fan", at, { state: "on" });
    }
    const modes = ["heat", "cool", "defrost", "fan", "dry", "auto", "eco", "boost"];
    for (let i = 0; i < 20; i++) {
      insert("states/door", now - 3 * DAY + i * HOUR, { state: i % 2 ? "closed" : "open" });
      insert("states/modes", now - (20 - i) * DAY, { state: modes[i % 8] });
    }
    for (let hour = 0; hour <= 12 * 24; hour++) {
      const [at, energy] = [now - 12 * DAY + hour * HOUR, 5_000 + hour];
      insert("meters/well", at, { energy });
      if (at < now - 5 * DAY || at > now - 2 * DAY) insert("meters/gap", at, { energy });
      if (at < now - 10 * DAY || at > now - 7 * DAY) insert("meters/early", at, { energy });
      if (at < now - 9 * DAY) insert("meters/dead", at, { energy });
    }
    for (let week = 0; week <= 8; week++) {
      insert("meters/weekly", now - (58 - 7 * week) * DAY + MINUTE, { energy: 5_000 + 70 * week });
    }
    const today = new Date(now);
    for (let back = 4; back >= 0; back--) {
      const at = Date.UTC(today.getUTCFullYear(), today.getUTCMonth() - back);
      insert("meters/monthly", at, { energy: 5_000 - 300 * back });
    }
    // A solar meter wakes up shortly before an hour ends.
    for (let step = -1; step < 24; step++) {
      insert("meters/solar", now - 3 * HOUR + (step + 0.5) * 5 * MINUTE, { energy: 102 + step });
    }
    insert("meters/solar", now - 15 * HOUR + MINUTE, { energy: 100 });
    database.exec("COMMIT");
  }
  await using browser = Browser.start();
  await browser.open({ url: start.link, timeZone: "UTC" });
  const go = (place: string) => browser.evaluate(`location.hash = "${place}"`);
  const state = (name: string) => `table=states&field=state&topic=states/${name}`;
  const meter = (name: string) => `table=meters&field=energy&kind=counter&topic=meters/${name}`;

  await t.step("a dead pump is unknown in every range, and a door keeps its state", async () => {
    await go(`tables?${state("pump")}&from=-7d`);
    await browser.until("#plot .figures", "^1 × onfor 1 h in allunknown for 2 d");
    await go(`tables?${state("door")}&from=-24h`);
    await browser.until("#plot .key", "^closed$");
    await go(`tables?${state("pump")}&from=-24h`);
    await browser.until("#plot .figures", "^Unknown");
    using device = await kept(start.port, "pump");
    await published(device, "states/pump", '{"state": "on"}');
    await browser.until(".timeline .row", "pumpon$");
    await browser.until("#plot .key", "^onunknown \\(silent\\)$");
    assert.match(await browser.download("button:text-is('Export as CSV')"), /silent\)\r\n.*,on\r/);
  });

  await t.step("the rows before the range tell whether a few repeats are a habit", async () => {
    await go(`tables?${state("gate")}&from=-4d`);
    await browser.until("#plot .key", "^closed$");
    await go(`tables?${state("fan")}&from=-4d`);
    await browser.until("#plot .figures", "unknown for 3 d 23 h");
  });

  await t.step("states keep their colours, and no two share one", async () => {
    const colours = async (from: string, count: number) => {
      await go(`tables?${state("modes")}&from=${from}`);
      await browser.until(`#plot .key > :nth-child(${count}):last-child`, ".");
      return new Map(
        await browser.evaluate(`[...document.querySelectorAll("#plot .key .swatch")]
          .map((it) => [it.parentNode.textContent, getComputedStyle(it).backgroundColor])`),
      );
    };
    const [few, all] = [await colours("-84h", 4), await colours("-30d", 8)];
    assert.equal(new Set(all.values()).size, 8);
    for (const [name, colour] of few) assert.equal(all.get(name), colour, name);
  });

  await t.step("a bar is marked if it holds the use of silent days", async () => {
    for (const [name, isMarked] of [["gap", true], ["well", false], ["early", true]]) {
      await go(`tables?${meter(name)}&from=-7d`);
      const text = await browser.until("#plot", `max ${isMarked ? "([5-9]\\d|\\d{3})" : "2\\d"}`);
      assert.equal(text.includes("use of the days without readings"), isMarked, name);
    }
  });

  await t.step("the mean leaves out what was used before the range", async () => {
    await go(`tables?${meter("early")}&from=-8d`);
    await browser.until("#plot .figures", "mean per day 24max");
    // Its range has one bar, which is marked, and no period whose use is known.
    await go(`tables?${meter("weekly")}&from=-7d`);
    assert.doesNotMatch(await browser.until("#plot", "max 70[^]*without readings"), /mean per day/);
    await go(`tables?${meter("weekly")}&from=-28d`);
    await browser.until("#plot .figures", "mean per day 10max");
  });

  await t.step("a bar that holds only its own use is not marked", async () => {
    await go(`tables?${meter("monthly")}&from=-365d&per=month`);
    assert.doesNotMatch(await browser.until("#plot", "max 300"), /without readings/);
    await go(`tables?${meter("solar")}&from=-24h&per=hour`);
    assert.doesNotMatch(await browser.until("#plot", "max 12"), /without readings/);
  });

  await t.step("a pin tells of a long silence, and its large plot has its labels", async () => {
    const house = `${meter("gap")}&with=${encodeURIComponent(state("door"))}&name=House&unit=kWh`;
    const pins = [house, meter("dead")].map((pin) => ["pin", `tables?${pin}`]);
    await go(`overview?${new URLSearchParams(pins)}`);
    await browser.until(".pin:nth-child(2)", "no reading since .*stale, 9 d old");
    await browser.click(".pin a");
    await browser.until("#plot .large:has(.timeline)", "^House[^]*max \\d+ kWh");
    const [bars, timeline] = await browser.evaluate(`new Promise((resolve) =>
      requestAnimationFrame(() => requestAnimationFrame(() => resolve(
        [...document.querySelectorAll("#plot .u-over")]
          .map((it) => it.getBoundingClientRect()).map(({ left, right }) => [left, right])))))`);
    assert.deepEqual(timeline, bars);
  });
  assert.deepEqual((await browser.heard()).complaints, []);

  await t.step("an empty pin of rows asks no route that the reader may not use", async () => {
    const httpPort = freePort();
    await using closed = await BrokerProcess.start(({ port, database }) => `broker:
  start_link: false
  mqtt: {listen: {tcp: {address: "127.0.0.1:${port}"}}}
  operations: {listen: {tcp: {address: "127.0.0.1:${httpPort}"}}}
  storage: {providers: {disk: {type: sqlite, file_path: ${database}}}}
ingest: {routes: [{filter: states/#, table: states}]}\n`);
    const pin = "topics?topic=states/door&table=states&source=rows&field=state&from=-24h";
    await browser.open({
      url: `http://127.0.0.1:${httpPort}/#overview?${new URLSearchParams({ pin })}`,
    });
    assert.match(await browser.until(".pin .empty", "[^…]$"), /no value of state in this range/);
    await closed.stop();
  });
});
