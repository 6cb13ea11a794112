/** What a client does for each way of `ways.ts`, and how its promise is checked later. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { TX_COMMIT, TX_SELECT } from "../../amqp/support/shortcuts.ts";
import { left, pinged, published, subscribed } from "../../support/clients.ts";
import { text } from "../../support/house.ts";
import { until } from "../../support/wait.ts";
import { ConnectionEnded, type WireClient } from "../../support/wire.ts";
import type { FullSite, Version } from "./site.ts";

/** What was accepted in full storage. Each part is one stage of the rest of the test. */
export interface Accepted {
  /** Runs as soon as there is room. */
  readonly withRoom?: () => Promise<unknown>;
  /** Resolves when the broker has caught up, so that it may be killed. */
  readonly caughtUp?: () => Promise<unknown>;
  /** Asserts, after the restart, that the promise was kept. */
  readonly kept: () => Promise<unknown>;
}

type Outcome = "told" | "nothing promised" | "dropped and counted" | Accepted;

/** Runs while there is room, and returns the step to take in full storage. */
export type Steps = (site: FullSite) => Attempt | Promise<Attempt>;
type Attempt = () => Promise<Outcome>;

/** It fits into no gap that full storage has left. */
const PAYLOAD = "x".repeat(20_000);

let serial = 0;

/** A long name needs a new page, where a short one could still fit into an old page. */
const newName = () => `n${++serial}`.padEnd(500, "-");

/** The next packet, or undefined if the broker has closed the connection. */
function answer(client: WireClient) {
  return client.next().catch((error) => {
    if (!(error instanceof ConnectionEnded)) throw error;
  });
}

/** Nothing can store the message, so it is lost if it is accepted. The test checks the count later. */
async function toldOrDropped(isRefused: () => Promise<boolean>) {
  return await isRefused() ? "told" : "dropped and counted";
}

export function mqttPublish(version: Version, qos: number, topic: string): Steps {
  return (site) => async () => {
    const { client } = await site.mqtt(version);
    const retain = topic.startsWith("status");
    const publish = () => client.publish({ topic, payload: PAYLOAD, qos, retain, packetId: 1 });
    if (qos === 0) return await publish().then(() => pinged(client)).then(() => "nothing promised");
    return await toldOrDropped(async () => {
      await publish();
      const packet = await answer(client);
      if (packet === undefined) return version !== "5";
      return "reasonCode" in packet && packet.reasonCode === 0x97;
    });
  };
}

export function httpPublish(qos: number, topic: string): Steps {
  return (site) => () => toldOrDropped(async () => await site.post(topic, PAYLOAD, qos) === 507);
}

export type AmqpMode = "without confirms" | "with confirms" | "in a transaction";

export function amqpPublish(
  mode: AmqpMode,
  exchange: string,
  key: string,
  deliveryMode = 2,
): Steps {
  return (site) => async () => {
    const client = await site.amqp();
    const publish = amqp.publish(1, exchange, key, PAYLOAD, { properties: { deliveryMode } });
    if (mode === "with confirms") await client.call(amqp.confirmSelect(1), "select-ok");
    if (mode === "in a transaction") await client.call(TX_SELECT, "tx.select-ok");
    const follows = { "without confirms": [amqp.qos(1, 0)], "in a transaction": [TX_COMMIT] };
    let isBlocked = false;
    const isRefused = async () => {
      await client.send(publish, ...mode === "with confirms" ? [] : follows[mode]);
      let got = await client.next();
      isBlocked = got.name === "blocked";
      if (isBlocked) got = await client.next();
      if (mode !== "without confirms") return ["nack", "close", "channel.close"].includes(got.name);
      // The close may come after the answer to what followed the publish.
      if (isBlocked && got.name === "qos-ok") got = await client.next();
      assert.deepEqual([got.name, got.code], isBlocked ? ["close", 506] : ["qos-ok", undefined]);
      return isBlocked;
    };
    let outcome: Outcome;
    if (deliveryMode === 1) outcome = await isRefused() ? "told" : "nothing promised";
    else outcome = await toldOrDropped(isRefused);
    // A blocked broker would read nothing of the next way.
    if (isBlocked) await site.makeRoom().then(() => site.fill());
    return outcome;
  };
}

