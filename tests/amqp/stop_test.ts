/** A stop that begins while AMQP connections are opening, or wait for storage. */
import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import * as amqp from "./support/amqp_bytes.ts";
import { AmqpClient } from "./support/client.ts";
import { AmqpHouse } from "./support/house.ts";
import { persistent } from "./support/shortcuts.ts";

function errorsOf({ house }: AmqpHouse) {
  return house.log.lines.filter(({ level }) => level === "error");
}

Deno.test("M48 a stop cuts an AMQP client whose login is being checked", async () => {
  const login = Promise.withResolvers<{ admitted: true; user: string }>();
  let isAsked = false;
  await using house = await AmqpHouse.open({
    access: { login: () => (isAsked = true, login.promise) },
  });
  using client = await AmqpClient.open(house.port);
  const handshake = assert.rejects(client.handshake());
  await until("the login", () => isAsked);
  const restart = house.restart();
  await handshake;
  login.resolve({ admitted: true, user: "guest" });
  await restart;
  assert.deepEqual(errorsOf(house), []);
});

for (const isGone of [false, true]) {
  Deno.test(`M48 a stop finishes the requests of an AMQP client that ${isGone ? "has gone" : "it had to cut"}`, async () => {
    await using house = await AmqpHouse.open();
    using client = await house.client();
    const { store } = house.amqp.host;
    const change = store.change.bind(store);
    const disk = Promise.withResolvers<void>();
    let waits = false;
    store.change = (what) => (waits = true, disk.promise.then(() => change(what)));
    // Each publish waits for the request before it, and so needs a commit of its own.
    const bodies = ["1", "2", "3", "4", "5", "6", "7", "8"];
    await client.send(
      amqp.queueDeclare(1, "orders", { durable: true, noWait: true }),
      ...bodies.flatMap((body) => [persistent("orders", body), amqp.qos(1, 0)]),
    );
    await until("the declaration to wait", () => waits);
    if (isGone) {
      client.cut();
      await until("the connection to end", () => house.amqp.host.counters.connections === 0);
    }
    const restart = house.restart();
    if (!isGone) await client.expectEnd();
    disk.resolve();
    await restart;
    assert.deepEqual(errorsOf(house), []);
    using reader = await house.client();
    assert.deepEqual(await reader.drain("orders"), bodies);
  });
}
