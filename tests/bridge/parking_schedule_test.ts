/** When a bridge tries a refused topic again, on a clock that the test moves. */
import assert from "node:assert/strict";
import { BridgeContext } from "../../src/bridge/context.ts";
import { Parking, type PeerRefusal } from "../../src/bridge/outbound/parking.ts";

const HOUR = 3_600_000;

/** Refuses one record for `hours`, and returns the times of the tries. */
function refused(refusal: PeerRefusal, hours: number, othersAccepted = false, others = 0) {
  let now = 0;
  let timer: { at: number; fire(): void } | undefined;
  const after = (ms: number, fire: () => void) => {
    timer = { at: now + ms, fire };
    return { cancel: () => timer = undefined };
  };
  const deps = new BridgeContext(
    { retryMinMs: 1_000, retryMaxMs: 30_000, parkedRetryBytes: 1_000_000, peers: [{}] } as never,
    {
      clock: { monotonic: () => now, wall: () => 0n },
      timers: { after },
      log: { warn() {}, error() {} },
    } as never,
  );
  deps.connected = true;
  const parking = new Parking(deps);
  const tries: number[] = [];
  const owner = { filter: "#", backoffs: new Set<never>(), retry: { count: 0 } };
  const retry = () => {
    tries.push(now);
    parking.refused(backoff, refusal);
  };
  for (let n = 0; n < others; n++) parking.hold(owner, `${n}`, { retry() {} } as never, refusal);
  const backoff = parking.hold(owner, "a", { count: () => 1, retry } as never, refusal);
  if (othersAccepted) parking.accepted++;
  while (timer!.at < hours * HOUR) {
    now = timer!.at;
    timer!.fire();
  }
  return { tries, parked: backoff.parked, waits: tries.slice(1).map((at, n) => at - tries[n]) };
}

Deno.test("D18.11 the waits of a parked topic grow to an hour", () => {
  const { parked, waits } = refused({ kind: "denied", reason: "", bytes: 300 }, 48);
  assert.ok(parked);
  assert.ok(waits[0] <= 2_000 && waits.at(-1)! >= HOUR / 2 && Math.max(...waits) <= HOUR + 1);
});

Deno.test("D18.11 a large parked record is tried within the bytes of a day", () => {
  for (const [bytes, most] of [[200_000, 5], [3_000_000, 1]]) {
    // The first two tries come before the topic is parked.
    const tries = refused({ kind: "hangup", reason: "", bytes }, 30 * 24).tries.slice(2);
    assert.ok(tries.length >= 30);
    for (let n = most; n < tries.length; n++) {
      assert.ok(tries[n] - tries[n - most] >= 24 * HOUR - 1);
    }
  }
});

Deno.test("D18.11 a full peer is waited for, unless it accepts other topics", () => {
  const refusal: PeerRefusal = { kind: "busy", reason: "", bytes: 300 };
  const full = refused(refusal, 2);
  assert.ok(!full.parked && Math.max(...full.waits) <= 30_001);
  assert.ok(refused(refusal, 2, true).parked);
  const hangup: PeerRefusal = { ...refusal, kind: "hangup" };
  assert.deepEqual([0, 2].map((others) => refused(hangup, 2, false, others).parked), [true, false]);
});
