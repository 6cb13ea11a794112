import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { freePort } from "../../support/ports.ts";
import { InProcessServer } from "../../support/server.ts";
import { PageRequests } from "./page_requests.ts";

Deno.test("a saved table stores an AMQP sender's current value and its next messages", async () => {
  const port = freePort();
  await using site = await InProcessServer.start({
    editsFile: "edits.yaml",
    broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
    channels: "last: {type: latest, filter: t/last/#}",
  });
  using client = await AmqpClient.connected(port);
  await client.call(amqp.confirmSelect(1), "select-ok");
  const send = (key: string, body: string) =>
    client.call(amqp.publish(1, "amq.topic", key, body), "ack");
  for (const key of ["t.plain", "t.last.amqp"]) await send(key, '{"v": 1}');
  await site.publish(["t/last/mqtt", { v: 1 }]);

  const route = { filter: "t/#", table: "t", columns: { v: "REAL" } };
  await new PageRequests(site.operationsPort).change("add-route", { route, retained: true });
  await send("t.plain", "fits no column");
  assert.deepEqual(
    site.sql("SELECT _topic FROM t ORDER BY 1"),
    ["t/last/amqp", "t/last/mqtt", "t/plain"],
  );
  await client.close();
});
