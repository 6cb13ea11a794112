/** A flipped bit hides a row or garbles a definition, and no read of SQLite fails. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import { checkDatabase } from "../../src/storage/damage/check/check_database.ts";
import { describeLosses } from "../../src/storage/damage/salvage/report.ts";
import { salvage } from "../../src/storage/damage/salvage/salvage.ts";
import { AMQP_TABLES } from "../../src/storage/sqlite/workers/schema/amqp_schema.ts";
import { checkAtStart } from "../../src/storage/sqlite/workers/connection/start_check.ts";
import { openPart } from "../../src/storage/sqlite/workers/schema/upgrade.ts";
import { BrokerProcess, configurationText, runToEnd } from "../support/broker_process.ts";
import { left, nothingBeforeMarker, subscribed } from "../support/clients.ts";
import { openDatabase, pagesOf } from "../support/database.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";
import { CHANNELS, checkSessions, live, publishAll, resumed } from "./household.ts";

const QUIET = { copied() {}, checking() {} };
const HOUR = 3600;

/** Flips a bit in the last byte of `text`, wherever the pages of `tree` have it. */
function flip(path: string, tree: string, text: string): void {
  const bytes = Buffer.from(Deno.readFileSync(path));
  for (const { at, length } of pagesOf(path, tree)) {
    const page = bytes.subarray(at, at + length);
    for (let found; (found = page.indexOf(text)) >= 0;) page[found + text.length - 1] ^= 1;
  }
  assert.ok(!bytes.equals(Deno.readFileSync(path)), `${tree} does not have ${text}`);
  Deno.writeFileSync(path, bytes);
}

function check(path: string): void {
  using database = openDatabase(path);
  checkAtStart(database);
}

function findingsOf(path: string): string[] {
  const findings: string[] = [];
  checkDatabase(path, { finding: (text) => findings.push(text), note() {}, progress() {} });
  return findings;
}

