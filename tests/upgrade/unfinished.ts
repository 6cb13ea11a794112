/**
 * A site with `defaults: 2027` in the middle of things: a reader's unfinished replay, deletions that wait,
 * a subscriber's loss, a removed webhook, a phone's topic and a saved table's retained messages. As a
 * program, this file lets a release store them:
 *
 *     SAGUIN_BIN=EXECUTABLE deno run -A tests/upgrade/unfinished.ts fixtures/stored/schema-22-fd7531d2
 */
import assert from "node:assert/strict";
import { gunzipSync, gzipSync } from "node:zlib";
import * as ofBridges from "../../src/storage/notes/bridge_kinds.ts";
import * as ofBroker from "../../src/storage/notes/broker_kinds.ts";
import { kindOfNote } from "../../src/storage/notes/catalogue.ts";
import * as ofTables from "../../src/storage/notes/table_kinds.ts";
import { openFile } from "../../src/storage/snapshot/encoding/file_header.ts";
import { AlertSite } from "../alerts/site.ts";
import { Receiver } from "../bridge/receiver.ts";
import { PostgresServer } from "../interop/postgresql/support/server.ts";
import { dump } from "../interop/postgresql/support/stored.ts";
import { runToEnd } from "../support/broker_process.ts";
import {
  left,
  nothingBeforeMarker,
  pinged,
  published,
  subscribed,
  taken,
  takenAll,
} from "../support/clients.ts";
import { text } from "../support/house.ts";
import { sleep, until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { CENTURY, type Kind, KINDS, query, RELEASES, session } from "./contents.ts";

export const RELEASES_WITH_UNFINISHED = RELEASES.slice(9);

const STORED_FILE = /(\.(db|db-wal|snapshot|manifest|sessions|broadcast)|^edits\.yaml)$/;
const RETAIN = { retain: true };

/** Each of the reader's three topics has these records. It has acknowledged `READ` of the second. */
const NUMBERS = ["1", "2", "3", "4", "5", "6"];
const READ = 2;

const SAVE = { change: "add-route", route: { filter: "door/#", table: "doors" }, retained: true };
const RULES = { gone: { table: "plant", by: "id", devices: ["ghost"], silent_for: "36500d" } };

const NOTES = {
  BRIDGE_ROSTER: ofBridges.BRIDGE_ROSTER,
  APPLIED_LIMITS: ofBroker.APPLIED_LIMITS,
  CLAIMED_RETAINED: ofBroker.CLAIMED_RETAINED,
  REFUSED_SESSIONS: ofBroker.REFUSED_SESSIONS,
  SUBSCRIBER_LOSSES: ofBroker.SUBSCRIBER_LOSSES,
  TOLD_ABSENCES: ofBroker.TOLD_ABSENCES,
  PHONE_TOPIC: ofBroker.PHONE_TOPIC,
  TAKES_RETAINED: ofTables.TAKES_RETAINED,
  OMITTED_RETAINED: ofTables.OMITTED_RETAINED,
  ALERT_DEVICE: ofTables.ALERT_DEVICE,
};

const APPEND = { type: "append" };
const CHANNELS = { log: APPEND, events: APPEND, old: APPEND };
/** Each of the three changes would delete something. */
const MISTYPED = {
  ...CHANNELS,
  old: { ...APPEND, retention_period: "1s" },
  lamp: APPEND,
  jobs: { type: "queue" },
};

interface Storage {
  readonly kind: Kind;
  readonly server?: PostgresServer;
}

const hasTables = ({ kind }: Storage) => kind !== "snapshots";

/** @param prepare is given the broker's folder before the start */
function start(storage: Storage, keys: object, prepare?: (directory: string) => void) {
  return AlertSite.start(
    { broker: true, ...hasTables(storage) && { rules: RULES } },
    {
      url: storage.server?.url,
      edit(document, directory) {
        Object.assign(document, { defaults: 2027, ...keys });
        document.broker.limits = {
          max_session_expiry: `${CENTURY}s`,
          max_message_size: "32KiB",
          session_queue_bytes: "64KiB",
          burst_bytes: 0,
        };
        if (hasTables(storage)) document.broker.operations.edits_file = `${directory}/edits.yaml`;
        else {
          document.broker.storage.providers.store = { type: "memory", snapshot_dir: directory };
          delete document.ingest;
        }
        prepare?.(directory);
      },
    },
  );
}

async function ask(site: AlertSite, method: string, path: string, keys?: object) {
  const { status, body } = await site.request(path, { method, body: JSON.stringify(keys) });
  assert.equal(status, 200, body);
  return JSON.parse(body);
}

const phoneTopic = async (site: AlertSite) =>
  (await site.get("alerts/status?phone=true")).phone.topic;

async function leaveSubscribed(site: AlertSite, clientId: string, filter: string): Promise<void> {
  using client = await session(site.port, clientId, false);
  await subscribed(client, filter);
  await left(client);
}

/** The first filter is at the end, the second is under way, and the third has skipped its records. */
async function storeReplay(site: AlertSite, writer: WireClient): Promise<void> {
  for (const n of NUMBERS) {
    for (const topic of ["log/a", "log/b", "log/c"]) await published(writer, topic, n);
  }
  using reader = await WireClient.connected(site.port, {
    clientId: "reader",
    cleanStart: false,
    properties: { sessionExpiry: CENTURY, receiveMaximum: 1 },
  });
  await subscribed(reader, "log/a");
  await takenAll(reader, NUMBERS.length);
  await subscribed(reader, "log/c", 1, { retainHandling: 2 });
  await subscribed(reader, "log/b");
  await takenAll(reader, READ);
  await reader.expectPublish("log/b");
  await pinged(reader);
  await left(reader);
}

async function store(storage: Storage, target: string): Promise<void> {
  const { kind, server } = storage;
  using office = new Receiver();
  office.answer = () => 503;
  const bridges = { office: office.webhook(["events/#"]) };
  await using site = await start(storage, { channels: CHANNELS, bridges });
  await site.publish(["events/a", "1"], ["events/a", "2"], ["old/a", "kept"]);
  await leaveSubscribed(site, "refused", "jobs/#");
  await leaveSubscribed(site, "absent", "flood");
  using before = await WireClient.connected(site.port);
  for (const topic of ["lamp/a", "door/a", "door/b"]) await published(before, topic, "1", RETAIN);
  await published(before, "phone", await phoneTopic(site), RETAIN);
  if (hasTables(storage)) {
    assert.equal((await ask(site, "POST", "edits", SAVE)).retained.stored, 2);
    await ask(site, "DELETE", "ingest/doors?topic=door/b");
  }

  Object.assign(site.document, { channels: MISTYPED, bridges: undefined });
  await site.restart("stop");
  using writer = await WireClient.connected(site.port);
  await storeReplay(site, writer);
  for (let n = 1; n <= 9; n++) await published(writer, "flood", `${n}`.repeat(10_000));
  const loss = "broker/subscriber_loss/process";
  await until("the alert", async () => (await site.retained())[loss] === "firing", undefined, 200);
  // Acknowledgements are written a moment after they came, and nothing tells a client when.
  await sleep(1_000);
  await site.broker[kind === "killed" ? "kill" : "stop"]();

  if (server !== undefined) {
    return Deno.writeFileSync(`${target}/unfinished.sql.gz`, gzipSync(await dump(server)));
  }
  Deno.mkdirSync(`${target}/unfinished-${kind}`, { recursive: true });
  for (const { name } of Deno.readDirSync(site.broker.directory)) {
    if (!STORED_FILE.test(name)) continue;
    const bytes = Deno.readFileSync(`${site.broker.directory}/${name}`);
    Deno.writeFileSync(`${target}/unfinished-${kind}/${name}.gz`, gzipSync(bytes, { level: 9 }));
  }
}

/** A site whose data is on a server has only the page's file. */
function unpack({ kind, server }: Storage, folder: string, directory: string): void {
  const from = `${import.meta.dirname}/../../fixtures/stored/${folder}/unfinished-${kind}`;
  for (const { name } of Deno.readDirSync(from)) {
    if (server !== undefined && name !== "edits.yaml.gz") continue;
    const bytes = gunzipSync(Deno.readFileSync(`${from}/${name}`));
    Deno.writeFileSync(`${directory}/${name.replace(/\.gz$/, "")}`, bytes, { mode: 0o600 });
  }
}

/** Fails unless the release has stored what these files are for. It reads a copy, which no broker has opened. */
async function assertComplete(storage: Storage, folder: string): Promise<void> {
  const directory = Deno.makeTempDirSync();
  try {
    unpack(storage, folder, directory);
    if (!hasTables(storage)) {
      const { format } = openFile(Deno.readFileSync(`${directory}/log.snapshot`), undefined);
      return assert.ok(format >= 24);
    }
    const column = async (sql: string) =>
      (await storage.server?.sql("saguin", sql))?.map(([cell]) => cell) ??
        query(`${directory}/broker.db`, sql);
    assert.equal((await column("SELECT 1 FROM positions WHERE filter_progress <> ''")).length, 1);
    const kinds = (await column("SELECT channel || ' ' || topic FROM latest_values"))
      .map((key) => kindOfNote(...`${key}`.split(" ")));
    assert.deepEqual(Object.keys(NOTES).filter((name) => !kinds.includes(NOTES[name])), []);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

/** Fails unless everything that a release has left unfinished in `folder` goes on where it was. */
export async function findUnfinished(storage: Storage, folder: string): Promise<void> {
  await assertComplete(storage, folder);
  await using site = await start(
    storage,
    { channels: MISTYPED },
    (directory) => unpack(storage, folder, directory),
  );
  using client = await WireClient.connected(site.port);
  using reader = await session(site.port, "reader", true);
  for (const n of NUMBERS.slice(READ)) await taken(reader, "log/b", n);
  await nothingBeforeMarker(reader, client, "log/c");

  // The queue has lost its oldest messages.
  using absent = await session(site.port, "absent", true);
  const first = Number(text(await taken(absent, "flood"))[0]);
  assert.ok(first > 1);
  for (let n = first + 1; n <= 9; n++) await taken(absent, "flood", `${n}`.repeat(10_000));

  await subscribed(client, "phone");
  assert.equal(text(await taken(client, "phone")), await phoneTopic(site));
  const { rows } = await site.get("overview/former-bridges");
  assert.deepEqual(rows.map(({ bridge, messages }) => [bridge, messages]), [["office", 2]]);
  if (hasTables(storage)) {
    await ask(site, "POST", "edits", SAVE);
    assert.deepEqual((await site.get("ingest/doors")).rows.map(({ topic }) => topic), ["door/a"]);
  }
  await findWaitingDeletions(site);

  assert.equal((await site.broker.stop()).code, 0);
  const path = hasTables(storage) ? site.broker.database : site.broker.directory;
  const { code, stdout, stderr } = await runToEnd(["--check-storage", storage.server?.url ?? path]);
  assert.equal(code, 0, stdout + stderr);
}

/** All three still wait, and nothing is lost when the changes are taken back. */
async function findWaitingDeletions(site: AlertSite): Promise<void> {
  await until("three waiting deletions", async () => {
    const { problems } = await site.get("overview/status");
    return problems.filter(({ kind }) => kind === "delayed_deletion").length === 3;
  });
  site.document.channels = CHANNELS;
  await site.restart("stop");
  using client = await session(site.port, "refused", true);
  await subscribed(client, "old/a");
  await taken(client, "old/a", "kept");
  await subscribed(client, "lamp/a");
  await taken(client, "lamp/a", "1");
}

if (import.meta.main) {
  const [target] = Deno.args;
  await using server = await PostgresServer.start();
  for (const kind of KINDS) await store({ kind }, target);
  await store({ kind: "killed", server }, target);
}
