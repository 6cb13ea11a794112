/**
 * What `acknowledge: synced` costs a QoS 2 subscriber, and devices that all connect and subscribe at
 * once. `--flush-ms` lengthens each flush with strace, as a slow card would.
 *
 *     SAGUIN_BIN=dist/.../saguin deno run -A bench/synced.ts --beside OLD/saguin --flush-ms 10
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { BrokerProcess, configurationText, executable } from "../tests/support/broker_process.ts";
import type { ConnectOptions } from "../tests/support/mqtt_bytes.ts";
import { WireClient } from "../tests/support/wire.ts";
import { FlushTrace } from "./support/flushes.ts";
import { alternating, median, table, whole } from "./support/measure.ts";

const { values } = parseArgs({
  options: {
    beside: { type: "string" },
    "flush-ms": { type: "string", default: "0" },
    rounds: { type: "string", default: "5" },
    smoke: { type: "boolean", default: false },
  },
});
const [ROUNDS, DEVICES, BACKLOG] = values.smoke ? [1, 2, 2] : [Number(values.rounds), 200, 100];
const DURABLE = { cleanStart: false, properties: { sessionExpiry: 3_600 } };

using trace = new FlushTrace(Number(values["flush-ms"]));
const SLOW_CARD = values["flush-ms"] === "0" ? [] : trace.prefix;

async function subscribed(port: number, options: ConnectOptions, filter: string, qos: number) {
  const client = await WireClient.connected(port, options);
  await client.subscribe({ subscriptions: [{ filter, qos }] });
  await client.expectSuback(1, [qos]);
  return client;
}

/** Returns the milliseconds until the last device has its SUBACK. */
async function connectAll(port: number, options: ConnectOptions): Promise<number> {
  const began = performance.now();
  const clients = await Promise.all(Array.from(
    { length: DEVICES },
    (_, n) => subscribed(port, { ...options, clientId: `device-${n}` }, `device/${n}/#`, 1),
  ));
  const ms = performance.now() - began;
  await Promise.all(clients.map((client) => client.disconnect()));
  return ms;
}

/** Returns the messages a second at which a subscriber reads its backlog. */
async function readBacklog(port: number, receiveMaximum: number): Promise<number> {
  const properties = { ...DURABLE.properties, receiveMaximum };
  const options = { clientId: "app", cleanStart: false, properties };
  await (await subscribed(port, options, "meter", 2)).disconnect();
  const count = BACKLOG * Math.min(receiveMaximum, 10);
  using meter = await WireClient.connected(port);
  for (let left = count; left > 0; left -= 10) {
    const ids = Array.from({ length: Math.min(left, 10) }, (_, n) => n + 1);
    for (const packetId of ids) await meter.publish({ topic: "meter", qos: 2, packetId });
    for (const packetId of ids) await meter.expectPubrec(packetId);
    for (const packetId of ids) await meter.pubrel(packetId);
    for (const packetId of ids) await meter.expectPubcomp(packetId);
  }
  const began = performance.now();
  const app = await WireClient.connected(port, options);
  for (let done = 0; done < count;) {
    const { type, packetId } = await app.next();
    assert.ok(type === "publish" || type === "pubrel");
    await (type === "publish" ? app.pubrec(packetId) : app.pubcomp(packetId));
    if (type === "pubrel") done++;
  }
  const rate = count / (performance.now() - began) * 1_000;
  await app.disconnect();
  return rate;
}

const LOADS: Record<string, (port: number) => Promise<number>> = {
  "ms for new durable sessions to connect and subscribe": (port) =>
    connectAll(port, { ...DURABLE, cleanStart: true }),
  "ms for them to resume and subscribe again": (port) => connectAll(port, DURABLE),
  "QoS 2 messages a second, Receive Maximum 1": (port) => readBacklog(port, 1),
  "QoS 2 messages a second, Receive Maximum 20": (port) => readBacklog(port, 20),
};

const contenders = [
  { name: "committed", acknowledge: "committed", program: executable() },
  { name: "synced", acknowledge: "synced", program: executable() },
  ...values.beside
    ? [{ name: "synced, beside", acknowledge: "synced", program: values.beside }]
    : [],
];

const results = await alternating(ROUNDS, contenders, async ({ acknowledge, program }) => {
  await using broker = await BrokerProcess.start(
    (place) => configurationText(place, { acknowledge, logLevel: "warn" }),
    undefined,
    () => [...SLOW_CARD, program],
  );
  // Clean sessions let the runtime compile its code.
  await connectAll(broker.port, {});
  const figures = [];
  for (const load of Object.values(LOADS)) figures.push(await load(broker.port));
  return figures;
});
console.log(table(
  [`${DEVICES} devices, one subscriber`, ...contenders.map(({ name }) => name)],
  Object.keys(LOADS).map((name, at) => [
    name,
    ...results.map((runs) => whole(median(runs.map((figures) => figures[at])))),
  ]),
));
