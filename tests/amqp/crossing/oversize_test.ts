import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { freePort } from "../../support/ports.ts";
import { rule, to } from "../../bridge/sites.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpClient } from "../support/client.ts";

Deno.test("a message too large for MQTT is refused where a channel, a table or a bridge is owed it", async () => {
  const port = freePort();
  const up = to({ port: freePort() }, [rule("out", "bridged/#", { keep: "1MiB" })]);
  await using _broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}, max_message_size: 1MiB}`,
      limits: "max_message_size: 64KiB",
      channels: "log: {type: append}",
      ingest: 'routes: ["rows/#:t"]',
    }) + `\nbridges: ${JSON.stringify({ up })}\n`
  );
  for (const key of ["nobody.a", "log.a", "rows.a", "bridged.a"]) {
    using client = await AmqpClient.connected(port);
    await client.call(amqp.confirmSelect(1), "select-ok");
    await client.send(amqp.publish(1, "amq.topic", key, "x".repeat(70_000)));
    await (key === "nobody.a" ? client.expect("ack") : client.expectChannelClose(406));
  }
});
