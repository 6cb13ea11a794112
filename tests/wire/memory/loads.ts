/** Careless clients that stay within every other limit. Each goes on until it is refused. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient, type Received } from "../../amqp/support/client.ts";
import { TX_SELECT } from "../../amqp/support/shortcuts.ts";
import { encodePublish } from "../../support/mqtt_bytes.ts";
import { WireClient } from "../../support/wire.ts";

export const MIB = 1024 * 1024;

/** The broker that a load works on, and the record of what that broker has acknowledged. */
export interface Target {
  readonly mqtt: number;
  readonly amqp: number;
  /** Closes connections at the end of the test. */
  readonly open: DisposableStack;
  /** The number of confirmed messages in each AMQP queue. */
  readonly queues: Map<string, number>;
  /** The client ids of the accepted durable sessions. */
  readonly sessions: string[];
  /** The number of acknowledged records of the channel in memory. */
  records: number;
}

/** Returns the most resident memory that a process has ever had. */
export function peakMib(pid: number): number {
  return Number(/^VmHWM:\s+(\d+)/m.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]) / 1024;
}

/** Connects an AMQP client that uses confirms, and declares a durable queue. */
export async function confirming(target: Target, queue: string): Promise<AmqpClient> {
  const client = target.open.use(await AmqpClient.connected(target.amqp));
  await client.declare(queue, { durable: true });
  await client.call(amqp.confirmSelect(1), "select-ok");
  return client;
}

/** Returns the next method that is neither connection.blocked nor connection.unblocked. */
export async function answerOf(client: AmqpClient): Promise<Received> {
  for (;;) {
    const method = await client.next(120_000);
    if (!method.name.endsWith("blocked")) return method;
  }
}

export function message(queue: string, bytes: number, properties = {}): Uint8Array {
  return amqp.publish(1, "", queue, new Uint8Array(bytes).fill(1), { split: 100_000, properties });
}

async function fillQueue(
  target: Target,
  client: AmqpClient,
  queue: string,
  frames: Uint8Array,
  most: number,
) {
  for (let sent = 0; sent < most; sent++) {
    await client.send(frames);
    const { name, code } = await answerOf(client);
    if (name !== "ack") return assert.ok(name === "nack" || code === 506, `${name} ${code}`);
    target.queues.set(queue, sent + 1);
  }
}

/** Each load connects first, and returns the function that does the careless work. */
export const LOADS: Record<string, (target: Target, size: number) => Promise<() => Promise<void>>> =
  {
    async "unread queues"(target, size) {
      const names = ["camera-0", "camera-1", "camera-2"];
      const clients = await Promise.all(names.map((name) => confirming(target, name)));
      return async () =>
        void await Promise.all(
          names.map((name, n) =>
            fillQueue(target, clients[n], name, message(name, size), 200 * MIB / size)
          ),
        );
    },

    async "large messages"(target, size) {
      const names = ["files-0", "files-1", "files-2"];
      const clients = await Promise.all(names.map((name) => confirming(target, name)));
      return async () =>
        void await Promise.all(
          names.map((name, n) =>
            fillQueue(
              target,
              clients[n],
              name,
              message(name, 4 * MIB + 20 * size, amqp.PERSISTENT),
              2,
            )
          ),
        );
    },

    async "an open transaction"(target, size) {
      const client = target.open.use(await AmqpClient.connected(target.amqp));
      await client.call(TX_SELECT, "tx.select-ok");
      const frames = message("nowhere", size);
      return async () => {
        for (let bytes = 0; bytes < 120 * MIB; bytes += size) {
          await client.send(frames, amqp.qos(1, 1));
          const { name, code } = await answerOf(client);
          if (name === "close") return assert.equal(code, 506);
        }
      };
    },

    "ever new client ids": (target) =>
      Promise.resolve(async () => {
        for (let n = 0; n < 400; n++) {
          const clientId = `device-${n}`;
          using client = await WireClient.open(target.mqtt);
          await client.connect({ clientId, properties: { sessionExpiry: 3_600 } });
          const { reasonCode } = await client.expect("connack");
          if (reasonCode !== 0) return assert.equal(reasonCode, 0x97);
          target.sessions.push(clientId);
          const filters = Array.from(
            { length: 100 },
            (_, k) => `cmd/${clientId}/${k}/${"x".repeat(400)}`,
          );
          await client.subscribe({ subscriptions: filters.map((filter) => ({ filter, qos: 1 })) });
          await client.expect("suback");
        }
      }),

    async "a channel in memory"(target, size) {
      const client = target.open.use(await WireClient.connected(target.mqtt));
      return async () => {
        const payload = new Uint8Array(size).fill(1);
        for (; target.records * size < 300 * MIB; target.records++) {
          await client.publish({ topic: "pictures/a", payload, qos: 1 });
          // A large packet can be refused before it is complete, which ends the connection.
          const { reasonCode } = await client.next() as { reasonCode: number };
          if (reasonCode >= 0x80) return assert.equal(reasonCode, 0x97);
        }
      };
    },

    async "unfinished packets"(target) {
      const connect = () => WireClient.connected(target.mqtt, { keepAlive: 0 });
      const clients = await Promise.all(Array.from({ length: 200 }, connect));
      clients.forEach((client) => target.open.use(client));
      const packet = encodePublish({ topic: "t", payload: new Uint8Array(1_000_000).fill(1) });
      return async () => {
        const ends = await Promise.allSettled(
          clients.map((each) => each.send(packet.subarray(0, -1))),
        );
        // A write fails only if the broker has closed the connection.
        for (const end of ends) {
          if (end.status === "rejected") {
            assert.match(end.reason.name, /BrokenPipe|ConnectionReset/);
          }
        }
      };
    },
  };
