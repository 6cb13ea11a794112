/** Walks through a store that pause by the clock, with a pause and writes at every step. */
import assert from "node:assert/strict";
import { UnresolvedDeadLetters } from "../../src/broker/channels/queue/unresolved_dead_letters.ts";
import { jobsOf } from "../../src/operations/v1/channels/messages.ts";
import { storeRows } from "../../src/storage/notes/rows.ts";
import { message } from "./conformance/subject.ts";

const RECORDS = 900;

/** Every step takes a second by this clock. */
let now = 0;
const clock = { monotonic: () => now += 1_000 };

/** @param provider has the stores of the conformance suite */
export async function assertPacedWalksMissNothing(provider) {
  const [jobs, deadLetters] = [provider.queue("jobs"), provider.append("jobs__dlq")];
  const add = (kind, store, length) =>
    storeRows(
      provider,
      Array.from({ length }, () => ({ kind, store, message: message("t", "x"), offset: 0 })),
    );
  const all = Array.from({ length: RECORDS }, (_, i) => i + 1);

  await add("enqueue", jobs, RECORDS);
  const listed = [];
  for await (const batch of jobsOf({ store: jobs, held: [] }, clock).batches()) {
    listed.push(...batch.map(({ id }) => id));
    await jobs.discard(listed.at(-1));
    await add("enqueue", jobs, 3);
  }
  assert.deepEqual(listed, all);

  await add("append", deadLetters, RECORDS);
  const open = new UnresolvedDeadLetters({ store: jobs }, "t", { store: deadLetters }, clock);
  const read = [];
  for await (const batch of open.batches()) {
    const offsets = batch.map(({ offset }) => offset);
    read.push(...offsets);
    await deadLetters.removeMany(offsets);
    await add("append", deadLetters, 3);
  }
  assert.deepEqual(read, all);
}
