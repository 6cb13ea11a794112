/** What a salvage keeps, removes and reports, for a small database that a broker has written. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { rmSync } from "node:fs";
import * as fc from "fast-check";
import { NothingReadable } from "../../../src/storage/damage/salvage/damaged_file.ts";
import { describeLosses, describeNeeds } from "../../../src/storage/damage/salvage/report.ts";
import { salvage } from "../../../src/storage/damage/salvage/salvage.ts";
import { temporaryPlace } from "../../support/broker_process.ts";
import { left, subscribed } from "../../support/clients.ts";
import { openDatabase, pagesOf } from "../../support/database.ts";
import { InProcessServer, type Sent } from "../../support/server.ts";
import { WireClient } from "../../support/wire.ts";

const RECORDS = 60;
const upTo = (count: number) => Array.from({ length: count }, (_, n) => n + 1);

/** The session `desk` stands at record 31 of `log`, and `t` has five rows and a rollup. */
async function written(): Promise<Uint8Array> {
  await using server = await InProcessServer.start({
    channels: "log: {type: append}\nstate: {type: latest}\njobs: {type: queue}",
    ingest: "routes: [{filter: row/+, table: t, columns: {v: REAL}, " +
      "rollups: [{table: hours, every: 1h, values: [v]}]}]",
  });
  const session = { clientId: "desk", cleanStart: false, properties: { sessionExpiry: 3_600 } };
  const desk = await WireClient.connected(server.port, session);
  await subscribed(desk, "log/#");
  await left(desk);
  await server.publish(
    ...upTo(RECORDS).map((n): Sent => ["log/a", `record ${n} ${"x".repeat(200)}`]),
    ...upTo(5).flatMap((n): Sent[] => [
      [`state/${n}`, `value ${n}`],
      ["jobs/a", `job ${n}`],
      ["row/a", { v: n }],
    ]),
  );
  await server.act("seek-reader", { channel: "log", reader: "mqtt:desk", to: 31 });
  await server.rolledUp("t");
  await server.stop();
  return Deno.readFileSync(server.place.database);
}

const SOUND = await written();

function copy(sql = "") {
  const { directory, database: target } = temporaryPlace();
  const path = `${directory}/damaged.db`;
  const first = (file: string, select: string) => {
    using database = openDatabase(file);
    return database.prepare(select).all().map((row) => Object.values(row).join(" "));
  };
  Deno.writeFileSync(path, SOUND);
  {
    using database = openDatabase(path, { enableForeignKeyConstraints: false });
    database.exec(`PRAGMA synchronous=OFF; ${sql}`);
  }
  const edit = (change: (bytes: Buffer) => unknown) => {
    const bytes = Buffer.from(Deno.readFileSync(path));
    change(bytes);
    Deno.writeFileSync(path, bytes);
  };
  const report = () => salvage(path, target, { copied() {}, checking() {} });
  return {
    path,
    report,
    losses: async () => describeLosses(await report()),
    before: (select: string) => first(path, select),
    after: (select: string) => first(target, select),
    zero: (...pages: { at: number; length: number }[]) =>
      edit((bytes) => pages.forEach(({ at, length }) => bytes.fill(0, at, at + length))),
    garble: (text: string) => edit((bytes) => bytes[bytes.lastIndexOf(text)] ^= 1),
    [Symbol.dispose]: () => rmSync(directory, { recursive: true }),
  };
}

const COUNTERS = "SELECT name, kind, floor, next FROM channels WHERE name NOT GLOB '$*' ORDER BY 1";
const LOG_COUNTERS = "SELECT floor, next FROM channels WHERE name = 'log'";
const LOG = "SELECT offset, hex(payload) FROM records WHERE channel = 'log' AND topic = 'log/a'";
const without = (offsets: string) =>
  `DELETE FROM records WHERE channel = 'log' AND offset ${offsets}`;

Deno.test("a sound file loses nothing, and is not changed", async () => {
  using file = copy();
  const bytes = Deno.readFileSync(file.path);
  const report = await file.report();
  assert.deepEqual([describeLosses(report), report.rights], [["no loss was found"], []]);
  assert.deepEqual(Deno.readFileSync(file.path), bytes);
  for (
    const table of [
      "records",
      "latest_values",
      "queue_items",
      "positions",
      "sessions",
      "t",
      "hours",
    ]
  ) {
    const all = `SELECT ${
      file.before(`SELECT 'quote(' || name || ')' FROM pragma_table_info('${table}')`)
    } FROM ${table}`;
    // No copy keeps the stop numbers.
    const kept = table === "positions" ? `${all} WHERE channel <> '$saguin/stop-marks'` : all;
    assert.deepEqual(file.after(all), file.before(kept), table);
  }
  assert.deepEqual(file.after(COUNTERS), file.before(COUNTERS));
});

