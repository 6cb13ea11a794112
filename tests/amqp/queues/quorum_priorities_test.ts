/** The priorities of messages and of single active consumers in quorum queues. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { QueueEntry } from "../../../src/amqp/queues/entry.ts";
import { ReadyEntries } from "../../../src/amqp/queues/ready_entries.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { text } from "../support/client.ts";
import { AmqpHouse } from "../support/house.ts";
import { persistent, withQueues } from "../support/shortcuts.ts";

const QUORUM = { "x-queue-type": "quorum" };

Deno.test("A82 two urgent messages come before the oldest one, also after a crash", async () => {
  await using house = await AmqpHouse.open();
  using client = await withQueues(house, { q: QUORUM });
  for (const [i, priority] of [0, undefined, 4, 5, 9, 200, 5, 5].entries()) {
    await client.call(persistent("q", `${i}`, { priority }), "ack");
  }
  await using later = await house.killed();
  using second = await later.client();
  for (const each of [client, second]) assert.equal((await each.drain("q")).join(""), "34056172");
});

Deno.test("A82 a quorum queue lists its messages in the order in which it delivers them", async () => {
  const steps = fc.array(fc.constantFrom("normal", "urgent", "take", "requeue"), { size: "large" });
  await fc.assert(
    fc.property(steps, (steps) => {
      const ready = new ReadyEntries(true);
      const taken: QueueEntry[] = [];
      steps.forEach((step, seq) => {
        if (step === "requeue") return ready.merge(taken.splice(0));
        if (step === "take") return void (ready.count > 0 && taken.push(ready.shift()!));
        const entry = new QueueEntry(undefined!, seq, 0, true, step === "urgent" ? 1 : 0);
        entry.state = "ready";
        ready.push(entry);
      });
      const listed = [...ready];
      assert.deepEqual(listed, Array.from({ length: ready.count }, () => ready.shift()));
    }),
    { seed: 82, numRuns: 50 },
  );
});

Deno.test("A83 a consumer of higher priority takes over a quorum queue, but no classic queue", async () => {
  await using house = await AmqpHouse.open();
  const single = { "x-single-active-consumer": true };
  using publisher = await withQueues(house, { quorum: { ...single, ...QUORUM }, classic: single });
  for (const queue of ["quorum", "classic"]) {
    using low = await house.client();
    using high = await house.client();
    await low.call(amqp.consume(1, queue), "consume-ok");
    await publisher.call(persistent(queue, "a"), "ack");
    const { delivery } = await low.expect("deliver");
    await high.call(amqp.consume(1, queue, { args: { "x-priority": 10 } }), "consume-ok");
    await publisher.call(persistent(queue, "b"), "ack");
    await high.call(amqp.qos(1, 0), "qos-ok");
    await low.send(amqp.ack(1, delivery));
    const [active, standby] = queue === "quorum" ? [high, low] : [low, high];
    assert.equal(text(await active.expect("deliver")), "b");
    await active.close();
    assert.equal(text(await standby.expect("deliver")), "b");
  }
});
