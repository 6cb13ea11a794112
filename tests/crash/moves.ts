/**
 * What every migration must show: clients see afterwards what they would see after a restart. Clients
 * leave one of each kind of unfinished work behind, and the provider is moved. Then they return to the
 * source and to each destination in turn, and every broker must send them the same packets.
 */
import assert from "node:assert/strict";
import {
  type BrokerOptions,
  type BrokerProcess,
  configurationText,
  type Place,
} from "../support/broker_process.ts";
import { left, pinged, published, subscribed, taken } from "../support/clients.ts";
import { type ConnectOptions, encodeDisconnect } from "../support/mqtt_bytes.ts";
import { WireClient } from "../support/wire.ts";
import { payload, said } from "./household.ts";

const CHANNELS = `
events: {type: append}
exact: {type: append}
alarms: {type: append, start: tail}
work: {type: append}
orders: {type: append}
state: {type: latest}
levels: {type: latest}
jobs: {type: queue}`;

const HOUR = 3_600;
/** The DISCONNECT reason that leaves the Will armed. */
const WITH_WILL = 0x04;
/** The payload that ends what a returning client waits for on one filter. */
const END = "end";

/** Where a broker keeps its data. */
export type Storage = Pick<BrokerOptions, "provider" | "snapshotDir" | "url" | "providerKeys"> & {
  readonly database?: string;
};

export function configuration(storage: Storage): (place: Place) => string {
  return (place) =>
    configurationText(
      { ...place, database: storage.database ?? place.database },
      { ...storage, channels: CHANNELS },
    );
}

async function resume(port: number, clientId: string, options: ConnectOptions = {}) {
  const client = await WireClient.open(port);
  const properties = { sessionExpiry: HOUR };
  await client.connect({ clientId, cleanStart: false, properties, ...options });
  return { client, present: (await client.expectConnack()).sessionPresent };
}

/** The durable clients, each with its one filter and its QoS. */
const READERS: Readonly<Record<string, readonly [filter: string, qos: number]>> = {
  away: ["news/#", 1],
  "also-away": ["news/#", 1],
  unacknowledged: ["once/#", 1],
  "mid-exchange": ["twice/#", 2],
  "mid-exchange-in-channel": ["exact/#", 2],
  "mid-exchange-in-latest": ["levels/#", 2],
  "mid-exchange-in-group": ["$share/g/orders/#", 2],
  "out-of-order": ["events/#", 1],
  quiet: ["alarms/#", 1],
  member: ["$share/g/tasks/#", 1],
  "channel-member": ["$share/g/work/#", 1],
  viewer: ["state/#", 1],
  mourner: ["wills/#", 1],
};

function rootOf(filter: string): string {
  return filter.replace("$share/g/", "").slice(0, -"/#".length);
}

/** The topics of the QoS 2 publishes that wait for PUBREL. The packet id is the index plus one. */
const HELD = ["news/held", "events/held", "state/held", "jobs/held"];

/** Leaves work unfinished. The clients that it returns are to stay connected until the broker ends. */
async function leaveWork(port: number): Promise<WireClient[]> {
  const clients: Record<string, WireClient> = {};
  for (const [clientId, [filter, qos]] of Object.entries(READERS)) {
    const { client } = await resume(port, clientId);
    await client.subscribe({
      subscriptions: [{ filter, qos }],
      properties: { subscriptionIdentifiers: [7] },
    });
    await client.expectSuback(1, [qos]);
    clients[clientId] = client;
  }
  for (const away of ["away", "also-away", "member", "viewer", "mourner"]) {
    await left(clients[away]);
    delete clients[away];
  }
  using writer = await WireClient.connected(port, { clientId: "writer" });
  const properties = { contentType: "text/plain", userProperties: [["a", "b"] as const] };
  for (const topic of ["news/1", "once/1", "alarms/1", "tasks/1", "state/1", "jobs/1"]) {
    await published(writer, topic, "before", { properties });
  }
  await published(writer, "lights/1", "on", { retain: true });
  await taken(clients.quiet, "alarms/1");
  await clients.unacknowledged.expectPublish("once/1");

  for (const [reader, root] of [["out-of-order", "events"], ["channel-member", "work"]]) {
    for (const i of [1, 2, 3, 4]) {
      await published(writer, `${root}/${i}`, "before");
      const { packetId } = await clients[reader].expectPublish(`${root}/${i}`);
      if (i % 2 === 1) await clients[reader].puback(packetId);
    }
  }
  for (const [reader, [filter, qos]] of Object.entries(READERS)) {
    if (qos !== 2) continue;
    const root = rootOf(filter);
    for (const state of ["received", "sent"]) {
      await writer.publish({ topic: `${root}/${state}`, payload: "before", qos: 2, packetId: 1 });
      await writer.expectPubrec(1);
      await writer.pubrel(1);
      await writer.expectPubcomp(1);
      const { packetId } = await clients[reader].expectPublish(`${root}/${state}`);
      if (state === "sent") continue;
      await clients[reader].pubrec(packetId);
      await clients[reader].expectPubrel(packetId);
    }
  }

  const { client: holder } = await resume(port, "holder");
  for (const [i, topic] of HELD.entries()) {
    await holder.publish({ topic, payload: "before", qos: 2, packetId: i + 1 });
    await holder.expectPubrec(i + 1);
  }
  const will = { topic: "wills/1", payload: "before", qos: 1, properties: { willDelay: HOUR } };
  const { client: dying } = await resume(port, "dying", { will });
  await dying.send(encodeDisconnect({ reasonCode: WITH_WILL }));
  await dying.expectClose();
  const connected = [...Object.values(clients), holder];
  for (const client of connected) await pinged(client);
  return connected;
}

