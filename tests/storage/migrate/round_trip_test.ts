/** What crosses a migration, both ways. */
import assert from "node:assert/strict";
import { removeIfThere } from "../../../src/platform/files.ts";
import { positionChecksum } from "../../../src/storage/sqlite/checksums/positions.ts";
import { BROADCAST_LOG } from "../../../src/storage/contract.ts";
import type { ProviderState } from "../../../src/storage/memory/state.ts";
import { SnapshotExport } from "../../../src/storage/migrate/sides/snapshot_export.ts";
import { snapshotsToSqlite } from "../../../src/storage/migrate/snapshots_to_sqlite.ts";
import { sqliteToSnapshots } from "../../../src/storage/migrate/sqlite_to_snapshots.ts";
import { FileDirectory } from "../../../src/storage/snapshot/files/directory.ts";
import { type Deliveries, Dice, draw, everything } from "../conformance/random_steps.ts";
import { STORES } from "../conformance/subject.ts";
import { check } from "../check/support.ts";
import { session, SnapshotFixture } from "../snapshot/fixture.ts";
import { testProvider } from "../sqlite/support/provider.ts";
import { inDirectory } from "../../support/test_folder.ts";
import {
  contents,
  drawState,
  movable,
  readSnapshots,
  RecordedReport,
  rowsOf,
  STAMP,
  writeSnapshots,
} from "./support.ts";
import { openDatabase } from "../../support/database.ts";

const SEEDS = 25;

for (let seed = 1; seed <= SEEDS; seed++) {
  Deno.test(`snapshots come back from a database as they went in, seed ${seed}`, () =>
    inDirectory(async (path) => {
      const [from, database, back] = [`${path}/from`, `${path}/a.db`, `${path}/back`];
      const state = drawState(new Dice(seed));
      await writeSnapshots(from, state);
      const source = contents(from);
      const report = new RecordedReport();
      const into = await snapshotsToSqlite(from, database, STAMP, report);
      assert.deepEqual(report.failures, []);
      assert.equal(into.failed, 0);
      assert.deepEqual(contents(from), source);
      const moved = contents(path);
      assert.deepEqual([...moved.keys()], ["a.db"]);

      const out = await sqliteToSnapshots(database, back, STAMP, report);
      assert.deepEqual(report.failures, []);
      assert.equal(out.failed, 0);
      assert.equal(out.moved, into.moved);
      assert.deepEqual(contents(path), moved);
      assert.deepEqual(readSnapshots(back), movable(state));
    }));
}

const STEPS = 250;

for (let seed = 1; seed <= 6; seed++) {
  Deno.test(`a database comes back from snapshots as it went in, seed ${seed}`, () =>
    inDirectory(async (path) => {
      const [from, directory, back] = [`${path}/from.db`, `${path}/snapshots`, `${path}/back.db`];
      const opened = testProvider(from);
      await opened.provider.open(STORES);
      const dice = new Dice(seed);
      const deliveries: Deliveries = { leases: [] };
      for (let i = 0; i < STEPS; i++) await draw(dice)[1](opened.provider, deliveries);
      // A start drops the in-flight rows of messages that are gone, and so does a migration.
      await opened.provider.sessions().load();
      await opened.stop();
      const report = new RecordedReport();
      await sqliteToSnapshots(from, directory, STAMP, report);
      await snapshotsToSqlite(directory, back, STAMP, report);
      assert.deepEqual(report.failures, []);

      const expected = comparableRows(from);
      assert.ok(expected.records.length > 0 && expected.queue_items.length > 0);
      assert.deepEqual(comparableRows(back), expected);
    }));
}

/** Every row, without what nothing reads: a cursor's copy of its session's times, and gaps in `place`. */
function comparableRows(path: string) {
  const rows = rowsOf(path) as Record<string, Record<string, unknown>[]>;
  for (const row of rows.positions) {
    if (row.channel === BROADCAST_LOG) row.expiry = row.last_seen = row.checksum = undefined;
  }
  rows.saguin_subscriptions = rows.saguin_subscriptions
    .toSorted((a, b) =>
      String(a.client).localeCompare(String(b.client)) || Number(a.place) - Number(b.place)
    )
    .map((row) => ({ ...row, place: undefined }));
  return rows;
}

