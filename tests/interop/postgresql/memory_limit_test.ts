/** PostgreSQL gets bodies as hexadecimal text, so a large message needs more memory than on SQLite. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { freePort } from "../../support/ports.ts";
import { WireClient } from "../../support/wire.ts";
import { answerOf, message, MIB, peakMib } from "../../wire/memory/loads.ts";
import { serverOfFile } from "./support/server.ts";

const LIMIT_MIB = 320;
const server = await serverOfFile();

Deno.test("L7 large messages to PostgreSQL stay within the limit, or are refused", async () => {
  const port = freePort();
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      url: server.url,
      limits: `memory: ${LIMIT_MIB}MiB\nmax_message_size: 64MiB`,
      channels: "files: {type: append}",
      broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
    })
  );
  const answers = [];
  for (const mebibytes of [12, 40]) {
    using client = await AmqpClient.connected(port);
    await client.declare("files", { durable: true });
    await client.call(amqp.confirmSelect(1), "select-ok");
    const sent = client.send(message("files", mebibytes * MIB, amqp.PERSISTENT));
    const [, { name, code }] = await Promise.all([sent, answerOf(client)]);
    answers.push(code ?? name);
  }
  using device = await WireClient.connected(broker.port);
  await device.publish({ topic: "files/a", payload: new Uint8Array(30 * MIB), qos: 1 });
  const { reasonCode } = await device.next() as { reasonCode: number };
  answers.push(reasonCode);
  assert.ok(peakMib(broker.pid) <= 1.1 * LIMIT_MIB, `the peak was ${peakMib(broker.pid)} MiB`);
  assert.deepEqual(answers, ["ack", 506, 0x97]);
});
