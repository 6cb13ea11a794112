/** Nobody waits for ever for a writer that has died, or is told of a write that it never made. */
import assert from "node:assert/strict";
import { StorageFailure } from "../../../src/storage/contract.ts";
import { WriteQueue } from "../../../src/storage/database/writes/queue.ts";
import { ManualTime } from "../../broker/rig.ts";
import { systemClock } from "../../../src/platform/time/clock.ts";

/** Returns a queue whose writer has been asked for a write, and has not answered. */
async function writing() {
  const asked = Promise.withResolvers();
  const queue = new WriteQueue({
    clock: systemClock,
    place: "/data/plant.db",
    writer: { ask: (_request, _transfer, answered) => asked.resolve(answered) },
    states: [],
    publishCommit: { kind: "collecting" },
    timers: new ManualTime(),
    committed: () => assert.fail("nothing was committed"),
    failed() {},
    thrown: assert.ifError,
  });
  const write = queue.write("connected", {
    op: "endSession",
    clientId: "c",
    end: [],
    returned: [],
  });
  return { queue, write, answered: await asked.promise };
}

Deno.test("the write that the writer dies in fails with the cause", async () => {
  const { write, answered } = await writing();
  answered(undefined, new Error("out of memory"));
  await assert.rejects(write, /plant\.db: the writer ended: out of memory/);
});

Deno.test("a stop that waits for the writer ends when the writer is given up", async () => {
  const { queue } = await writing();
  const drained = queue.drain(new StorageFailure("failed", "closed"));
  queue.fail(new StorageFailure("failed", "the writer ended"));
  assert.equal(await drained, undefined);
});
