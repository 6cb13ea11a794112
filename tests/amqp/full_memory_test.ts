/** What an AMQP publisher with confirms meets just above the memory limit. */
import assert from "node:assert/strict";
import { memory } from "../../src/platform/memory/account.ts";
import { answerOf, message, MIB } from "../wire/memory/loads.ts";
import * as amqp from "./support/amqp_bytes.ts";
import { AmqpHouse } from "./support/house.ts";

Deno.test("just above the memory limit, a queue takes a small message and refuses a large one", async () => {
  await using house = await AmqpHouse.open();
  using client = await house.client();
  await client.declare("q");
  await client.call(amqp.confirmSelect(1), "select-ok");
  let resident = 1020 * MIB;
  await memory.enforce({
    limit: 1000 * MIB,
    clock: house.time,
    timers: house.time,
    process: {
      read: () => ({ resident, heap: 0, heapLimit: 1000 * MIB }),
      collect() {},
      trim: () => Promise.resolve(),
    },
    changed() {},
    trimFailed: assert.ifError,
  });
  const answerTo = async (bytes: number) => {
    await client.send(message("q", bytes));
    return (await answerOf(client)).name;
  };
  assert.equal(await answerTo(100), "ack");
  // With its entry in the queue, this message is above 4 KiB. Its frames still fit one small read.
  assert.equal(await answerTo(4_000), "nack");
  resident = 0;
  memory.status();
  assert.equal(await answerTo(4_000), "ack");
});
