/** Which sources have something to migrate. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { RETAINED } from "../../../src/storage/contract.ts";
import type { ChannelSnapshot } from "../../../src/storage/memory/state.ts";
import { anythingMoved } from "../../../src/storage/migrate/steps/report.ts";
import { snapshotsToSqlite } from "../../../src/storage/migrate/snapshots_to_sqlite.ts";
import { sqliteToSnapshots } from "../../../src/storage/migrate/sqlite_to_snapshots.ts";
import { tablesHaveUserData } from "../../../src/storage/migrate/steps/user_data.ts";
import { OPERATIONS_NOTES, retainedText, USER_NOTES } from "../../../src/storage/notes/rows.ts";
import { TABLE_NAMES } from "../../../src/storage/sqlite/workers/schema/schema.ts";
import { openDatabase } from "../../support/database.ts";
import { inDirectory } from "../../support/test_folder.ts";
import { readSnapshots, RecordedReport, STAMP, writeSnapshots } from "./support.ts";
import { leaveOnlyNotes } from "./unused_broker.ts";

const NOTHING = { moved: 0, sessions: false, failed: 0 };

Deno.test("Z4 a broker that no client has used leaves nothing to migrate", () =>
  inDirectory(async (path) => {
    await leaveOnlyNotes(`{type: sqlite, file_path: ${path}/unused.db}`);
    await leaveOnlyNotes(`{type: memory, snapshot_dir: ${path}/unused}`);
    assert.ok(readSnapshots(`${path}/unused`).get(OPERATIONS_NOTES)!.records.length > 0);
    const [before, report] = [readdirSync(path), new RecordedReport()];
    assert.deepEqual(
      await snapshotsToSqlite(`${path}/unused`, `${path}/a.db`, STAMP, report),
      NOTHING,
    );
    assert.deepEqual(
      await sqliteToSnapshots(`${path}/unused.db`, `${path}/a`, STAMP, report),
      NOTHING,
    );
    assert.deepEqual([readdirSync(path), report.files], [before, []]);
  }));

const EMPTY = {
  kind: "append",
  next: 1,
  floor: 1,
  records: [],
  jobs: [],
  positions: [],
  holds: [],
} as const;

function value(name: string, topic: string, bridge = ""): ChannelSnapshot {
  const message = { ...retainedText(topic, "{}"), bridge };
  return { ...EMPTY, name, kind: "latest", next: 2, records: [{ offset: 1, message }] };
}

function readBy(reader: string): ChannelSnapshot {
  return { ...EMPTY, name: "events", positions: [{ reader, offset: 1, expiry: 60, lastSeen: 1n }] };
}

const CASES: readonly (readonly [what: string, ChannelSnapshot, isData: boolean])[] = [
  ["a run-time user", value(USER_NOTES, "anna"), true],
  ["a retained message", value(RETAINED, "hall/light"), true],
  ["the broker's retained alert", value(RETAINED, "$SYS/alerts/broker/bridge/up"), false],
  ["another broker's alert", value(RETAINED, "$SYS/alerts/broker/disk", "up"), true],
  ["a device's birth", value("$saguin/births", "birth/spBv1.0/g/NBIRTH/n"), true],
  ["a note about births", value("$saguin/births", "recalled/plant"), false],
  ["a note about waiting births", value("$saguin/births", "waits/allowed"), false],
  ["a client's presence", value("$saguin/presence", "boiler"), true],
  ["a bridge's note", value("$saguin/bridges", "up/rules/list"), false],
  ["the list of gateways", value("$bridge/gateways", "north"), false],
  ["an emptied channel", { ...EMPTY, name: "events", next: 9, floor: 9 }, true],
  ["a session's position", readBy("mqtt:pager"), true],
  ["a bridge's position before any message", readBy("bridge:up events/#"), false],
];

Deno.test("Z4 snapshots and tables agree on what is data, and notes move together with data", async () => {
  for (const [what, channel, isData] of CASES) {
    await inDirectory(async (path) => {
      const write = (into: string, ...more: ChannelSnapshot[]) => {
        const channels = [value(OPERATIONS_NOTES, "history/1"), channel, ...more];
        return writeSnapshots(`${path}/${into}`, { channels, sessions: [], groups: [] });
      };
      const move = (from: string) =>
        snapshotsToSqlite(`${path}/${from}`, `${path}/${from}.db`, STAMP, new RecordedReport());
      await write("alone");
      assert.equal(anythingMoved(await move("alone")), isData, what);

      await write("beside", value("zone", "a"));
      assert.equal((await move("beside")).moved, 3, what);
      using file = openDatabase(`${path}/beside.db`);
      file.exec(
        "DELETE FROM latest_values WHERE channel = 'zone'; DELETE FROM channels WHERE name = 'zone'",
      );
      assert.equal(
        await tablesHaveUserData(TABLE_NAMES, (sql) => file.prepare(sql).all()),
        isData,
        what,
      );
    });
  }
});