Deno.test("zeroed pages of a log cost just their records, and the report names each", async () => {
  using sound = copy();
  const leaves = pagesOf(sound.path, "records").slice(1);
  const counts = sound.before(
    "SELECT ncell FROM dbstat WHERE name = 'records' AND pagetype = 'leaf' ORDER BY path",
  );
  const leafOf = counts.flatMap((count, leaf) => Array(Number(count)).fill(leaf));
  assert.equal(leafOf.length, RECORDS);
  const last = leaves.length - 1;
  await fc.assert(
    fc.asyncProperty(fc.subarray([...leaves.keys()], { minLength: 1 }), async (zeroed) => {
      using file = copy();
      file.zero(...zeroed.map((leaf) => leaves[leaf]));
      const isLost = (offset: number) => zeroed.includes(leafOf[offset - 1]);
      const [{ count, offsets }] = (await file.report()).lostRecords;
      const named = upTo(RECORDS).filter((n) => offsets.some(([from, to]) => n >= from && n <= to));
      assert.deepEqual([named, count], [upTo(RECORDS).filter(isLost), named.length]);
      assert.deepEqual(file.after(LOG), sound.before(LOG).filter((_, i) => !isLost(i + 1)));
      assert.deepEqual(file.after(LOG_COUNTERS), [`1 ${RECORDS + 1}`]);
    }),
    { seed: 1, numRuns: 3, examples: [[[0, 2, last]], [[3, 4]]] },
  );
});

Deno.test("a zeroed index costs nothing", async () => {
  using file = copy();
  const records = file.before(LOG);
  file.zero(
    ...["records", "latest_values"].flatMap((table) =>
      pagesOf(file.path, `sqlite_autoindex_${table}_1`)
    ),
  );
  assert.deepEqual(await file.losses(), ["no loss was found"]);
  assert.deepEqual(file.after(LOG), records);
});

Deno.test("S344 a record, a value or a job with a flipped bit is removed and listed", async () => {
  using file = copy();
  for (const text of ["record 47 ", "record 48 ", "record 50 ", "value 2", "job 4"]) {
    file.garble(text);
  }
  assert.deepEqual((await file.losses()).sort(), [
    "channel jobs: lost 1 record, offsets 4",
    "channel log: lost 3 records, offsets 47-48, 50",
    "channel state: lost 1 record",
  ]);
  assert.deepEqual(file.after("SELECT offset FROM queue_items"), ["1", "2", "3", "5"]);
  assert.deepEqual(file.after("SELECT 1 FROM latest_values WHERE topic = 'state/2'"), []);
});

Deno.test("a row without a checksum is judged by its form", async () => {
  const set = (offset: number, cells: string) =>
    `UPDATE records SET checksum = NULL, ${cells} WHERE channel = 'log' AND offset = ${offset};`;
  using file = copy(
    set(1, `headers = '[["a","b"]]', qos = 2, retain = 1`) + set(2, `headers = '[["a"]]'`) +
      set(3, "qos = 3") + set(4, "retain = 2") + set(5, "props = '{'") +
      set(6, "topic = topic || char(0)") + set(7, "topic = CAST(x'6cff' AS TEXT)") +
      set(8, "topic = 'log/' || char(65533)"),
  );
  assert.deepEqual(await file.losses(), ["channel log: lost 6 records, offsets 2-7"]);
});

Deno.test("a user's table may hold anything, and keeps its bytes", async () => {
  using file = copy(`CREATE TABLE mine (qos, topic); CREATE INDEX by_qos ON mine (qos);
    INSERT INTO mine VALUES (9, CAST(x'e400e4' AS TEXT)), (9007199254740993, NULL)`);
  assert.deepEqual(await file.losses(), ["no loss was found"]);
  assert.deepEqual(file.after("SELECT quote(qos), hex(topic) FROM mine INDEXED BY by_qos"), [
    "9 E400E4",
    "9007199254740993 ",
  ]);
});

