import assert from "node:assert/strict";
import * as fc from "fast-check";
import { RECENT_NUMBERS, RecentNumbers } from "../../src/broker/peers/recent_numbers.ts";
import { OUT_OF_TURN, TopicOrder } from "../../src/broker/peers/topic_order.ts";
import { Reason } from "../../src/broker/refusals/reason.ts";

const FULL = { code: Reason.QuotaExceeded, reason: "the channel is full" };

Deno.test("a bridged record is not stored before a refused one of its topic", async () => {
  const order = new TopicOrder();
  const stored: number[] = [];
  const send = (own: number, after: number, refusal?: typeof FULL) =>
    new Promise((answer) =>
      order.take({ own, after }, undefined, answer, (committed) => {
        if (refusal === undefined) stored.push(own);
        queueMicrotask(() => committed(refusal));
      })
    );
  assert.deepEqual(await Promise.all([send(1, 0, FULL), send(2, 1)]), [FULL, OUT_OF_TURN]);
  assert.equal(await send(3, 2), OUT_OF_TURN);
  await Promise.all([send(4, 0), send(5, 4)]);
  await send(6, 5);
  assert.deepEqual(stored, [4, 5, 6]);
});

Deno.test("a record follows one whose commit thousands of other records have overtaken", async () => {
  const order = new TopicOrder();
  const slow = Promise.withResolvers<undefined>();
  const send = (own: number, after: number, commit = Promise.resolve(undefined)) =>
    new Promise((answer) =>
      order.take({ own, after }, undefined, answer, (committed) => commit.then(committed))
    );
  const answers = Promise.all([send(1, 0, slow.promise), send(2, 1)]);
  await send(3 * RECENT_NUMBERS, 0);
  slow.resolve(undefined);
  assert.deepEqual(await answers, [undefined, undefined]);
});

Deno.test("the stored sequence numbers are exactly the recent ones that were added", () => {
  const number = fc.tuple(fc.nat(6), fc.nat(9)).map(([half, n]) => half * RECENT_NUMBERS / 2 + n);
  fc.assert(
    fc.property(fc.constantFrom(0, 10 ** 14), fc.array(number), (base, added) => {
      const set = new RecentNumbers();
      for (const n of added) set.add(base + n);
      const forgotten = Math.max(...added) - RECENT_NUMBERS;
      for (let n = 0; n < 4 * RECENT_NUMBERS; n++) {
        assert.equal(set.has(base + n), n > forgotten && added.includes(n));
      }
    }),
    { seed: 1 },
  );
});
