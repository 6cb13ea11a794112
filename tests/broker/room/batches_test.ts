import assert from "node:assert/strict";
import { Batches } from "../../../src/broker/room/batches.ts";

/** A connection whose window is always full of messages of 1,000 bytes. */
function connection(keepAlive = 60, usual = 500) {
  const batches = new Batches(1_000 * keepAlive);
  let now = 0;
  return {
    batches,
    get size() {
      let size = usual;
      while (batches.allows(size + 1, 1_000 * (size + 1))) size++;
      return size;
    },
    acknowledges(count: number, silenceMs: number, apartMs = 0) {
      const { size } = this;
      for (let n = 0; n < count; n++) {
        batches.full(now);
        now += n === 0 ? silenceMs : apartMs;
        batches.acknowledged({ size, bytes: 1_000 * size }, now);
      }
      return this;
    },
  };
}

Deno.test("only a silence and then a whole window at once make a window grow", () => {
  assert.equal(connection().acknowledges(500, 10_000, 0.2).size, 1_000);
  assert.equal(connection(Infinity).acknowledges(500, 600_000).size, 1_000);
  assert.equal(connection().acknowledges(5_000, 5).size, 500, "a quick client");
  assert.equal(connection().acknowledges(5_000, 10_000, 20).size, 500, "a slow device");
  assert.equal(connection().acknowledges(499, 10_000).size, 500, "a part of the window");
  assert.equal(connection(60, 2).acknowledges(2, 10_000).size, 2, "two large messages");
  assert.equal(connection(15).acknowledges(500, 1_000).size, 500, "a short Keep Alive");
});

Deno.test("a device whose link bunches every window gets no more than it reads within Keep Alive", () => {
  for (const keepAlive of [15, 30, 60, 120]) {
    for (const perSecond of [5, 10, 20, 30, 50]) {
      const device = connection(keepAlive);
      for (let round = 0; round < 4; round++) {
        const { size } = device.acknowledges(device.size, 1_000 * device.size / perSecond);
        assert.ok(size === 500 || size / perSecond < keepAlive, `${keepAlive} s, ${perSecond}/s`);
      }
    }
  }
});

Deno.test("a grown window outlasts partial batches, and shrinks when its client slows down", () => {
  const reader = connection().acknowledges(500, 10_000);
  for (let n = 0; n < 5; n++) reader.acknowledges(30, 1_000).acknowledges(300, 1_000);
  assert.equal(reader.size, 1_000);
  assert.equal(reader.acknowledges(130, 1_000, 20).size, 500);
});

Deno.test("the short pauses of a quick client do not add up to a silence", () => {
  const reader = connection();
  for (let round = 0; round < 10; round++) reader.acknowledges(500, 100);
  assert.equal(reader.size, 500);
});

Deno.test("a window that grew for small messages takes no more large ones", () => {
  assert.ok(!connection().acknowledges(500, 1_000).batches.allows(30, 3_000_000));
});
