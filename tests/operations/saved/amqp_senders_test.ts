import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { freePort } from "../../support/ports.ts";
import { InProcessServer } from "../../support/server.ts";
import { PageRequests } from "./page_requests.ts";

for (
  const [options, isStored] of [
    [{ defaults: 2027 }, true],
    [{ defaults: 2027, ingest: "include_amqp: false" }, false],
    [{}, false],
  ]
) {
  Deno.test(`a saved table stores an AMQP sender, or its topic says why not: ${JSON.stringify(options)}`, async () => {
    const port = freePort();
    await using site = await InProcessServer.start({
      ...options,
      editsFile: "edits.yaml",
      broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
      channels: "last: {type: latest, filter: t/last/#}",
    });
    const page = new PageRequests(site.operationsPort);
    using client = await AmqpClient.connected(port);
    await client.call(amqp.confirmSelect(1), "select-ok");
    const send = async (key: string, body: string) => {
      await client.send(amqp.publish(1, "amq.topic", key, body));
      await client.expect("ack");
    };
    const omitted = () =>
      Promise.all(
        ["t/plain", "t/last/amqp", "t/last/mqtt"].map(async (topic) =>
          (await page.get("messages/last", { topic })).omits_amqp === true
        ),
      );
    for (const key of ["t.plain", "t.last.amqp"]) await send(key, '{"v": 1}');
    await site.publish(["t/last/mqtt", { v: 1 }]);
    assert.deepEqual(await omitted(), [!isStored, !isStored, false]);

    const route = { filter: "t/#", table: "t", columns: { v: "REAL" } };
    await page.change("add-route", { route, retained: true });
    await send("t.plain", "fits no column");
    assert.deepEqual(await omitted(), [!isStored, !isStored, false]);
    assert.deepEqual(
      site.sql("SELECT _topic FROM t ORDER BY 1"),
      isStored ? ["t/last/amqp", "t/last/mqtt", "t/plain"] : ["t/last/mqtt"],
    );
    await client.close();
  });
}
