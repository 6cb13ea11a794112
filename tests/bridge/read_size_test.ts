import assert from "node:assert/strict";
import { Counters } from "../../src/broker/diagnostics/counters.ts";
import { ReadSize } from "../../src/bridge/outbound/read_size.ts";

Deno.test("a backlog is read in small steps beside local publishers, unless they would outrun those", () => {
  let now = 0;
  const counters = new Counters();
  const size = new ReadSize({ clock: { monotonic: () => now, wall: () => 0n }, counters });
  const after = (ms: number, publishes: number) => {
    now += ms;
    counters.publishesReceived += publishes;
    return size.next();
  };
  assert.equal(after(1, 0), undefined);
  assert.equal(after(1, 1), 64);
  assert.equal(after(400, 0), 64);
  assert.equal(after(400, 0), undefined);
  assert.equal(after(1, 100), undefined);
});