Deno.test("a provider opens what was moved and goes on, both ways", () =>
  inDirectory(async (path) => {
    const [from, database, back] = [`${path}/from`, `${path}/a.db`, `${path}/back`];
    await Deno.mkdir(from);
    const fixture = new SnapshotFixture();
    const memory = await fixture.start(new FileDirectory(from));
    const dice = new Dice(11);
    const deliveries: Deliveries = { leases: [] };
    for (let i = 0; i < STEPS; i++) await draw(dice)[1](memory, deliveries);
    await fixture.stop(memory);
    const first = await fixture.start(new FileDirectory(from));
    const expected = await everything(first);
    await first.abandon();

    const report = new RecordedReport();
    await snapshotsToSqlite(from, database, STAMP, report);
    await sqliteToSnapshots(database, back, STAMP, report);
    assert.deepEqual(report.failures, []);
    const sqlite = testProvider(database);
    await sqlite.provider.open(STORES);
    assert.equal(await everything(sqlite.provider), expected);
    await sqlite.stop();
    const again = await fixture.start(new FileDirectory(back));
    assert.deepEqual(fixture.said(), []);
    assert.equal(await everything(again), expected);
    await again.abandon();
  }));

/** A state with something in every part of a session, and a held publish in every store. */
function busyState(): ProviderState {
  const state = drawState(new Dice(3));
  const message = { ...entry(state), clientId: "c" };
  const records = [1, 2, 3, 4, 5].map((offset) => ({ offset, message }));
  const channels = state.channels.map((channel) => ({
    ...channel,
    ...channel.name === BROADCAST_LOG && { floor: 1, next: 6, records, positions: [] },
    holds: [{ clientId: "c", packetId: 65_535, heldAt: STAMP.now, message }],
  }));
  const options = { qos: 2, noLocal: true, retainAsPublished: true, retainHandling: 1 } as const;
  const record = {
    ...session("c"),
    login: { user: "ann", listener: "tcp", keepAlive: 30 },
    subscriptions: [
      { filter: "z/#", ...options, identifier: 9, logOffset: 2 },
      { filter: "$share/g/a", ...options, logOffset: 1 },
    ],
    will: {
      topic: "gone",
      payload: Uint8Array.of(0, 255),
      qos: 1,
      retain: true,
      delay: 60,
      properties: { contentType: "raw" },
      headers: [["a", "b"]],
      user: "ann",
    },
    willDue: STAMP.now + 1n,
    window: 3,
  } as const;
  const inFlight = [
    { packetId: 9, offset: 1, qos: 1, state: "sent", group: "$share/g/a" },
    { packetId: 8, offset: 3, qos: 2, state: "received", group: "" },
    { packetId: 7, offset: 4, qos: 2, state: "sent", group: "" },
  ] as const;
  const sessions = [
    { record, cursor: 3, acknowledgedRanges: [1, 1], inFlight },
    { record: { ...session("connected"), awaySince: 0n }, cursor: 6, inFlight: [] },
  ];
  return { channels, sessions, groups: [{ name: "$share/g/a", cursor: 4, returned: [2] }] };
}

/** What an export of a directory says of the sessions. */
async function sessionsIn(path: string) {
  const source = await SnapshotExport.open(new FileDirectory(path), () => {});
  return await source.read("saguin.broadcast");
}

Deno.test("sessions, in-flight rows, groups, the broadcast log and holds cross both ways", () =>
  inDirectory(async (path) => {
    const [from, database, back] = [`${path}/from`, `${path}/a.db`, `${path}/back`];
    const state = busyState();
    await writeSnapshots(from, state);
    const report = new RecordedReport();
    await snapshotsToSqlite(from, database, STAMP, report);
    assert.deepEqual([report.failures, report.notes], [[], []]);
    assert.deepEqual(report.sessions, { sessions: 2, groups: 1, messages: 5 });
    assert.deepEqual((await check(database)).findings, []);

    const file = openDatabase(database);
    file.exec("CREATE TABLE amqp_queue (id INTEGER); INSERT INTO amqp_queue VALUES (1)");
    file.close();
    await sqliteToSnapshots(database, back, STAMP, report);
    assert.deepEqual(report.notes, [`${database}: one row of amqp_queue stay behind`]);
    assert.deepEqual(readSnapshots(back), movable(state));
    const returned = await sessionsIn(back);
    assert.deepEqual([returned.sessions, returned.groups], [state.sessions, state.groups]);
    assert.deepEqual(returned, await sessionsIn(from));
  }));

