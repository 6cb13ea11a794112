/** When a webhook tries a held record again, on a clock that the test moves. */
import assert from "node:assert/strict";
import { BridgeContext } from "../../src/bridge/context.ts";
import { WebhookBatches } from "../../src/bridge/webhook/batches.ts";
import { memory } from "../../src/platform/memory/account.ts";

const MINUTE = 60_000;

/** Returns the batches of a webhook that has one record of 2 MB to send. */
function withLargeRecord() {
  let timer: { at: number; fire(): void } | undefined;
  const clock = { now: 0, monotonic: () => clock.now, wall: () => 0n };
  const after = (ms: number, fire: () => void) => {
    timer = { at: clock.now + ms, fire };
    return { cancel: () => timer = undefined };
  };
  const deps = new BridgeContext(
    { retryMinMs: 1_000, retryMaxMs: 30_000, parkedRetryBytes: 1_000_000, peers: [{}] } as never,
    { clock, timers: { after }, log: { warn() {}, error() {} } } as never,
  );
  const batches = new WebhookBatches(deps, { format: "raw", batchBytes: 1_000 } as never, () => {});
  const payload = new Uint8Array(2_000_000);
  const message = {
    topic: "a",
    payload,
    messageId: "1",
    timestamp: 0n,
    headers: [],
    properties: {},
  };
  batches.lane("#", true).add({ message, perishable: false, done() {} } as never);
  const untilTimer = () => {
    const { at, fire } = timer!;
    clock.now = at;
    fire();
  };
  return { deps, batches, clock, untilTimer };
}

Deno.test("a short lack of memory delays a large record only briefly", () => {
  const { deps, batches, clock, untilTimer } = withLargeRecord();
  const { hasRoom } = memory;
  using _ = { [Symbol.dispose]: () => void (memory.hasRoom = hasRoom) };
  memory.hasRoom = () => clock.now > MINUTE;
  deps.connected = true;
  while (batches.next() === undefined) {
    // Other topics go on, so this one is parked.
    batches.parking.accepted++;
    untilTimer();
  }
  assert.equal(deps.parkings, 1);
  assert.ok(clock.now > MINUTE && clock.now < 3 * MINUTE, `sent after ${clock.now} ms`);
});

Deno.test("a webhook that is down tries even a large held record after each pause", () => {
  const { deps, batches, clock, untilTimer } = withLargeRecord();
  deps.probing = true;
  for (let tries = 0; tries < 20; tries++) {
    while (batches.next() === undefined) {
      batches.probe();
      untilTimer();
    }
    batches.refused({ kind: "crashed", reason: "502", pauseMs: 0 });
  }
  assert.equal(deps.parkings, 0);
  assert.ok(clock.now < 1_000, `the tries have waited ${clock.now} ms beyond the pauses`);
});