/** Answers and notes every packet up to the last message. A new delivery's packet id is not noted. */
async function readToEnd(client: WireClient): Promise<string[]> {
  const seen: string[] = [];
  const resent = new Set<number>();
  const fresh = new Set<number>();
  for (;;) {
    const packet = await client.next();
    if (packet.type === "pubrel") {
      if (!fresh.has(packet.packetId) && !resent.has(packet.packetId)) {
        seen.push(`PUBREL ${packet.packetId}`);
      }
      await client.pubcomp(packet.packetId);
      continue;
    }
    assert.ok(packet.type === "publish", `got a ${packet.type} among deliveries`);
    const { topic, qos, dup, retain, packetId, properties } = packet;
    if (payload(packet) === END) return seen;
    (dup ? resent : fresh).add(packetId);
    // What is published or released after the move gets its id and its time from that broker.
    const labels = properties.userProperties?.filter(([name]) =>
      !/\/held$|^wills|^alarms\/2$/.test(topic) || name === "saguin-offset"
    );
    const details = JSON.stringify({ qos, retain, ...properties, userProperties: labels });
    seen.push(`${topic}${dup ? ` again as ${packetId}` : ""} ${details}`);
    await (qos === 1 ? client.puback(packetId) : client.pubrec(packetId));
  }
}

/** Brings every client back, and returns what each was sent. */
async function finishWork(port: number): Promise<Record<string, string[]>> {
  const { client: holder, present } = await resume(port, "holder");
  assert.equal(present, true, "the session of the publisher is there");
  for (let packetId = 1; packetId <= HELD.length; packetId++) {
    await holder.pubrel(packetId);
    assert.equal((await holder.expect("pubcomp")).reasonCode, 0, HELD[packetId - 1]);
  }
  await left(holder);

  const seen: Record<string, string[]> = {};
  using writer = await WireClient.connected(port, { clientId: "writer" });
  await published(writer, "alarms/2", "after");
  // A clean start ends the session, which publishes the Will that was waiting for its delay.
  await subscribed(writer, "wills/#");
  await left((await resume(port, "dying", { cleanStart: true })).client);
  await taken(writer, "wills/1");
  await writer.unsubscribe({ filters: ["wills/#"] });
  await writer.expect("unsuback");

  for (const [clientId, [filter]] of Object.entries(READERS)) {
    if (clientId !== "also-away") await published(writer, `${rootOf(filter)}/zz`, END);
    const { client, present } = await resume(port, clientId);
    assert.equal(present, true, `the session of ${clientId} is there`);
    seen[clientId] = await readToEnd(client);
    await left(client);
  }

  await subscribed(writer, "lights/#");
  assert.equal((await taken(writer, "lights/1", "on")).retain, true);
  for (const topic of ["jobs/1", "jobs/held"]) {
    using worker = await WireClient.connected(port, { clientId: topic });
    await subscribed(worker, "$saguin/queue/jobs");
    const { properties } = await taken(worker, topic, "before");
    await worker.publish({
      topic: properties.responseTopic!,
      payload: "ack",
      qos: 1,
      packetId: 1,
      properties: { correlationData: properties.correlationData },
    });
    while ((await worker.next()).type !== "puback");
    await left(worker);
  }
  return seen;
}

/** What each client is owed after an orderly stop. After a kill it may be sent more. */
const OWED: Readonly<Record<string, readonly string[]>> = {
  away: ["news/1", "news/held"],
  "also-away": ["news/1", "news/held"],
  unacknowledged: ["once/1"],
  "mid-exchange": ["PUBREL", "twice/sent"],
  "mid-exchange-in-channel": ["PUBREL", "exact/sent"],
  "mid-exchange-in-latest": ["PUBREL", "levels/sent"],
  "mid-exchange-in-group": ["PUBREL", "orders/sent"],
  "out-of-order": ["events/2", "events/4", "events/held"],
  quiet: ["alarms/2"],
  member: ["tasks/1"],
  "channel-member": ["work/2", "work/4"],
  viewer: ["state/1", "state/held"],
  mourner: ["wills/1"],
};

/**
 * @param broker runs on the source, with `configuration`
 * @param move is called when the broker has ended; it migrates and returns every destination
 */
export async function sameAsRestart(
  broker: BrokerProcess,
  end: "stop" | "kill",
  move: () => Promise<readonly Storage[]>,
): Promise<void> {
  const connected = await leaveWork(broker.port);
  await broker[end]();
  for (const client of connected) client.close();
  const destinations = await move();

  await broker.startAgain();
  const restarted = await finishWork(broker.port);
  for (const [clientId, owed] of Object.entries(OWED)) {
    const topics = restarted[clientId].map((line) => line.split(" ")[0]);
    const relevant = end === "stop" ? topics : topics.filter((topic) => owed.includes(topic));
    assert.deepEqual(relevant, owed, clientId);
  }
  for (const destination of destinations) {
    await broker.stop();
    broker.configure(configuration(destination));
    const from = broker.lines.length;
    await broker.startAgain();
    assert.deepEqual(await finishWork(broker.port), restarted);
    assert.deepEqual(said(broker, from), []);
  }
}
