/** Closes that meet other frames. */
import assert from "node:assert/strict";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpHouse } from "../support/house.ts";
import { persistent } from "../support/shortcuts.ts";

Deno.test("A15 what comes behind a close is read and discarded until the client hangs up or is silent", async () => {
  await using house = await AmqpHouse.open();
  using client = await house.client();
  await client.declare("q");
  await client.call(amqp.close(), "close-ok");
  for (let i = 0; i < 100; i++) await client.send(persistent("q", "x".repeat(100_000)));
  await client.hangUp();
  assert.equal(house.amqp.host.queues.get("q")!.messageCount, 0);
  using silent = await house.client();
  await silent.call(amqp.close(), "close-ok");
  await house.time.pass(5_000);
  await silent.expectEnd();
});

Deno.test("two closes of a channel that cross are both answered, and the connection lives", async () => {
  await using house = await AmqpHouse.open();
  using client = await house.client();
  await client.declare("q", { durable: true });
  const wrong = amqp.publish(1, "none", "", "");
  for (const frames of [[wrong], [persistent("q", "first"), wrong], [amqp.queuePurge(1, "none")]]) {
    await client.send(...frames, amqp.channelClose(1));
    await client.expectChannelClose(404);
    await client.expect("channel.close-ok");
    await client.openChannel(1);
  }
});

Deno.test("A11 AMQPLAIN is checked as PLAIN is", async () => {
  await using house = await AmqpHouse.open();
  const login = (fields: Record<string, amqp.Plain>, cut?: number) =>
    house.client({ mechanism: "AMQPLAIN", response: amqp.table(fields).slice(4, cut) });
  using _ = await login({ LOGIN: "ann", PASSWORD: "right" });
  await assert.rejects(login({ LOGIN: "ann", PASSWORD: "wrong" }), /"code":403.*'ann'/);
  await assert.rejects(login({ LOGIN: "ann" }), /"code":502/);
  await assert.rejects(login({ LOGIN: "ann", PASSWORD: "right" }, -1), /"code":502/);
});