Deno.test("a long row whose last page is zeroed is lost, and not changed", async () => {
  using file = copy(`CREATE TABLE photos (id INTEGER PRIMARY KEY, photo BLOB);
    CREATE INDEX by_id ON photos (id);
    INSERT INTO photos SELECT value, CAST(printf('%.9000c', 'x') AS BLOB) FROM json_each('[1,2,3]')`);
  const [last] = file.before(
    "SELECT pgoffset, pgsize FROM dbstat WHERE name = 'photos' AND pagetype = 'overflow' ORDER BY path DESC",
  );
  const [at, length] = last.split(" ").map(Number);
  file.zero({ at, length });
  assert.deepEqual(await file.losses(), ["table photos: lost 1 row"]);
  assert.deepEqual(file.after("SELECT id FROM photos"), ["1", "2"]);
});

Deno.test("a garbled definition of one of the broker's tables costs no row", async () => {
  using file = copy();
  const records = file.before(LOG);
  file.garble("group_copy INTEGER");
  assert.deepEqual((await file.report()).lostRecords, []);
  assert.deepEqual(file.after(LOG), records);
});

Deno.test("counters that went back to an older version make no loss of what retention has deleted", async () => {
  using file = copy(`${without("<= 25")}; UPDATE channels SET next = 11 WHERE name = 'log'`);
  assert.deepEqual(await file.losses(), ["no loss was found"]);
  assert.deepEqual(file.after(LOG_COUNTERS), [`26 ${RECORDS + 1}`]);

  using current = copy(without("<= 25"));
  assert.deepEqual(await current.losses(), ["channel log: lost 25 records, offsets 1-25"]);
});

Deno.test("S311 a queue that has lost its counters and its jobs is known by the index", async () => {
  using file = copy();
  file.zero(...pagesOf(file.path, "channels"), ...pagesOf(file.path, "queue_items"));
  assert.ok((await file.losses()).includes("channel jobs: lost 5 records, offsets 1-5"));
  assert.deepEqual(file.after("SELECT kind, next FROM channels WHERE name = 'jobs'"), ["queue 6"]);
});

Deno.test("S311 without its counters, each channel goes on behind its last entry", async () => {
  using file = copy(without("<= 10"));
  file.zero(...pagesOf(file.path, "channels"));
  assert.match(
    `${await file.losses()}`,
    /channel log.*: counters are lost; cannot tell the last offset/,
  );
  assert.deepEqual(file.after(COUNTERS), [
    "jobs queue 1 6",
    `log append 11 ${RECORDS + 1}`,
    "state latest 1 6",
  ]);
});

Deno.test("S311 no offset that a reader has passed is used again", async () => {
  using file = copy(`${without("> 20")}; UPDATE channels SET next = 21 WHERE name = 'log'`);
  assert.deepEqual(await file.losses(), ["channel log: lost 10 records, offsets 21-30"]);
  assert.deepEqual(file.after(LOG_COUNTERS), ["1 31"]);
});

Deno.test("S311 a wild counter makes no lost records, and what retention has deleted is no loss", async () => {
  using wild = copy("UPDATE channels SET next = 1 << 40 WHERE name = 'log'");
  assert.deepEqual((await wild.report()).lostRecords, []);
  assert.deepEqual(wild.after(LOG_COUNTERS), [`1 ${RECORDS + 1}`]);

  // Damage has kept retention from deleting the first three records.
  using trimmed = copy(
    `${without("BETWEEN 4 AND 10")}; UPDATE channels SET floor = 11 WHERE name = 'log'`,
  );
  assert.deepEqual(await trimmed.losses(), ["no loss was found"]);
  assert.deepEqual(trimmed.after(LOG_COUNTERS), [`11 ${RECORDS + 1}`]);
});

Deno.test("S366 a reader needs the lost records from its position on, unless positions are lost too", async () => {
  const gap = without("BETWEEN 26 AND 33");
  using file = copy(gap);
  assert.deepEqual(describeNeeds(await file.report()), [
    "of the records missing from log, 3 were still needed by client desk (3), and " +
    "5 were already delivered to or passed by every known reader",
  ]);

  using unread = copy(gap);
  unread.zero(...pagesOf(unread.path, "positions"));
  const report = await unread.report();
  assert.match(`${describeNeeds(report)}`, /for 8 .* because positions of readers are lost too$/);
  assert.match(
    `${describeLosses(report)}`,
    /a reader whose position is lost begins where a new one would/,
  );
  assert.deepEqual(unread.after("SELECT client FROM sessions"), ["desk"]);
});

