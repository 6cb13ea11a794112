import assert from "node:assert/strict";
import * as fc from "fast-check";
import { ExpiringFifo } from "../../src/platform/collections/expiring_fifo.ts";
import { Fifo } from "../../src/platform/collections/fifo.ts";

Deno.test("a Fifo agrees with an array while it is filled, emptied, compacted and refilled", async () => {
  const step = fc.tuple(
    fc.constantFrom("push", "shift", "unshift"),
    fc.constantFrom(1, 3, 16, 17, 700, 1_500),
  );
  const agrees = fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
    const [fifo, model] = [new Fifo<number>(), [] as number[]];
    let next = 0;
    for (const [kind, count] of steps) {
      const items = Array.from({ length: count }, () => next++);
      if (kind === "unshift") {
        fifo.unshift(items);
        model.unshift(...items);
      } else if (kind === "push") {
        for (const item of items) fifo.push(item);
        model.push(...items);
      } else items.forEach(() => assert.equal(fifo.shift(), model.shift()));
      assert.deepEqual([...fifo.values()], model);
      assert.deepEqual(
        [fifo.length, fifo.peek(), fifo.last(), fifo.at(model.length)],
        [model.length, model[0], model.at(-1), undefined],
      );
    }
  });
  await fc.assert(agrees, { seed: 42, numRuns: 100 });
});

Deno.test("an ExpiringFifo gives up exactly its expired items, and keeps the order of the others", () => {
  const step = fc.tuple(
    fc.constantFrom("push", "push", "push", "shift", "unshift", "wait"),
    fc.constantFrom(1, 2, 5, Infinity),
  );
  const agrees = fc.property(fc.array(step, { maxLength: 200, size: "max" }), (steps) => {
    const fifo = new ExpiringFifo<{ id: number; at: number }>();
    let model = [];
    let now = 0;
    for (const [id, [what, life]] of steps.entries()) {
      const item = { id, at: now + life };
      if (what === "push") {
        fifo.push(item, item.at);
        model.push(item);
      } else if (what === "unshift") {
        fifo.unshift([item], ({ at }) => at);
        model.unshift(item);
      } else if (what === "shift") assert.equal(fifo.shift(), model.shift());
      else {
        now++;
        while (fifo.takeExpired(now) !== undefined);
        model = model.filter(({ at }) => at > now);
      }
      assert.deepEqual(
        [[...fifo.values()], fifo.length, fifo.peek()],
        [model, model.length, model[0]],
      );
    }
  });
  fc.assert(agrees, { seed: 1, numRuns: 50 });
});