Deno.test("damage that no read would show", async (t) => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { channels: CHANNELS })
  );
  await live(broker.port);
  using crew = (await resumed(broker.port, "crew")).client;
  await subscribed(crew, "$share/all/tasks/#");
  await publishAll(broker.port, [{ topic: "tasks/1", payload: "in flight" }]);
  await crew.expectPublish("tasks/1");
  using _dying = await WireClient.connected(broker.port, {
    clientId: "dying",
    properties: { sessionExpiry: HOUR },
    will: { topic: "wills/dying", payload: "gone", properties: { willDelay: HOUR } },
  });
  await broker.stop();
  const path = broker.database;
  const sound = Deno.readFileSync(path);
  const restore = () => Deno.writeFileSync(path, sound);
  let copies = 0;
  const salvaged = async () =>
    describeLosses(await salvage(path, `${path}.${++copies}`, QUIET)).join("; ");

  await t.step("S370 a start's check finds it, and a salvage keeps all that is sound", async () => {
    const NONE = /^no loss was found$/;
    const flips: [tree: string, text: string, found: RegExp, lost: RegExp][] = [
      ["sqlite_schema", "only_for", /definition of records/, NONE],
      ["sqlite_schema", "first_delivered", /definition of queue_items/, NONE],
      ["sqlite_autoindex_latest_values_1", "state/replaced", /table latest_values/, NONE],
      ["sqlite_autoindex_queue_items_1", "jobs", /table queue_items/, NONE],
      ["sqlite_autoindex_sessions_1", "away", /table sessions/, NONE],
      ["sqlite_autoindex_records_1", "$saguin/broadcast", /table records/, NONE],
      // The store of the alerts is empty, so no entry tells its type.
      ["channels", "latest", /no known type/, /^table channels: lost 1 row$/],
      ["positions", "mqtt:away", /no position/, /table positions: lost 1 row/],
      ["saguin_subscriptions", "away", /no session/, /saguin_subscriptions: lost 1 row/],
      ["saguin_subscriptions", "news", /checksum/, /saguin_subscriptions: lost 1 row/],
      ["session_inflight", "crew", /in flight/, /session_inflight: lost 1 row/],
      ["share_groups", "tasks", /shared subscription is garbled/, /share_groups: lost 1 row/],
    ];
    check(path);
    for (const [tree, text, found, lost] of flips) {
      restore();
      flip(path, tree, text);
      assert.throws(() => check(path), found, `${text} in ${tree}`);
      assert.notDeepEqual(findingsOf(path), [], `${text} in ${tree}`);
      assert.match(await salvaged(), lost);
      check(`${path}.${copies}`);
    }
  });

  await t.step(
    "S370 a row that somebody has deleted, and a column of the user's, are no damage",
    () => {
      restore();
      {
        using database = openDatabase(path);
        database.exec(`DELETE FROM records WHERE channel = '$saguin/broadcast';
        DELETE FROM latest_values; DELETE FROM queue_items;
        DELETE FROM saguin_subscriptions WHERE client = 'crew'; ALTER TABLE meta ADD COLUMN site TEXT`);
      }
      check(path);
    },
  );

  await t.step(
    "S370 the salvage comes before the start drops what a hidden session is owed",
    async () => {
      restore();
      flip(path, "sqlite_autoindex_sessions_1", "away");
      const providerKeys = "on_damage: salvage";
      broker.configure((place) => configurationText(place, { channels: CHANNELS, providerKeys }));
      await broker.startAgain();
      await broker.line(/a damaged database was salvaged.*no loss was found/);
      await checkSessions(broker.port);
      await broker.stop();
    },
  );

  await t.step("S370 garbled AMQP arguments are salvaged, or refused in plain words", async () => {
    const amqp = `amqp:\n  listen: {tcp: {address: "127.0.0.1:${freePort()}"}}`;
    const withArguments = (hex: string) => {
      restore();
      using database = openDatabase(path);
      openPart(database, AMQP_TABLES);
      database.exec(`INSERT INTO amqp_exchange VALUES ('shop', 'fanout', 0, x'${hex}', NULL, 0)`);
    };
    withArguments("00000100");
    assert.throws(() => check(path), /exchange has garbled arguments/);
    assert.equal(await salvaged(), "table amqp_exchange: lost 1 row");
    withArguments("00000003016121");
    broker.configure((place) => configurationText(place, { channels: CHANNELS, broker: amqp }));
    await assert.rejects(broker.startAgain(), /arguments of the AMQP exchange 'shop' are damaged/);
  });

  await t.step("S371 a subscription that fails its checksum is named, and not used", async () => {
    restore();
    flip(path, "saguin_subscriptions", "news");
    await broker.startAgain();
    await broker.line(/fails its checksum and is left out.*a subscription of client/);
    await publishAll(broker.port, [{ topic: "newr/1", payload: "never asked for" }]);
    await broker.stop();
    using database = openDatabase(path);
    assert.equal(database.prepare("SELECT 1 FROM records WHERE topic = 'newr/1'").get(), undefined);
  });

  await t.step(
    "S371 a Will that fails its checksum is neither published nor migrated",
    async () => {
      restore();
      flip(path, "sessions", '"payload":"Z29');
      assert.match(findingsOf(path).join(), /Will that fails its checksum.*dying/);
      assert.equal(await salvaged(), "table sessions: lost the Will of client dying");
      const backup = await runToEnd(["--backup", path, `${path}.backup`]);
      assert.equal(backup.code, 0);
      assert.match(backup.stdout, /, 1 failed checksum\n/);
      const moved = await runToEnd(["--sqlite-to-snapshots", path, `${path}.snapshots`]);
      assert.match(moved.stdout + moved.stderr, /fails its checksum: the Will of client dying/);
      await broker.startAgain();
      await broker.line(/fails its checksum and is left out.*the Will of client dying/);
      using watcher = await WireClient.connected(broker.port, { clientId: "watcher" });
      await subscribed(watcher, "wills/#");
      const back = await WireClient.connected(broker.port, { clientId: "dying" });
      await nothingBeforeMarker(watcher, back, "wills/marker");
      await left(back);
    },
  );
});

Deno.test("S370 the files that releases have written pass the check of a start", async () => {
  const folder = fileURLToPath(new URL("../../fixtures/stored/", import.meta.url));
  const path = await Deno.makeTempFile();
  try {
    const packed = readdirSync(folder, { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith(".db.gz") && !name.includes("killed"));
    assert.ok(packed.length > 0);
    for (const file of packed) {
      Deno.writeFileSync(path, gunzipSync(Deno.readFileSync(folder + file)));
      check(path);
    }
  } finally {
    Deno.removeSync(path);
  }
});
