/** A publisher, and subscribers that read nothing, that are slow, or that are dead. */
import { BrokerProcess, configurationText } from "./broker_process.ts";
import { encodePublish, join } from "./mqtt_bytes.ts";
import { sleep } from "./wait.ts";
import { WireClient } from "./wire.ts";

const WINDOW = 20;
const PAYLOAD = "x".repeat(300);
/** A slow subscriber acknowledges one delivery in so long. */
const SLOW_MS = 50;

/** Providers, each with the first level of a topic: a broadcast, a log, current values. */
export const CASES = [
  ["sqlite", "plain"],
  ["sqlite", "log"],
  ["sqlite", "values"],
  ["memory", "plain"],
] as const;

export interface Latency {
  readonly median: number;
  readonly p99: number;
}

/** A broker that cuts nobody for not reading. */
export function patientBroker(provider: "sqlite" | "memory"): Promise<BrokerProcess> {
  return BrokerProcess.start((place) =>
    configurationText(place, {
      provider,
      logLevel: "error",
      limits: "write_timeout: 10m",
      channels: "log:\n  type: append\n  filter: log/#\n  retention_bytes: 4MiB\n" +
        "values:\n  type: latest\n  filter: values/#",
    })
  );
}

export async function subscriber(
  port: number,
  clientId: string,
  filter: string,
  qos: number,
  sessionExpiry: number,
): Promise<WireClient> {
  const client = await WireClient.connected(port, { clientId, properties: { sessionExpiry } });
  await client.subscribe({ subscriptions: [{ filter, qos }] });
  await client.expectSuback(1, [qos]);
  return client;
}

/**
 * Three that read nothing (QoS 0, QoS 1, QoS 1 and durable), one that takes its time over each delivery,
 * and one that is gone without a word of it while its session stays.
 */
export async function burdened(port: number, filter: string, round: number): Promise<WireClient[]> {
  const kinds: [string, number, number][] = [
    ["casual", 0, 0],
    ["deaf", 1, 0],
    ["deaf and durable", 1, 600],
    ["slow", 1, 0],
    ["dead", 1, 600],
  ];
  const clients = await Promise.all(
    kinds.map(([kind, qos, expiry]) => subscriber(port, `${kind} ${round}`, filter, qos, expiry)),
  );
  void slowly(clients[3]);
  clients[4].close();
  return clients;
}

async function slowly(client: WireClient): Promise<void> {
  try {
    for (;;) {
      const { packetId } = await client.expectPublish(undefined, undefined, 60_000);
      await sleep(SLOW_MS);
      await client.puback(packetId);
    }
  } catch (error) {
    if (!client.closed) throw error;
  }
}

/** Publishes a window at a time, and says how long their PUBACKs took. */
export async function publish(client: WireClient, topic: string, count: number): Promise<Latency> {
  const took: number[] = [];
  for (let sent = 0; sent < count; sent += WINDOW) {
    const packets = Array.from(
      { length: WINDOW },
      (_, i) => encodePublish({ topic, payload: PAYLOAD, qos: 1, packetId: i + 1 }),
    );
    const from = performance.now();
    await client.send(join(...packets));
    for (let id = 1; id <= WINDOW; id++) {
      await client.expectPuback(id);
      took.push(performance.now() - from);
    }
  }
  took.sort((a, b) => a - b);
  return { median: took[count >> 1], p99: took[Math.floor(count * 0.99)] };
}