Deno.test("a lost session takes its subscriptions with it", async () => {
  using file = copy();
  file.zero(...pagesOf(file.path, "sessions"));
  const losses = await file.losses();
  assert.ok(losses.includes("table sessions: lost 1 row"), `${losses}`);
  assert.deepEqual(file.after("SELECT client FROM saguin_subscriptions"), []);
});

Deno.test("a user's rows go with the rows that they refer to, however long the chain is", async () => {
  using file = copy(`
    CREATE TABLE c (b REFERENCES b); CREATE TABLE b (id INTEGER PRIMARY KEY, a REFERENCES a);
    CREATE TABLE a (id INTEGER PRIMARY KEY); CREATE VIEW v AS SELECT b FROM c;
    INSERT INTO a VALUES (1); INSERT INTO b VALUES (1, 1), (2, 2);
    INSERT INTO c VALUES (1), (2), (2), (NULL)`);
  assert.deepEqual((await file.losses()).sort(), ["table b: lost 1 row", "table c: lost 2 rows"]);
  assert.deepEqual(file.after("SELECT quote(b) FROM v"), ["1", "NULL"]);
});

Deno.test("a table that has lost its rows gives out none of their ids again", async () => {
  using file = copy();
  file.zero(...pagesOf(file.path, "t"), ...pagesOf(file.path, "sqlite_sequence"));
  assert.ok((await file.losses()).includes("table t: lost 5 rows"));
  assert.deepEqual(file.after("SELECT seq FROM sqlite_sequence WHERE name = 't'"), ["5"]);
});

Deno.test("a rollup that has lost its state is set aside with its figures", async () => {
  using file = copy();
  file.zero(...pagesOf(file.path, "saguin_rollups"));
  assert.match(
    `${await file.losses()}`,
    /rollup hours: its state is lost.*in table hours_salvaged/,
  );
  assert.deepEqual(file.after("SELECT v_sum FROM hours_salvaged"), ["15"]);
});

const note = (
  channel: string,
  topic: string,
  payload: string,
) => `REPLACE INTO channels VALUES ('${channel}', 'latest', 2, 1, 0);
  INSERT INTO latest_values (channel, topic, offset, message_id, timestamp, payload, retain, qos)
    VALUES ('${channel}', '${topic}', 1, 'id', 1, CAST('${payload}' AS BLOB), 1, 1)`;

Deno.test("rights are at risk if a run-time user is lost, and not if only values are", async () => {
  using garbled = copy(note("$saguin/users", "anna", "{"));
  assert.deepEqual((await garbled.report()).rights, ["users"]);

  using none = copy();
  none.zero(...pagesOf(none.path, "latest_values"));
  assert.deepEqual((await none.report()).rights, []);
});

Deno.test("a garbled note of what a bridge has to send is replaced, so that it sends again", async () => {
  using file = copy(note("$saguin/bridges", "bridge%3Aup/state", "{"));
  assert.match(`${await file.losses()}`, /the bridge sends all values of the channel again/);
  assert.deepEqual(
    file.after("SELECT topic FROM latest_values WHERE channel = '$saguin/bridges'"),
    ["bridge%3Aup/state"],
  );
});

Deno.test("D18.55 a salvage that loses records leaves a note, if a bridge has sent any", async () => {
  const progress = note(
    "$bridge/progress",
    "a/b",
    '{"provider":"store","version":1,"has":[],"owed":{}}',
  );
  const told =
    "SELECT CAST(payload AS TEXT) ->> 'lostRecords' FROM latest_values WHERE topic = 'salvage'";
  for (
    const [sql, expected] of [
      [`${progress}; ${without("= 7")}`, ["1"]],
      [progress, []],
      [without("= 7"), []],
    ]
  ) {
    using file = copy(sql);
    await file.report();
    assert.deepEqual(file.after(told), expected);
  }
});

Deno.test("a damaged first page loses everything, and no file is written", async () => {
  using file = copy();
  file.zero({ at: 0, length: 512 });
  await assert.rejects(file.report(), NothingReadable);
  const folder = file.path.replace(/[^/]*$/, "");
  assert.deepEqual(Array.from(Deno.readDirSync(folder), ({ name }) => name), ["damaged.db"]);
});
