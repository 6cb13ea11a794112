import assert from "node:assert/strict";
import { clockHasFallen } from "../../src/alerts/order.ts";

Deno.test("K1 a fallen clock is told from late readings and from a replay", () => {
  // Each row has the seconds of the fall, between two times and between two arrivals.
  const cases = [
    ["autumn's hour", undefined, 3_600, 300, 300, 1],
    ["a fast sensor", undefined, 3_600, 0.1, 0.1, 1],
    ["a clock that begins anew at each reading", undefined, 8e8, 0, 600, 1],
    ["a clock that stands just behind", undefined, 2, 0, 20, 3],
    ["a late reading that is sent again", undefined, 600, 0, 1.5, -1],
    ["late readings that go backwards", undefined, 600, -300, 2, -1],
    ["an upload of a fast sensor", undefined, 3_600, 10, 0.01, -1],
    ["an old retained value at each reconnect", "doubtful", 900, 0, 600, -1],
    ["a replay over a link that keeps breaking", "doubtful", 86_400, 60, 300, -1],
    ["a reset within mosquitto's backlog", "doubtful", 8e8, 300, 0, 1],
    ["an upload of old readings", undefined, 86_400, 600, 0.01, -1],
    ["a fall behind a bridge", "doubtful", 3_600, 300, 298, 1],
    ["a fall within a backlog", "new", 3_600, 300, 0, 1],
    ["a replay over a slow link", "doubtful", 86_400, 60, 5, -1],
    ["a replay of a fast sensor", "doubtful", 86_400, 0.5, 0.15, -1],
    ["replays that begin further back", "doubtful", 86_400, -600, 30, -1],
  ] as const;
  for (const [name, novelty, fall, step, pause, firstTaken] of cases) {
    const device = { time: 1.8e12 };
    const taken = Array.from({ length: 10 }, (_, n) => {
      const time = device.time + (n * step - fall) * 1_000;
      const origin = novelty === "new" ? time : undefined;
      return clockHasFallen(
        device,
        { time, at: n * pause * 1_000, origin },
        novelty === "doubtful",
      );
    });
    assert.equal(taken.indexOf(true), firstTaken, name);
  }
});
