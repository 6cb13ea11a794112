/** What earlier releases stored, under the broker as its users run it. */
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { fileURLToPath } from "node:url";
import { AMQP_TABLES } from "../../src/storage/sqlite/workers/schema/amqp_schema.ts";
import {
  createSchema,
  OLDEST_SCHEMA,
  SCHEMA_VERSION,
} from "../../src/storage/sqlite/workers/schema/schema.ts";
import { openPart, runSteps } from "../../src/storage/sqlite/workers/schema/upgrade.ts";
import { ScriptedPeer } from "../bridge/peers.ts";
import { rule, to } from "../bridge/sites.ts";
import { BrokerProcess, runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { Contents, KINDS, query, RELEASES } from "./contents.ts";
import { FIXTURES, LAST, succeeds, unpacked, unsummedNotes, versionOf } from "./files.ts";

const KILLED_UPGRADE = fileURLToPath(new URL("killed_upgrade.ts", import.meta.url));

function assertTodaysTables(path: string): void {
  using fresh = new DatabaseSync(":memory:");
  createSchema(fresh, "", 0n);
  openPart(fresh, AMQP_TABLES);
  for (const { name, sql } of fresh.prepare("SELECT name, sql FROM sqlite_schema").all()) {
    assert.deepEqual(query(path, `SELECT sql FROM sqlite_schema WHERE name = '${name}'`), [sql]);
  }
}

Deno.test("F6 every schema before this one has stored files", () => {
  for (let version = OLDEST_SCHEMA; version < SCHEMA_VERSION; version++) {
    assert.ok(RELEASES.some(({ schema }) => schema === version), `schema ${version}`);
  }
});

for (const { commit, schema: version, folder } of RELEASES) {
  for (const kind of KINDS) {
    Deno.test(`F6 what release ${commit} left is checked, opened and complete (${kind})`, async () => {
      const place = unpacked(kind, folder);
      const path = kind === "snapshots" ? place.directory : place.database;
      await succeeds("--check-storage", path);
      const contents = new Contents(kind, { schema: version });
      Deno.writeTextFileSync(`${place.directory}/saguin.yaml`, contents.configuration(place));
      await succeeds("--check-config", `${place.directory}/saguin.yaml`, "--strict");
      await using broker = await BrokerProcess.start(contents.configuration, place);
      await contents.find(broker);
      assert.equal((await broker.stop()).code, 0);
      await succeeds("--check-storage", path);
      if (kind === "snapshots") return;
      assertTodaysTables(path);
      assert.deepEqual(unsummedNotes(path), []);
      if (version !== SCHEMA_VERSION) {
        await broker.line(new RegExp(`storage is upgraded.* from=${version} to=${SCHEMA_VERSION}`));
      }
      if (version === OLDEST_SCHEMA) await broker.line(/records are being indexed.* channel=log/);
      assert.deepEqual(query(path, "SELECT channel FROM saguin_segments"), ["log"]);
    });
  }
}

for (const kind of KINDS) {
  Deno.test(`a migration carries everything that the first release left (${kind})`, async () => {
    const { directory, database } = unpacked(kind);
    const place = temporaryPlace();
    if (kind !== "snapshots") await succeeds("--sqlite-to-snapshots", database, place.directory);
    else await succeeds("--snapshots-to-sqlite", directory, place.database);
    Deno.removeSync(directory, { recursive: true });
    // Snapshots have no AMQP queues and no ingest tables, so neither is looked for.
    const contents = new Contents("snapshots");
    const configuration =
      new Contents(kind === "snapshots" ? "stopped" : "snapshots").configuration;
    await using broker = await BrokerProcess.start(configuration, place);
    await contents.find(broker);
  });
}

Deno.test("a damaged session of an old file does not keep its channels from being moved", async () => {
  const { directory, database } = unpacked("stopped");
  query(database, "UPDATE sessions SET subscriptions = '[' WHERE client = 'reader'");
  const { code, stdout, stderr } = await runToEnd([
    "--sqlite-to-snapshots",
    database,
    `${directory}/moved`,
  ]);
  assert.equal(code, 1);
  assert.match(stderr, /saguin\.broadcast is not written: malformed JSON/);
  assert.match(stdout, /^log\.snapshot: log \(append\) 2101 records/m);
  Deno.removeSync(directory, { recursive: true });
});

for (const { schema, folder } of [RELEASES[0], LAST]) {
  Deno.test(`F7 an upgrade from schema ${schema} that is killed at each of its steps leaves a file that opens`, async () => {
    const place = unpacked("killed", folder);
    const versions = new Set<unknown>();
    for (let line = 1; !versions.has(SCHEMA_VERSION); line++) {
      const args = [
        "run",
        "--allow-all",
        "--cached-only",
        KILLED_UPGRADE,
        place.database,
        `${line}`,
      ];
      const { signal, stderr } = await new Deno.Command(Deno.execPath(), { args }).output();
      assert.equal(signal, "SIGKILL", new TextDecoder().decode(stderr));
      versions.add(versionOf(place));
    }
    assert.deepEqual([...versions], [schema, SCHEMA_VERSION]);
    const contents = new Contents("killed", { schema });
    await using broker = await BrokerProcess.start(contents.configuration, place);
    await contents.find(broker);
    assert.deepEqual(unsummedNotes(place.database), []);
  });

  Deno.test(`F6 a file of schema ${schema} past its max_bytes, with a broken view of somebody's in it, opens all the same`, async () => {
    const place = unpacked("stopped", folder);
    query(place.database, "CREATE VIEW mine AS SELECT * FROM gone");
    const contents = new Contents("stopped", { schema });
    await using broker = await BrokerProcess.start(
      () => contents.configuration(place, "max_bytes: 400KiB"),
      place,
    );
    assert.equal((await broker.stop()).code, 0);
    assert.equal(versionOf(place), SCHEMA_VERSION);
    assert.ok(!unsummedNotes(place.database).includes("$saguin/users"));
    broker.configure(contents.configuration);
    await broker.startAgain();
    await contents.find(broker);
  });
}

Deno.test("F7 a step for which the disk has no room is refused before it begins", () => {
  const database = new DatabaseSync(":memory:");
  const changes = [{ what: "vast", writes: "SELECT 1e18", statements: ["CREATE TABLE t (a)"] }];
  assert.throws(
    () => runSteps(database, [{ to: 2, changes }], 1, { filePath: FIXTURES, say: () => {} }),
    /needs \d+ bytes on its disk, and \d+ are free; make room and start again/,
  );
  assert.deepEqual(database.prepare("SELECT name FROM sqlite_schema").all(), []);
  database.close();
});

Deno.test("F7 a migration and a start that its channels refuse leave an old file as old as it was", async () => {
  const place = unpacked("stopped");
  const { directory, database } = place;
  await succeeds("--sqlite-to-snapshots", database, `${directory}/moved`);
  const text = new Contents("stopped").configuration(place).replace("type: latest", "type: append");
  Deno.writeTextFileSync(`${directory}/other.yaml`, text);
  const { stdout, stderr } = await runToEnd(["--config", `${directory}/other.yaml`]);
  assert.match(stdout + stderr, /is stored as type latest/);
  assert.equal(versionOf(place), OLDEST_SCHEMA);
  Deno.removeSync(directory, { recursive: true });
});

Deno.test("F8 what a newer broker wrote is refused by name, and a wrong index is found", async () => {
  const place = unpacked("stopped");
  await using broker = await BrokerProcess.start(new Contents("stopped").configuration, place);
  await broker.stop();
  query(
    place.database,
    "UPDATE records SET topic = 'log/other/1' WHERE channel = 'log' AND offset = 5",
  );
  const { stdout, stderr } = await runToEnd(["--check-storage", place.database]);
  assert.match(stdout + stderr, /channel log has records that its index does not find.*offset 5/);
  query(place.database, "UPDATE saguin_parts SET version = 99");
  await assert.rejects(
    broker.startAgain(),
    /amqp tables are of version 99, which a newer saguin wrote/,
  );
  query(place.database, "PRAGMA user_version = 99");
  await assert.rejects(
    broker.startAgain(),
    /schema version 99 .* start the newer saguin that wrote it/,
  );
});

Deno.test("positions of bridges in the oldest schema are kept, and a rule goes on at its own", async () => {
  const place = unpacked("stopped");
  const { database } = place;
  query(
    database,
    "INSERT INTO positions VALUES ('log', 'bridge:old', 7, 0, 0), ('log', 'bridge:up log/#', 2000, 0, 0)",
  );
  const [id] = query(
    database,
    "SELECT message_id FROM records WHERE channel = 'log' AND offset = 2000",
  );
  using peer = new ScriptedPeer();
  const text = new Contents("stopped").configuration(place) +
    `bridges: ${JSON.stringify({ up: to(peer, [rule("both", "log/#")]) })}`;
  await using broker = await BrokerProcess.start(() => text, place);
  const [first] = await peer.got("publish", 1);
  assert.equal(first.properties?.userProperties?.["saguin-id"], id);
  await broker.stop();
  assert.deepEqual(query(database, "SELECT offset FROM positions WHERE reader = 'bridge:old'"), [
    7,
  ]);
});
