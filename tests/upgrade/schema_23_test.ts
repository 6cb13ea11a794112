/** What the upgrade to schema 23 costs and survives, and the way back from it. */
import assert from "node:assert/strict";
import { StatementSync } from "node:sqlite";
import { NOTE_KINDS } from "../../src/storage/notes/catalogue.ts";
import { holdsNotes } from "../../src/storage/notes/rows.ts";
import { upgradeAndLoad } from "../../src/storage/sqlite/workers/connection/opening.ts";
import { AMQP_TABLES } from "../../src/storage/sqlite/workers/schema/amqp_schema.ts";
import { SCHEMA_VERSION } from "../../src/storage/sqlite/workers/schema/schema.ts";
import { openPart } from "../../src/storage/sqlite/workers/schema/upgrade.ts";
import { SqliteWriter } from "../../src/storage/sqlite/workers/writes/writer.ts";
import { change, upTo } from "../storage/salvage/support.ts";
import { BrokerProcess, runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { subscribed, takenAll } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { text } from "../support/house.ts";
import { hasHistory, releasedCommand } from "../support/releases.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { WireClient } from "../support/wire.ts";
import { Contents, query, RELEASES } from "./contents.ts";
import { LAST, succeeds, unpacked, unsummedNotes, versionOf } from "./files.ts";
import { findRights, placeWithRights, rightsSite } from "./rights.ts";

const MESSAGE_TABLES = ["records", "latest_values", "queue_items", "held_publishes", "amqp_msg"];

function addNotes(path: string, count: number): void {
  change(
    path,
    `INSERT INTO channels VALUES ('$saguin/undated-deletions', 'latest', ${count + 1}, 1, 0);
     ${upTo(count)} INSERT INTO latest_values
       (channel, topic, offset, message_id, timestamp, payload, retain, qos)
     SELECT '$saguin/undated-deletions', 't' || i, i, '', 0, CAST(printf('%-200d', i) AS BLOB), 1, 1 FROM n`,
  );
}

function opened(filePath: string): Disposable {
  const writer = new SqliteWriter(undefined, () => {});
  const answer = writer.handle({
    ask: "open",
    filePath,
    revision: "test",
    now: 0n,
    stores: [],
    maxBytes: undefined,
    reserveBytes: 0,
    amqp: true,
    publishWaits: new SharedArrayBuffer(4),
  });
  assert.equal(answer.failure, undefined);
  return { [Symbol.dispose]: () => writer.handle({ ask: "close" }) };
}

function everythingIn(path: string): unknown[] {
  using database = openDatabase(path, { readBigInts: true });
  const tables = query(path, "SELECT name FROM sqlite_schema WHERE type = 'table'");
  return [...tables, "sqlite_schema", "pragma_user_version", "pragma_integrity_check"]
    .map((table) => database.prepare(`SELECT * FROM "${table}"`).all());
}

Deno.test("the storage threads know the store of every kind of note", () => {
  assert.deepEqual(NOTE_KINDS.filter(({ store }) => !holdsNotes(store)), []);
  assert.deepEqual(["$saguin/retained", "$bridge/deletions", "state"].filter(holdsNotes), []);
});

Deno.test("F7 the files that a kill leaves after any statement of the upgrade end like the others", () => {
  const { directory, database } = unpacked("unfinished-stopped", LAST.folder);
  addNotes(database, 20);
  const images: string[] = [];
  const { run } = StatementSync.prototype;
  StatementSync.prototype.run = function (...values) {
    const result = run.apply(this, values);
    const image = `${directory}/killed-${images.length}.db`;
    images.push(image);
    for (const suffix of ["", "-wal"]) Deno.copyFileSync(database + suffix, image + suffix);
    return result;
  };
  try {
    using _ = opened(database);
  } finally {
    StatementSync.prototype.run = run;
  }
  const expected = everythingIn(database);
  assert.deepEqual(unsummedNotes(database), []);
  const states = new Set();
  for (const image of images) {
    states.add(`${versionOf({ database: image })} ${unsummedNotes(image).length > 0}`);
    opened(image)[Symbol.dispose]();
    assert.deepEqual(everythingIn(image), expected, image);
  }
  assert.deepEqual([...states], ["22 true", `${SCHEMA_VERSION} true`, `${SCHEMA_VERSION} false`]);
  Deno.removeSync(directory, { recursive: true });
});

// The first of these releases had none of the new columns.
for (const { commit, folder } of [RELEASES[2], LAST]) {
  Deno.test(`F7 the upgrade from release ${commit} neither reads nor writes a message`, () => {
    const { directory, database: filePath } = unpacked("stopped", folder);
    const [size] = query(filePath, "PRAGMA page_size") as number[];
    const pages = query(
      filePath,
      `SELECT pageno FROM dbstat WHERE name IN (${MESSAGE_TABLES.map((name) => `'${name}'`)})`,
    ) as number[];
    // SQLite takes a page of zeros for damage.
    const bytes = Deno.readFileSync(filePath);
    for (const page of pages) bytes.fill(0, (page - 1) * size, page * size);
    Deno.writeFileSync(filePath, bytes);
    {
      using database = openDatabase(filePath);
      upgradeAndLoad(database, { filePath, stores: [] }, () => {});
      openPart(database, AMQP_TABLES);
      assert.ok(Deno.statSync(`${filePath}-wal`).size < 16 * size);
    }
    assert.equal(versionOf({ database: filePath }), SCHEMA_VERSION);
    Deno.removeSync(directory, { recursive: true });
  });
}

Deno.test("F7 the checksums of the notes leave the values of channels alone", () => {
  const { directory, database } = unpacked("stopped", RELEASES[2].folder);
  opened(database)[Symbol.dispose]();
  const summed = "SELECT DISTINCT channel FROM latest_values WHERE checksum IS NOT NULL";
  assert.deepEqual(query(database, summed).filter((store) => !holdsNotes(store)), []);
  assert.ok(query(database, summed).includes("$saguin/users"));
  Deno.removeSync(directory, { recursive: true });
});

Deno.test("F7 a full disk has room for the upgrade in its reserve, and the other notes follow later", async () => {
  await using disk = await SmallDisk.mount("8m");
  const old = placeWithRights(LAST.folder);
  addNotes(old.database, 10_000);
  const place = { ...old, database: `${disk.path}/broker.db` };
  // This first run leaves the lock file, which every site has.
  await using broker = await BrokerProcess.start(rightsSite(), place, () => disk.command());
  await broker.stop();
  Deno.copyFileSync(old.database, disk.outside("broker.db"));
  // This is the least that a broker sets aside.
  Deno.writeFileSync(disk.outside("broker.db.disk-reserve"), new Uint8Array(256 * 1024).fill(1));
  disk.fillOnce();
  await broker.startAgain();
  const unsummed = async () => {
    await findRights(broker);
    assert.equal((await broker.stop()).code, 0);
    Deno.copyFileSync(disk.outside("broker.db"), old.database);
    return unsummedNotes(old.database);
  };
  await broker.line(/storage is upgraded/);
  await broker.line(/some notes have no checksum yet/);
  const left = await unsummed();
  assert.ok(
    left.includes("$saguin/undated-deletions") && !left.includes("$saguin/users"),
    `${left}`,
  );
  disk.empty();
  await broker.startAgain();
  assert.deepEqual(await unsummed(), []);
});

Deno.test("F7 an upgrade gets the reserve of a full disk although another program takes what is free", async () => {
  await using disk = await SmallDisk.mount("8m");
  const old = placeWithRights(LAST.folder);
  const place = { ...old, database: `${disk.path}/broker.db` };
  await using broker = await BrokerProcess.start(rightsSite(), place, () => disk.command());
  await broker.stop();
  Deno.copyFileSync(old.database, disk.outside("broker.db"));
  Deno.writeFileSync(disk.outside("broker.db.disk-reserve"), new Uint8Array(2 ** 21).fill(1));
  disk.fillEagerly();
  await broker.startAgain();
  await broker.line(/storage is upgraded/);
  await findRights(broker);
  assert.equal((await broker.stop()).code, 0);
});

Deno.test("S345 what a broker without checksums has inserted, replaced or erased is served without a report", async () => {
  const place = unpacked("stopped", LAST.folder);
  change(
    place.database,
    `UPDATE records SET checksum = NULL, payload = CAST('x' AS BLOB) WHERE topic = 'log/0/0';
     UPDATE records SET topic = '$', message_id = '', payload = x'' WHERE topic = 'log/0/100';
     UPDATE latest_values SET payload = CAST('new' AS BLOB), offset = 2 WHERE channel = 'state';
     UPDATE channels SET next = 3 WHERE name = 'state'`,
  );
  const { configuration } = new Contents("stopped", LAST);
  await using broker = await BrokerProcess.start(configuration, place);
  using client = await WireClient.connected(broker.port);
  await subscribed(client, "state/door");
  assert.deepEqual((await takenAll(client, 1)).map(text), ["new"]);
  await subscribed(client, "log/0/#");
  const [first, second] = await takenAll(client, 2);
  assert.deepEqual([text(first), second.topic], ["x", "log/0/200"]);
  await broker.stop();
  assert.deepEqual(broker.lines.filter((line) => /fails its checksum/.test(line)), []);
  assert.doesNotMatch((await runToEnd(["--check-storage", place.database])).stdout, /checksum/);
});

Deno.test("a start finds the damage of an old file before it upgrades it", async () => {
  const place = unpacked("stopped", LAST.folder);
  const bytes = Deno.readFileSync(place.database);
  for (const { index } of new TextDecoder("latin1").decode(bytes).matchAll(/last_seen/g)) {
    bytes[index] = 0x6d;
  }
  Deno.writeFileSync(place.database, bytes);
  const contents = new Contents("stopped", LAST);
  const salvaging = () => contents.configuration(place, "on_damage: salvage");
  await using broker = await BrokerProcess.start(salvaging, place);
  await broker.line(/the definition of positions is garbled/);
  await contents.find(broker);
});

const withHistory = { ignore: !hasHistory() };

for (
  const [kind, refusal] of [
    ["stopped", /schema version 23 .*restore a backup from before its upgrade/],
    ["snapshots", /is in format 25, written by saguin/],
  ] as const
) {
  Deno.test(
    `F8 release ${LAST.commit} refuses upgraded data by name (${kind})`,
    withHistory,
    async () => {
      const place = unpacked(kind, LAST.folder);
      const contents = new Contents(kind, LAST);
      await using broker = await BrokerProcess.start(contents.configuration, place);
      assert.equal((await broker.stop()).code, 0);
      broker.command = releasedCommand(LAST.commit);
      await assert.rejects(broker.startAgain(), refusal);
      broker.command = undefined;
      await broker.startAgain();
      await contents.find(broker);
    },
  );
}

Deno.test(
  `F8 no command changes an old file, and release ${LAST.commit} opens its backup`,
  withHistory,
  async () => {
    const { directory, database } = unpacked("stopped", LAST.folder);
    const before = Deno.readFileSync(database);
    const place = temporaryPlace();
    await succeeds("--check-storage", database);
    await succeeds("--salvage", database, `${directory}/salvaged.db`);
    await succeeds("--backup", database, `${directory}/backup.db`);
    await succeeds("--restore", `${directory}/backup.db`, place.database);
    assert.deepEqual(Deno.readFileSync(database), before);
    Deno.removeSync(directory, { recursive: true });
    const contents = new Contents("stopped", LAST);
    const released = () => releasedCommand(LAST.commit);
    await using broker = await BrokerProcess.start(contents.configuration, place, released);
    await contents.find(broker);
  },
);
