/** Loads in which many receivers wait for the same data. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { tcpConnection } from "../../mqtt/listeners/clients.ts";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
} from "../../support/broker_process.ts";
import { published } from "../../support/clients.ts";
import {
  encodeConnect,
  encodeDisconnect,
  encodePublish,
  encodeSubscribe,
} from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { tls } from "../../support/tls_listeners.ts";
import { type Carriage, WireClient } from "../../support/wire.ts";

const FIRMWARE_BYTES = 4_000_000;
const PATIENCE_MS = 120_000;
const FIRST_BYTES = 1_000;
export const PERSISTENT_SESSION = { cleanStart: false, properties: { sessionExpiry: 3_600 } };

/** The listeners of the broker that a load works on. */
interface Site {
  readonly port: number;
  readonly amqpPort: number;
  /** Keeps the clients connected until the measurement has ended. */
  readonly open: DisposableStack;
}

/** A load has two steps. Only the step `run` is measured. */
export interface Load {
  readonly name: string;
  readonly receivers: number;
  prepare(place: Site, receivers: number): Promise<void>;
  run(place: Site, receivers: number): Promise<unknown>;
}

function each(count: number, work: (n: number) => Promise<unknown>): Promise<unknown> {
  return Promise.all(Array.from({ length: count }, (_, n) => work(n)));
}

/** The number of clients that connect at the same time. */
const CLIENTS_AT_ONCE = 50;

/** Calls `work` for each number below `count`. A limited number of calls run at the same time. */
function inTurns(count: number, work: (n: number) => Promise<unknown>): Promise<unknown> {
  let next = 0;
  return each(CLIENTS_AT_ONCE, async () => {
    while (next < count) await work(next++);
  });
}

export function firmware(kind: string, topic: string, options = {}): Load {
  return {
    name: `4 MB of firmware, ${kind}`,
    receivers: 100,
    async prepare({ port }) {
      using publisher = await WireClient.connected(port);
      await published(publisher, topic, "x".repeat(FIRMWARE_BYTES), { retain: true });
    },
    async run(place, receivers) {
      const [sockets, devices]: [Carriage[], WireClient[]] = [[], []];
      for (let n = 0; n < receivers; n++) {
        const socket = sockets[n] = await tcpConnection(place.port);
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

export function backlog(kind: string, filterOf: (n: number) => string[]): Load {
  return {
    name: `8 MB of a channel, ${kind}`,
    receivers: 1_000,
    async prepare({ port }) {
      using writer = await WireClient.connected(port);
      const payload = new Uint8Array(4_000).fill(120);
      for (let first = 1; first <= 2_000; first += 100) {
        const ids = Array.from({ length: 100 }, (_, n) => first + n);
        await writer.send(Buffer.concat(
          ids.map((packetId) =>
            encodePublish({ topic: `events/${packetId}`, payload, qos: 1, packetId })
          ),
        ));
        for (const packetId of ids) await writer.expectPuback(packetId);
      }
    },
    async run({ port, open }, receivers) {
      await inTurns(receivers, async (n) => {
        const options = { clientId: `r${n}`, properties: { receiveMaximum: 1 } };
        const reader = open.use(await WireClient.connected(port, options));
        await reader.subscribe({
          subscriptions: filterOf(n).map((filter) => ({ filter, qos: 1 })),
        });
        const { reasonCodes } = await reader.expect("suback", PATIENCE_MS);
        assert.ok(reasonCodes.every((code) => code === 1), `${reasonCodes}`);
        await reader.expect("publish", PATIENCE_MS);
      });
    },
  };
}

export const FANOUT: Load = {
  name: "1 MiB to durable AMQP queues, each with a consumer",
  receivers: 1_000,
  async prepare({ amqpPort }, receivers) {
    using client = await AmqpClient.connected(amqpPort);
    const queues = Array.from({ length: receivers }, (_, n) => `q${n}`);
    await client.send(Buffer.concat(queues.flatMap((
      name,
    ) => [amqp.queueDeclare(1, name, { durable: true }), amqp.queueBind(1, name, "amq.fanout")])));
    for (let n = 0; n < 2 * receivers; n++) {
      assert.match((await client.next(PATIENCE_MS)).name, /-ok$/);
    }
  },
  async run({ amqpPort, open }, receivers) {
    const client = open.use(await AmqpClient.connected(amqpPort));
    await client.call(amqp.confirmSelect(1), "select-ok");
    const options = { properties: amqp.PERSISTENT, split: 4_000 };
    await client.call(amqp.publish(1, "amq.fanout", "", new Uint8Array(1 << 20), options), "ack");
    await inTurns(receivers, async (n) => {
      const consumer = open.use(await AmqpClient.connected(amqpPort, { frameMax: 4_096 }));
      await consumer.call(amqp.consume(1, `q${n}`), "consume-ok");
    });
  },
};

/** Creates one durable session with ten filters, and disconnects. Fails if anything is refused. */
async function visit(port: number, clientId: string): Promise<void> {
  const subscriptions = Array.from(
    { length: 10 },
    (_, n) => ({ filter: `cmd/${clientId}/relay${n}/set`, qos: 1 }),
  );
  using device = await WireClient.open(port);
  const connect = encodeConnect({ clientId, ...PERSISTENT_SESSION });
  await device.send(Buffer.concat([connect, encodeSubscribe({ subscriptions })]));
  assert.equal((await device.expect("connack", PATIENCE_MS)).reasonCode, 0, clientId);
  assert.deepEqual((await device.expect("suback", PATIENCE_MS)).reasonCodes, Array(10).fill(1));
  await device.send(encodeDisconnect());
}

export const NEW_CLIENT_IDS: Load = {
  name: "offline sessions with ten filters each",
  receivers: 100_000,
  prepare: () => Promise.resolve(),
  run: ({ port }, receivers) => inTurns(receivers, (n) => visit(port, `device-${n}`)),
};

/** Starts a broker with the listeners and the channels that the loads need. */
export async function startSite(options: BrokerOptions) {
  const [amqpPort, tlsPort, wsPort] = [freePort(), freePort(), freePort()];
  const broker = await BrokerProcess.start(
    (place) =>
      configurationText(place, {
        logLevel: "warn",
        ...options,
        limits: "max_connect_rate: none\nmax_message_size: 8MiB\nwrite_timeout: 2m\n" +
          (options.limits ?? ""),
        listen: `tcp:
  - {name: plain, address: "127.0.0.1:${place.port}"}
  - {name: secure, address: "127.0.0.1:${tlsPort}", ${tls(place, "ecdsa")}}
ws: {address: "127.0.0.1:${wsPort}"}`,
        channels: "events: {type: append}\nstate: {type: latest}",
        broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${amqpPort}"}}}`,
      }),
  );
  const open = new DisposableStack();
  return {
    broker,
    port: broker.port,
    amqpPort,
    open,
    async [Symbol.asyncDispose]() {
      open.dispose();
      await broker[Symbol.asyncDispose]();
    },
  };
}
