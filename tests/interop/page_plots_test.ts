/** Plots of untidy data in Chromium: wild values, shared topics and quoted identifiers. */
import assert from "node:assert/strict";
import { kept } from "../../bench/support/traffic.ts";
import { ShortStart } from "../operations/short_start.ts";
import { published } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { Browser } from "./browser.ts";

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

const radio = (id: number) =>
  JSON.stringify({ model: "Nexus", id, celsius: id === 17 ? 21 : -19, door: `shut${id}` });

Deno.test("plots neither hide nor mix readings", async (t) => {
  await using start = await ShortStart.open(
    "",
    `channels: {radio: {type: append, filter: channel/#}}
ingest:
  routes:
    - {filter: typed/#, table: typed, retention_period: 40d, columns: {celsius: REAL}}
    - {filter: untyped/#, table: untyped, retention_period: 40d}
    - {filter: rows/#, table: radios, columns: {id: TEXT, rain: REAL}}`,
  );
  const now = Math.floor(Date.now() / HOUR) * HOUR;
  {
    using database = openDatabase(start.broker.database);
    const insert = (table: string, topic: string, at: number, doc: string) =>
      database.prepare(`INSERT INTO ${table} (_topic, _received_at, doc) VALUES (?, ?, ?)`)
        .run(topic, at, doc);
    database.exec("BEGIN IMMEDIATE");
    const peaks: Record<string, Record<number, number>> = {
      lone: { 150: 85, 390: -127, 570: 65535 },
      three: { 150: 70, 151: 85, 152: 70 },
    };
    for (const [name, wild] of Object.entries(peaks)) {
      for (let i = 0; i < 1_200; i++) {
        const [at, celsius] = [now - 20 * DAY + i * MINUTE, wild[i] ?? 20 + i % 3];
        insert("typed", `typed/${name}`, at, JSON.stringify({ celsius }));
        insert("untyped", `untyped/${name}`, at, JSON.stringify({ celsius: `${celsius}` }));
      }
    }
    insert("radios", "rows/radio", now - 3 * DAY, radio(99));
    database.exec("COMMIT");
  }
  using device = await kept(start.port, "device");
  await using browser = Browser.start();
  await browser.open({ url: start.link });
  const go = (place: string) => browser.evaluate(`location.hash = "${place}"`);

  for (const table of ["typed", "untyped"]) {
    await t.step(`only lone values in noisy buckets are off the scale: ${table}`, async () => {
      const plot = `tables?table=${table}&field=celsius&from=-30d&topic=${table}`;
      await go(`${plot}/lone`);
      await browser.until("#plot", "▲ 85 is off[^]*▼ -127 is off[^]*▲ 65,535 is off");
      await go(`${plot}/three`);
      await browser.until("#plot .figures", "max 85");
      assert.deepEqual(await browser.texts(".absurd"), []);
    });
  }

  for (const source of ["live", "channel", "rows"]) {
    await t.step(`each device of a topic has its line: ${source}`, async () => {
      await published(device, `${source}/radio`, radio(17));
      await go(`topics?topic=${source}/radio&field=celsius&from=-1d`);
      await browser.until("#plot .reading", "^21");
      await published(device, `${source}/radio`, radio(203));
      await browser.until("#plot .legend", "^17/Nexus21203/Nexus-19$");
      await browser.click("#plot .legend button");
      await browser.until("#plot .legend", "^17/Nexus203/Nexus-19$");
    });
  }

  await t.step("a silent device's state is stale, and a link's unit stays text", async () => {
    const pins = [
      "topic=rows/radio&table=radios&source=rows&field=door",
      "topic=channel/radio&source=channel&field=door",
      "topic=channel/radio&source=channel&field=celsius&unit=<b>",
    ].map((pin) => ["pin", `topics?${pin}`]);
    await go(`overview?${new URLSearchParams(pins)}`);
    await browser.until("#pins", "shut99stale[^]*17/Nexusshut17203/Nexusshut203[^]*21 <b>");
    assert.equal((await browser.texts(".pin .badge")).length, 1);
  });

  await t.step("exports for spreadsheets keep quoted identifiers", async () => {
    const doc = { a: "007", b: "1e5", c: "89490200001234567891", d: "-21.5", version: "1.10" };
    for (const topic of ["channel/ids", "untyped/ids"]) {
      await published(device, topic, JSON.stringify(doc));
    }
    for (
      const route of [
        "messages/csv?topic=channel/ids",
        "ingest/untyped/last?topic=untyped/ids&values=a,b,c,d,version",
      ]
    ) {
      const csv = await (await start.ask(`operations/${route}&format=spreadsheet-semicolon`))
        .text();
      assert.match(csv, /;007;1e5;89490200001234567891;-21,5;1\.10/);
    }
    await published(device, "live/ids", '{"id":"007"}');
    await go("topics?topic=live/ids");
    await browser.until("#plot .timeline", "007");
    assert.match(await browser.download("button:text-is('Export as CSV')"), /,007\r/);
  });
  assert.deepEqual((await browser.heard()).complaints, []);
});
