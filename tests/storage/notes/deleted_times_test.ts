/** The times of deleted records, with wrong clocks and after deletions that kept none. */
import assert from "node:assert/strict";
import { fromMilliseconds } from "../../../src/platform/time/clock.ts";
import { afterStep, type ClockStep } from "../../../src/platform/time/stepping_clock.ts";
import {
  DeletedRecords,
  deletedTimesIn,
  type DeletedTimesRow,
} from "../../../src/storage/notes/deleted_times.ts";

const NOW = Date.UTC(2026, 5, 1);
const NEW: DeletedTimesRow = [1, undefined];

const stamp = (ms: number, epoch = 7n) => fromMilliseconds(ms) + epoch;
const stepBy = (ms: number) => ({ firstEpoch: 7n, epoch: 7n, from: 0n, by: fromMilliseconds(ms) });
const timesOf = (row: DeletedTimesRow, step?: ClockStep) =>
  deletedTimesIn("log", row, (stored) => afterStep(stored, step));

function deleting(
  row: DeletedTimesRow,
  timestamp: bigint,
  now: bigint,
  step?: ClockStep,
): DeletedTimesRow {
  const deleted = new DeletedRecords("log", { now, step });
  deleted.add({ timestamp, headers: [] });
  return [row[0] + 1, deleted.note(row, row[0] + 1)];
}

Deno.test("S421 the deleted time follows a step of the clock, even before storage is corrected", () => {
  const step = stepBy(NOW);
  const row = deleting(NEW, stamp(100), stamp(500));
  assert.equal(timesOf(row, step)!.latest, NOW + 100);
  assert.equal(timesOf(deleting(row, 1n, stamp(NOW + 600, 8n), step))!.latest, NOW + 100);
  assert.equal(timesOf(deleting(NEW, stamp(200), stamp(NOW + 600, 8n), step))!.latest, NOW + 200);
  const ahead = deleting(NEW, stamp(NOW + 8_000), stamp(NOW + 9_000));
  assert.equal(timesOf(ahead, stepBy(-9_000))!.latest, NOW);
});

Deno.test("S421 an unset clock caps no time, and one that is behind lowers none", () => {
  const row = deleting(NEW, stamp(NOW, 3n), stamp(500));
  assert.equal(timesOf(row)!.latest, NOW);
  assert.equal(timesOf(deleting(row, 1n, stamp(NOW - 9_000)))!.latest, NOW);
});

Deno.test("S421 a note of another floor or with a changed digit says nothing", () => {
  const [floor, note] = deleting(NEW, stamp(900), stamp(NOW));
  assert.equal(timesOf([floor + 1, note]), undefined);
  const changed = new TextDecoder().decode(note!.payload).replace(":900,", ":100,");
  assert.equal(
    timesOf([floor, { ...note!, payload: new TextEncoder().encode(changed) }]),
    undefined,
  );
  const next = deleting([floor + 1, note], stamp(950), stamp(NOW + 5));
  assert.deepEqual(timesOf(deleting(next, 1n, stamp(NOW + 9))), { latest: 950, unknown: NOW + 5 });
  assert.equal(timesOf(deleting([floor + 1, note], 1n, stamp(500))), undefined);
});
