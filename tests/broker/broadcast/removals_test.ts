import assert from "node:assert/strict";
import { BroadcastLog } from "../../../src/broker/broadcast/log.ts";
import { AckDrain } from "../../../src/broker/drain.ts";
import { message } from "../../storage/sqlite/support/provider.ts";
import { ManualTime, RecordingLog } from "../rig.ts";

function broadcastLog() {
  const [time, deletions] = [new ManualTime(), [] as number[][]];
  const drain = new AckDrain(200, time, new RecordingLog());
  const store = {
    next: () => 1,
    onEviction() {},
    removeMany: (offsets: number[]) => Promise.resolve(deletions.push(offsets)),
  };
  const log = new BroadcastLog(store as never, {} as never, { clock: time, drain } as never);
  return { time, deletions, log };
}

Deno.test("delivered messages are deleted rarely while the log grows, and soon after it stops growing", async () => {
  const { time, deletions, log } = broadcastLog();
  for (let offset = 1; offset <= 50; offset++) {
    log.recorded(offset, message("hall", "20.5"), []);
    await time.pass(100);
  }
  assert.equal(deletions.length, 2);
  await time.pass(400);
  assert.deepEqual(deletions.flat(), Array.from({ length: 50 }, (_, i) => i + 1));
});

Deno.test("large delivered messages are deleted at each flush, because they take the room of waiting messages", async () => {
  const { time, deletions, log } = broadcastLog();
  for (let offset = 1; offset <= 10; offset++) {
    log.recorded(offset, message("camera", "x".repeat(100_000)), []);
    await time.pass(200);
    assert.equal(deletions.flat().length, offset);
  }
});
