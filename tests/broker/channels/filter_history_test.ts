import assert from "node:assert/strict";
import { FilterHistory } from "../../../src/broker/channels/append/filter_history.ts";
import type { FilterProgress } from "../../../src/storage/sessions/filter_progress.ts";

/** Release 0.8.0 stores each of these fields too. */
const STORED: FilterProgress = {
  starts: [["c", 12]],
  passed: [
    { filter: "a", ranges: [[0, 4], [8, 10]] },
    { filter: "b", ranges: [[0, 3]] },
    { filter: "", ranges: [[20, 23]] },
  ],
  unacknowledged: [2, 21],
  acknowledged: [5, 30],
  reached: 25,
};

const stored = (history: FilterHistory) => history.toStore(() => false);

Deno.test("a history of filters is stored as it was read", () => {
  const history = new FilterHistory(STORED);
  assert.deepEqual(stored(history), STORED);
  assert.equal(history.end, 31);
  const offsets = Array.from({ length: 40 }, (_, offset) => offset);
  const had = offsets.filter((offset) => history.had(offset, "a"));
  assert.deepEqual(had, [0, 1, 3, 5, 8, 9, 20, 22, 30]);
});

Deno.test("a history of filters forgets what no filter can go back to", () => {
  const history = new FilterHistory(STORED);
  history.forgetBelow(6);
  assert.deepEqual(stored(history), {
    ...STORED,
    passed: [{ filter: "a", ranges: [[8, 10]] }, { filter: "", ranges: [[20, 23]] }],
    unacknowledged: [21],
    acknowledged: [30],
  });
});

Deno.test("a single record that is in flight is not stored as had", () => {
  const history = new FilterHistory();
  history.noteHad([[7, 8]]);
  history.noteUnacknowledged(7);
  assert.equal(new FilterHistory(stored(history)).had(7, "a"), false);
});

Deno.test("no filter has had a record whose topic is unknown", () => {
  const history = new FilterHistory({ passed: [{ filter: "#", ranges: [[0, 4]] }] });
  assert.deepEqual([history.had(1, "a"), history.had(1, "")], [true, false]);
});
