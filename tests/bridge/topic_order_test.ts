import assert from "node:assert/strict";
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
