/** Hundreds of subscribers that take nothing must not fill a small broker's memory. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { left, published, subscribed, taken, takenAll } from "../../support/clients.ts";
import { publishNumbered } from "../../support/numbered.ts";
import { WireClient } from "../../support/wire.ts";
import { tcpConnection } from "../../mqtt/listeners/clients.ts";
import { peakMib } from "./loads.ts";
import { PERSISTENT_SESSION } from "./many_receivers.ts";

const LIMIT_MIB = 256;
const WRITTEN = "session_queue_bytes: 16MiB";

/** Subscribes, and then reads everything and acknowledges nothing. */
async function silent(port: number, options: object): Promise<WireClient> {
  const socket = await tcpConnection(port);
  const client = WireClient.over(socket);
  await client.connect({ keepAlive: 0, ...options });
  await client.expectConnack();
  await subscribed(client, "busy");
  const buffer = new Uint8Array(16_384);
  const read = async () => {
    while (await socket.read(buffer) !== null);
  };
  read().catch((error) => assert.ok(client.closed, error));
  return client;
}

for (
  const [name, limit, session, thousands] of [
    ["durable subscribers with borrowed room", "", PERSISTENT_SESSION, 35],
    ["clean subscribers with borrowed room", "", {}, 12],
    ["durable subscribers with queues of 16MiB", WRITTEN, PERSISTENT_SESSION, 90],
    ["clean subscribers with queues of 16MiB", WRITTEN, {}, 12],
  ]
) {
  Deno.test(`200 absent and 200 silent ${name} keep nobody from being served`, async () => {
    const limits = `memory: ${LIMIT_MIB}MiB\n${limit}`;
    await using broker = await BrokerProcess.start((place) =>
      configurationText(place, { limits, logLevel: "warn" })
    );
    using open = new DisposableStack();
    const connect = (clientId: string) =>
      WireClient.connected(broker.port, { clientId, keepAlive: 0, ...PERSISTENT_SESSION });
    const subscriber = async (clientId: string, filter: string) => {
      const client = await connect(clientId);
      await subscribed(client, filter);
      return client;
    };
    using writer = await connect("writer");
    using reader = await subscriber("reader", "busy");
    await left(await subscriber("valve", "commands"));
    await published(writer, "commands", "close");
    for (let n = 0; n < 200; n++) {
      await left(await subscriber(`absent${n}`, "busy"));
      open.use(await silent(broker.port, { clientId: `silent${n}`, ...session }));
    }
    for (let round = 0; round < thousands; round++) {
      await Promise.all([publishNumbered(writer, "busy", 1_000), takenAll(reader, 1_000)]);
      using newcomer = await subscriber(`new${round}`, `news/${round}`);
      await published(writer, `news/${round}`, "hello");
      await taken(newcomer, `news/${round}`, "hello");
    }
    using valve = await connect("valve");
    await taken(valve, "commands", "close");
    const peak = peakMib(broker.pid);
    console.log(`The peak was ${Math.round(peak)} MiB.`);
    assert.ok(peak < LIMIT_MIB, `the peak was ${peak} MiB`);
  });
}
