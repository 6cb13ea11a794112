/** How the forms of a file are read, down to the rows that a real database stores. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { runToEnd } from "../support/broker_process.ts";
import { openDatabase } from "../support/database.ts";
import { siteWith } from "./scenario.ts";

const ROUTES = `
  - {filter: home/+/climate, table: climate, levels: {room: 2}, retention_period: none,
     columns: {temp: {type: REAL, from: air.t}, note: TEXT}}
  - {filter: ha/+/+, table: states, columns: {value: REAL, state: TEXT}, retention_period: none}`;

const NOON = Date.parse("2025-07-01T12:00:00Z");
const HOUR = 3_600_000;

Deno.test("files are read as people save them", async (t) => {
  await using site = await siteWith(ROUTES);
  await site.broker.stop();
  /** Returns the rows that were added since the last call. */
  const added = (table: string, columns: string) => {
    using database = openDatabase(site.broker.database, { readOnly: true });
    const rows = database.prepare(`SELECT ${columns} FROM ${table} ORDER BY _id`).all();
    const fresh = rows.slice(seen[table] ?? 0).map(Object.values);
    seen[table] = rows.length;
    return fresh;
  };
  const seen: Record<string, number> = {};
  const climate = () => added("climate", "_received_at, room, temp, note");

  await t.step("a German spreadsheet in UTF-16, with a title, gaps and bad lines", async () => {
    const text = "\ufeffMesswerte;;;\r\n;;;\r\nTIME;Room;Temp (°C);Note\r\n" +
      '01.07.2025 14:00;Büro;1.021,5;"two;\r\nlines"\r\n\r\nsoon;Büro;1;\r\n' +
      "01.07.2025 15:00;Büro;-3,25;007\r\n01.07.2025 16:00;Büro\r\n";
    const file = Buffer.from(text, "utf16le");
    const said = await site.imports("climate", file, "--time-zone", "Europe/Berlin");
    assert.deepEqual(climate(), [
      [NOON, "Büro", 1021.5, "two;\nlines"],
      [NOON + HOUR, "Büro", -3.25, "007"],
    ]);
    assert.match(said, /Bad lines, left out: 2\./);
    assert.match(
      said,
      /line 7 is left out: "soon" is no time.*\nline 9 is left out: .* line has 2/,
    );
  });

  await t.step("the hour that occurs twice continues each series", async () => {
    const lines = ["01:30", "02:30", "02:30", "03:30"].flatMap((time) =>
      ["a", "b"].map((room) => `2025-10-26 ${time},${room},1\n`)
    );
    await site.imports("climate", `time,room,temp\n${lines.join("")}`, "--time-zone=Europe/Berlin");
    const hours = climate().map(([at]) => (at - Date.parse("2025-10-25T23:30Z")) / HOUR);
    assert.deepEqual(hours, [0, 0, 1, 1, 2, 2, 3, 3]);
  });

  await t.step("what is ambiguous names its flag, and stores nothing", async () => {
    for (
      const [text, flag] of [
        ["time,room,temp\n2025-07-01 12:00,a,1", /line 2: .*--time-zone/],
        ["time,room,temp\n01/07/2025 12:00Z,a,1", /line 2: .*--date-order/],
        ["time;room;temp\n2025-07-01T12:00Z;a;1.234", /line 2: .*--decimal/],
        ["time,room,temp\n45839.5,a,1", /format the column as a date/],
        ["Zeit,room,temp\n2025-07-01T12:00Z,a,1", /--time-column/],
        [`climate,place=a temp=1 ${NOON}`, /has measurement, place, temp.*--topic/],
      ] as const
    ) {
      const { code, stderr } = await runToEnd(site.argumentsOf("climate", text, []));
      assert.equal(code, 1);
      assert.match(stderr, flag);
    }
    assert.deepEqual(climate(), []);
  });

  await t.step("--topic takes Home Assistant's tags, also after a run without it", async () => {
    const lines = "# DDL\nCREATE DATABASE ha WITH NAME autogen\n# DML\n" +
      `°C,domain=sensor,entity_id=hall value=21.5 ${NOON}000000\n` +
      `state,domain=cover,entity_id=gate state="half\n\\"open\\"" ${NOON}999999\n` +
      `m,topic=ha/x/y value=1i ${NOON}000000\n`;
    assert.match(await site.imports("states", lines), /without a topic, left out: 2/);
    await site.imports("states", lines, "--topic", "ha/{domain}/{entity_id}");
    assert.deepEqual(added("states", "_received_at, _topic, value, state"), [
      [NOON, "ha/x/y", 1, null],
      [NOON, "ha/sensor/hall", 21.5, null],
      [NOON, "ha/cover/gate", null, 'half\n"open"'],
    ]);
  });

  await t.step("another --topic does not store a line of a CSV again", async () => {
    const text = `time,place,label,temp\n${NOON},hall,Hall,1\n${NOON},,Loft,2\n`;
    await site.imports("climate", text, "--topic", "home/{place}/climate");
    await site.imports("climate", text, "--topic", "home/{label}/climate");
    assert.deepEqual(climate(), [[NOON, "hall", 1, null], [NOON, "Loft", 2, null]]);
  });

  await t.step("short lines are stored once", async () => {
    const text = `time,room,temp,note\n${NOON},a,1\n${NOON},b,2\n`;
    await site.imports("climate", text);
    assert.doesNotMatch(await site.imports("climate", text), /fewer cells/);
    assert.deepEqual(climate(), [[NOON, "a", 1, null], [NOON, "b", 2, null]]);
  });

  await t.step("a time of day may follow its date, in the next cell or without marks", async () => {
    const zone = "--time-zone=Europe/Berlin";
    const split = "Datum;Uhrzeit;room;temp\n01.07.2025;14:00;a;1\n01.07.2025;15:00:00;a;2\n";
    await site.imports("climate", split, zone, "--time-column=Datum");
    const compact = "time,room,temp\n202507011400,a,3\n20250701150000,a,4\n20250702,a,5\n";
    await site.imports("climate", compact, zone);
    assert.deepEqual(climate().map(([at]) => (at - NOON) / HOUR), [0, 1, 0, 1, 10]);
  });

  await t.step({
    name: "root leaves the files to the owner of the database",
    ignore: Deno.uid() !== 0,
    async fn() {
      const { database, directory } = site.broker;
      Deno.chownSync(database, 1234, null);
      Deno.removeSync(`${database}.lock`);
      await site.imports("states", `m,topic=ha/x/y value=2i ${NOON}`);
      const files = [...Deno.readDirSync(directory)].map(({ name }) => `${directory}/${name}`)
        .filter((path) => path.startsWith(database));
      assert.ok(files.includes(`${database}.lock`));
      assert.deepEqual(files.filter((path) => Deno.statSync(path).uid !== 1234), []);
    },
  });
});
