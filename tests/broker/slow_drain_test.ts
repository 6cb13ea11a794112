import assert from "node:assert/strict";
import { AckDrain } from "../../src/broker/drain.ts";
import { ManualTime, RecordingLog } from "./rig.ts";

Deno.test("the changes during a slow write of acknowledgements share one further write", async () => {
  const time = new ManualTime();
  const drain = new AckDrain(200, time, new RecordingLog());
  const slow = Promise.withResolvers<void>();
  const session = {
    label: "a session",
    dirty: false,
    writes: 0,
    flush() {
      this.dirty = false;
      this.writes++;
      return slow.promise;
    },
  };
  for (let interval = 0; interval < 5; interval++) {
    session.dirty = true;
    drain.add(session);
    await time.pass(200);
  }
  assert.equal(session.writes, 1);
  slow.resolve();
  for (let interval = 0; interval < 3; interval++) await time.pass(200);
  assert.equal(session.writes, 2);
});