/** Reads until `payload` comes. */
async function arrives(client: WireClient, payload: string): Promise<void> {
  for (;;) {
    const packet = await client.next();
    if (packet.type === "publish" && text(packet).trim() === payload) return;
  }
}

async function isRetained(site: FullSite, topic: string, payload: string): Promise<void> {
  const { client } = await site.mqtt("5");
  await subscribed(client, topic, 0);
  await arrives(client, payload);
  await left(client);
}

function willOn(prefix: string, qos: number) {
  const payload = "offline".padEnd(PAYLOAD.length);
  return { topic: `${prefix}/${++serial}`, payload, qos, retain: true };
}

/** The client connects while there is room, and is cut off in full storage. */
export function dueWill(version: Version, qos: number, prefix: string): Steps {
  return async (site) => {
    const will = willOn(prefix, qos);
    const { client } = await site.mqtt(version, { clientId: `will-${serial}`, will });
    const isOut = () => isRetained(site, will.topic, "offline");
    return async () => {
      client.close();
      await until("the Will", () => site.lines.some((line) => line.includes(`=${will.topic} `)));
      return { caughtUp: isOut, kept: isOut };
    };
  };
}

/** The client connects in full storage, and is cut off by the end of the broker. */
export function armedWill(version: Version, cleanStart: boolean): Steps {
  return (site) => async () => {
    const will = willOn("state", 1);
    const { connack } = await site.mqtt(version, { clientId: newName(), cleanStart, will });
    if (connack.reasonCode !== 0) return "told";
    return {
      caughtUp: () =>
        until("the stored Will", () => {
          const log = site.lines.join();
          return !log.includes("a Will could not be stored") ||
            log.includes("all Wills are stored");
        }),
      kept: () => isRetained(site, will.topic, "offline"),
    };
  };
}

export function inboundBridge(site: FullSite): Attempt {
  const { peer } = site;
  return async () => {
    peer.deliver(1, "state/bridged/a", "bridged".padEnd(PAYLOAD.length));
    await until("the refusal", () => site.lines.some((line) => line.includes("state/bridged/a")));
    assert.deepEqual(peer.all("puback"), []);
    return {
      caughtUp: () => until("the PUBACK", () => peer.all("puback").length === 1),
      kept: () => isRetained(site, "state/bridged/a", "bridged"),
    };
  };
}

export interface Reading {
  /** `*` stands for a level that no other client uses. */
  readonly filter: string;
  readonly topic: string;
  readonly qos: number;
}

/** A durable session begins and subscribes. What is published once there is room must reach it. */
export function session(version: Version, reading: Reading, stays: boolean): Steps {
  return (site) => async () => {
    const options = { clientId: newName(), cleanStart: false };
    const [filter, topic] = [reading.filter, reading.topic].map((x) => x.replace("*", `${serial}`));
    const { client, connack } = await site.mqtt(version, options);
    if (connack.reasonCode !== 0 || connack.properties.sessionExpiry === 0) return "told";
    await client.subscribe({ subscriptions: [{ filter, qos: reading.qos }] });
    if ((await client.expect("suback")).reasonCodes[0] >= 0x80) return "told";
    if (!stays) await left(client);
    return {
      withRoom: async () => {
        const { client: writer } = await site.mqtt("5");
        await published(writer, topic, topic);
        await left(writer);
      },
      kept: async () => {
        const { client, connack } = await site.mqtt(version, options);
        // The CONNACK of MQTT 3.1 has no Session Present.
        assert.equal(connack.sessionPresent, version !== "3.1");
        await arrives(client, topic);
        await left(client);
      },
    };
  };
}

/** A durable AMQP queue is declared and bound. */
export function amqpQueue(site: FullSite): Attempt {
  return async () => {
    const client = await site.amqp();
    const [queue, args] = [`late-${++serial}`, { "x-note": PAYLOAD }];
    const methods = [
      amqp.queueDeclare(1, queue, { durable: true, args }),
      amqp.queueBind(1, queue, "amq.topic", queue),
    ];
    for (const method of methods) {
      await client.send(method);
      if ((await client.next()).name.endsWith("close")) return "told";
    }
    return {
      withRoom: async () => assert.equal(await site.post(queue, "late", 1), 200),
      kept: async () => assert.deepEqual(await (await site.amqp()).drain(queue), ["late"]),
    };
  };
}
