/** The upgrade notes read the same owners of AMQP objects from both databases. */
import assert from "node:assert/strict";
import { loadConfiguration } from "../../../src/config/load.ts";
import { storedAmqpOwners } from "../../../src/server/upgrade_notes/amqp_owners.ts";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { Guarded, SECRET } from "../../support/guarded.ts";
import { freePort } from "../../support/ports.ts";
import { PostgresServer } from "./support/server.ts";

Deno.test("the owners of queues and bindings are read beside a running broker", async () => {
  await using server = await PostgresServer.start();
  for (
    const storage of [{ provider: "sqlite" }, { provider: "postgresql", url: server.url }] as const
  ) {
    const port = freePort();
    const broker = `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`;
    await using site = await Guarded.start({ users: ["ann"] }, { ...storage, broker });
    await site.broker.line(/listening for AMQP/);
    using ann = await AmqpClient.connected(port, { user: "ann", password: SECRET });
    await ann.declare("orders", { durable: true, args: { "x-dead-letter-exchange": "dead" } });
    await ann.call(
      amqp.exchangeDeclare(1, "dead", "fanout", { durable: true }),
      "exchange.declare-ok",
    );
    await ann.call(amqp.queueBind(1, "orders", "amq.direct", "new"), "bind-ok");
    const loading = loadConfiguration(site.broker.configurationPath);
    assert.ok("configuration" in loading);
    assert.deepEqual(await storedAmqpOwners(loading), {
      declared: [
        { owner: "ann", name: "orders", passesOn: true },
        { owner: "ann", name: "dead", passesOn: false },
      ],
      bound: [{ owner: "ann", exchange: "amq.direct", key: "new" }],
    });
  }
});