Deno.test("a session or a held publish is moved even if no channel ever had a record", () =>
  inDirectory(async (path) => {
    const { channels, sessions } = busyState();
    const empty = {
      kind: "append",
      next: 1,
      floor: 1,
      records: [],
      jobs: [],
      positions: [],
    } as const;
    const states: Record<string, ProviderState> = {
      sessions: {
        channels: [{ ...empty, name: BROADCAST_LOG, holds: [] }],
        sessions: [{ ...sessions[1], cursor: 1 }],
        groups: [],
      },
      held_publishes: {
        channels: [{ ...empty, name: "events", holds: channels[0].holds }],
        sessions: [],
        groups: [],
      },
    };
    for (const [table, state] of Object.entries(states)) {
      const at = `${path}/${table}`;
      await writeSnapshots(at, state);
      await snapshotsToSqlite(at, `${at}.db`, STAMP, new RecordedReport());
      await sqliteToSnapshots(`${at}.db`, `${at}.back`, STAMP, new RecordedReport());
      await snapshotsToSqlite(`${at}.back`, `${at}.back.db`, STAMP, new RecordedReport());
      assert.equal(rowsOf(`${at}.back.db`)[table].length, 1, table);
    }
  }));

Deno.test("the holds of a file that is older than the last stop stay behind, as at a start", () =>
  inDirectory(async (path) => {
    const from = `${path}/from`;
    await writeSnapshots(from, busyState());
    const old = Deno.readFileSync(`${from}/events.snapshot`);
    await writeSnapshots(from, busyState(), STAMP.now + 1n);
    Deno.writeFileSync(`${from}/events.snapshot`, old);
    for (const database of [`${path}/with-manifest.db`, `${path}/without.db`]) {
      const report = new RecordedReport();
      await snapshotsToSqlite(from, database, STAMP, report);
      assert.ok(
        report.notes.includes(`${from}/events.snapshot: 1 held QoS 2 publishes stay behind`),
      );
      const held = rowsOf(database).held_publishes.map((row) =>
        (row as { channel: string }).channel
      );
      assert.ok(held.includes("state") && !held.includes("events"));
      removeIfThere(`${from}/saguin.manifest`);
    }
  }));

Deno.test("damaged sessions, or sessions without their log, are reported and the channels are moved", () =>
  inDirectory(async (path) => {
    const damages: Record<string, (from: string) => void> = {
      "is damaged": (from) => Deno.writeTextFileSync(`${from}/saguin.sessions`, "cut"),
      "has lost its log": (from) => Deno.removeSync(`${from}/saguin.broadcast`),
    };
    for (const [says, damage] of Object.entries(damages)) {
      const from = `${path}/${says}`;
      await writeSnapshots(from, busyState());
      damage(from);
      const report = new RecordedReport();
      const outcome = await snapshotsToSqlite(from, `${from}.db`, STAMP, report);
      assert.deepEqual([outcome.failed, outcome.sessions], [1, false]);
      assert.ok(
        report.failures[0].startsWith(`${from}/saguin.sessions ${says}`),
        report.failures[0],
      );
      assert.deepEqual(rowsOf(`${from}.db`).sessions, []);
      assert.ok(rowsOf(`${from}.db`).records.length > 0);
    }
  }));

function entry(state: ReturnType<typeof drawState>) {
  return state.channels.flatMap(({ records }) => records)[0].message;
}

Deno.test("positions that a start would drop are carried", () =>
  inDirectory(async (path) => {
    const [from, database] = [`${path}/from`, `${path}/a.db`];
    const ended = { reader: "mqtt:gone", offset: 1, expiry: 0, lastSeen: 1n };
    const state = drawState(new Dice(5));
    const channels = state.channels.map((channel) =>
      channel.name === "events" ? { ...channel, positions: [ended] } : channel
    );
    await writeSnapshots(from, { ...state, channels });
    await snapshotsToSqlite(from, database, STAMP, new RecordedReport());
    assert.deepEqual(
      rowsOf(database).positions.filter((row) => (row as { channel: string }).channel === "events"),
      [{
        channel: "events",
        reader: "mqtt:gone",
        offset: 1n,
        expiry: 0n,
        last_seen: 1n,
        beyond: null,
        checksum: BigInt(positionChecksum(1, 1n, null)),
        offset_copy: 1n,
        filter_progress: null,
      }],
    );
  }));
