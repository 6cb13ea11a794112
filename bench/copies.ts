/**
 * How much memory and disk one large message or one backlog adds when many receivers wait for it.
 * The receivers are slow: all of them are receiving at the same time, and none acknowledges.
 *
 *     deno run -A bench/copies.ts
 */
import { parseArgs } from "node:util";
import * as amqp from "../tests/amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../tests/amqp/support/client.ts";
import {
  tcpConnection,
  tlsConnection,
  WebSocketCarriage,
} from "../tests/mqtt/listeners/clients.ts";
import { BrokerProcess, configurationText } from "../tests/support/broker_process.ts";
import { published } from "../tests/support/clients.ts";
import { freePort } from "../tests/support/ports.ts";
import { servers, tls } from "../tests/support/tls_listeners.ts";
import { type Carriage, WireClient } from "../tests/support/wire.ts";
import { residentBytes, table, whole } from "./support/measure.ts";

const HELP = `bench/copies.ts [options]
  --executable FILE  another broker, such as a release
  --url URL          a PostgreSQL server in place of SQLite
  --only TEXT        only the loads whose name contains the text
  --smoke            one load with few receivers, to see that everything runs`;

const { values } = parseArgs({
  options: {
    executable: { type: "string" },
    only: { type: "string", default: "" },
    url: { type: "string" },
    smoke: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
if (values.help) {
  console.log(HELP);
  Deno.exit(0);
}

const MB = 1_000_000;
const FIRMWARE_BYTES = 4 * MB;
const FIRST_BYTES = 1_000;
const PERSISTENT_SESSION = { cleanStart: false, properties: { sessionExpiry: 3_600 } };

interface Place {
  readonly port: number;
  readonly amqpPort: number;
  readonly tlsPort: number;
  readonly wsPort: number;
  /** Keeps the clients connected until the measurement has ended. */
  readonly open: DisposableStack;
}

interface Load {
  readonly name: string;
  readonly receivers: number;
  /** The most that the load may add to the resident memory, in MB. */
  readonly promised?: number;
  prepare(place: Place, receivers: number): Promise<void>;
  run(place: Place, receivers: number): Promise<unknown>;
}

function each(count: number, work: (n: number) => Promise<unknown>): Promise<unknown> {
  return Promise.all(Array.from({ length: count }, (_, n) => work(n)));
}

type Dial = (place: Place) => Promise<Carriage>;

const OVER_TCP: Dial = ({ port }) => tcpConnection(port);
const OVER_TLS: Dial = ({ tlsPort }) => tlsConnection(tlsPort, { trust: servers });
const OVER_WS: Dial = async ({ wsPort }) => WebSocketCarriage.open(await tcpConnection(wsPort));

function firmware(kind: string, topic: string, options = {}, dial = OVER_TCP): Load {
  return {
    name: `4 MB of firmware, ${kind}`,
    receivers: 100,
    promised: 50,
    async prepare({ port }) {
      using publisher = await WireClient.connected(port);
      await published(publisher, topic, "x".repeat(FIRMWARE_BYTES), { retain: true });
    },
    async run(place, receivers) {
      const [sockets, devices]: [Carriage[], WireClient[]] = [[], []];
      for (let n = 0; n < receivers; n++) {
        const socket = sockets[n] = await dial(place);
        const device = devices[n] = place.open.use(WireClient.over(socket));
        await device.connect({ clientId: `d${n}`, ...options });
        await device.expectConnack();
      }
      await each(receivers, async (n) => {
        await devices[n].subscribe({ subscriptions: [{ filter: topic, qos: 1 }] });
        await discard(sockets[n], FIRST_BYTES);
      });
      // Every device is now in the middle of its download.
      await each(receivers, (n) => discard(sockets[n], FIRMWARE_BYTES - FIRST_BYTES));
    },
  };
}

const scratch = new Uint8Array(64 * 1024);

async function discard(socket: Carriage, bytes: number): Promise<void> {
  while (bytes > 0) {
    const read = await socket.read(scratch.subarray(0, Math.min(bytes, scratch.length)));
    if (read === null) throw new Error("the broker closed a connection");
    bytes -= read;
  }
}

function backlog(kind: string, filterOf: (n: number) => string[]): Load {
  return {
    name: `8 MB of a channel, ${kind}`,
    receivers: 1_000,
    async prepare({ port }) {
      using writer = await WireClient.connected(port);
      for (let n = 0; n < 2_000; n++) await published(writer, `events/${n}`, "x".repeat(4_000));
    },
    async run({ port, open }, receivers) {
      for (let n = 0; n < receivers; n++) {
        const options = { clientId: `r${n}`, properties: { receiveMaximum: 1 } };
        const reader = open.use(await WireClient.connected(port, options));
        await reader.subscribe({
          subscriptions: filterOf(n).map((filter) => ({ filter, qos: 1 })),
        });
        await reader.expect("suback");
        await reader.expect("publish", 120_000);
      }
    },
  };
}

const FANOUT: Load = {
  name: "1 MiB to durable AMQP queues, each with a consumer",
  receivers: 1_000,
  async prepare({ amqpPort }, receivers) {
    using client = await AmqpClient.connected(amqpPort);
    for (let n = 0; n < receivers; n++) {
      await client.declare(`q${n}`, { durable: true });
      await client.call(amqp.queueBind(1, `q${n}`, "amq.fanout"), "bind-ok");
    }
  },
  async run({ amqpPort, open }, receivers) {
    const client = open.use(await AmqpClient.connected(amqpPort));
    await client.call(amqp.confirmSelect(1), "select-ok");
    const options = { properties: amqp.PERSISTENT, split: 4_000 };
    await client.call(amqp.publish(1, "amq.fanout", "", new Uint8Array(1 << 20), options), "ack");
    for (let n = 0; n < receivers; n++) {
      const consumer = open.use(await AmqpClient.connected(amqpPort, { frameMax: 4_096 }));
      await consumer.call(amqp.consume(1, `q${n}`), "consume-ok");
    }
  },
};

const LOADS = [
  firmware("retained, persistent sessions", "firmware", PERSISTENT_SESSION),
  firmware("retained, clean sessions", "firmware"),
  firmware("retained, over TLS", "firmware", {}, OVER_TLS),
  firmware("retained, over WebSocket", "firmware", {}, OVER_WS),
  firmware("latest channel", "state/firmware", PERSISTENT_SESSION),
  firmware("append channel", "events/firmware", PERSISTENT_SESSION),
  backlog("the same filter", () => ["events/#"]),
  backlog("other filters each", (n) => ["events/#", `commands/${n}`]),
  backlog("consumer groups", (n) => [`$share/g${n}/events/#`]),
  FANOUT,
];

function storedBytes(directory: string): number {
  return [...Deno.readDirSync(directory)]
    .reduce((sum, { name }) => sum + Deno.statSync(`${directory}/${name}`).size, 0);
}

async function measure(load: Load, index: number): Promise<string[]> {
  const [amqpPort, tlsPort, wsPort] = [freePort(), freePort(), freePort()];
  const { executable, url } = values;
  await using broker = await BrokerProcess.start(
    (place) =>
      configurationText(place, {
        logLevel: "warn",
        ...url && { url, providerKeys: `schema: copies_${Deno.pid}_${index}` },
        limits: "max_connect_rate: none\nmax_message_size: 8MiB\nwrite_timeout: 2m",
        listen: `tcp:
  - {name: plain, address: "127.0.0.1:${place.port}"}
  - {name: secure, address: "127.0.0.1:${tlsPort}", ${tls(place, "ecdsa")}}
ws: {address: "127.0.0.1:${wsPort}"}`,
        channels: "events: {type: append}\nstate: {type: latest}",
        broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${amqpPort}"}}}`,
      }),
    undefined,
    executable === undefined ? undefined : () => [executable],
  );
  using open = new DisposableStack();
  const place = { port: broker.port, amqpPort, tlsPort, wsPort, open };
  const receivers = values.smoke ? 3 : load.receivers;
  await load.prepare(place, receivers);
  const [before, stored] = [residentBytes(broker.pid), storedBytes(broker.directory)];
  let peak = before;
  const sample = () => peak = Math.max(peak, residentBytes(broker.pid));
  const timer = setInterval(sample, 20);
  await load.run(place, receivers).finally(() => clearInterval(timer));
  sample();
  return [
    load.name,
    whole(receivers),
    whole((peak - before) / MB),
    load.promised === undefined ? "" : `under ${load.promised}`,
    whole(peak / MB),
    url === undefined ? whole((storedBytes(broker.directory) - stored) / MB) : "",
  ];
}

const rows: string[][] = [];
for (
  const load of values.smoke
    ? LOADS.slice(0, 1)
    : LOADS.filter(({ name }) => name.includes(values.only))
) {
  console.error(`${load.name} ...`);
  rows.push(await measure(load, rows.length));
}
console.log(table(["load", "receivers", "MB added", "promised", "MB at most", "MB stored"], rows));
