/** The MQTT packets that promise stored state. */
import assert from "node:assert/strict";
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";
import { type Answer, type CardSite, DURABLE, readToEnd, subscribes } from "./site.ts";

const SEEK = "$saguin/consumer/log/seek";
const GROUP = "$share/crew/log/#";

async function connects(site: CardSite, options): Promise<boolean> {
  return (await site.connect("pump", options)).reasonCode === 0;
}

async function isPresent(site: CardSite): Promise<boolean> {
  return (await site.connect("pump")).sessionPresent;
}

async function leaves(site: CardSite, client: WireClient): Promise<void> {
  await client.disconnect();
  await until("the pump to be away", () => site.broker.sessions.get("pump")?.link === undefined);
  await site.broker.sessions.inTurn("pump", () => Promise.resolve());
}

async function seeks(client: WireClient, to: string, more = {}): Promise<boolean> {
  await client.publish({ topic: SEEK, payload: to, qos: 0, ...more });
  const { payload } = await client.expectPublish(`${SEEK}/reply`);
  return new TextDecoder().decode(payload) !== "storage";
}

/** Returns false if the broker closes the connection, or goes on trying without the packet. */
async function gets(site: CardSite, client: WireClient, type: string): Promise<boolean> {
  if (!site.card.failing) return (await client.next()).type === type;
  await until(
    "a flush to fail",
    () => site.server.log.lines.some(({ level }) => level === "error"),
  );
  await client.pingreq().catch(() => {});
  return (await client.next()).type === type;
}

/** The pump has an old subscription and has yet to read the record "old". */
function endOfSession(name: string, options, isPresentAfter: boolean): Answer {
  return {
    name: `the CONNACK of ${name}`,
    ofChannel: true,
    async prepare(site) {
      await leaves(site, await site.client("pump", "log/#"));
      await site.publish("log/a", "old");
      return {
        ask: () => connects(site, options),
        async kept(after) {
          const { client, sessionPresent } = await after.connect("pump");
          assert.deepEqual([sessionPresent, after.filtersOf("pump")], [isPresentAfter, []]);
          await subscribes(client, "log/#");
          await after.publish("log/a", "end");
          assert.deepEqual(await readToEnd(client), []);
        },
        undone: async (after) => assert.deepEqual(await after.backlog("pump", "log/a"), ["old"]),
      };
    },
  };
}

function subscription(filter: string, topic: string): Answer {
  return {
    name: `the SUBACK for ${filter}`,
    ofChannel: topic.startsWith("log/"),
    async prepare(site) {
      const client = await site.client("pump");
      return {
        ask: () => subscribes(client, filter),
        async kept(after) {
          await after.publish(topic, "stop");
          assert.deepEqual(await after.backlog("pump", topic), ["stop"]);
        },
        undone: (after) => Promise.resolve(assert.deepEqual(after.filtersOf("pump"), [])),
      };
    },
  };
}

function unsubscription(filter: string): Answer {
  return {
    name: `the UNSUBACK for ${filter}`,
    async prepare(site) {
      const client = await site.client("pump", filter);
      return {
        async ask() {
          await client.unsubscribe({ filters: [filter] });
          return (await client.expect("unsuback")).reasonCodes[0] === 0;
        },
        kept: (after) => Promise.resolve(assert.deepEqual(after.filtersOf("pump"), [])),
        async undone(after) {
          if (after === site) await leaves(site, client);
          await after.publish("plain/a", "stop");
          assert.deepEqual(await after.backlog("pump", "plain/a"), ["stop"]);
        },
      };
    },
  };
}

/** The reader has read the record "first", and goes back to it. */
function seek(name: string, filter: string): Answer {
  return {
    name: `the reply to a seek of ${name}`,
    ofChannel: true,
    async prepare(site) {
      const first = await site.client("pump", filter);
      await site.publish("log/a", "first");
      await first.puback((await first.expectPublish()).packetId);
      await leaves(site, first);
      const client = await site.client("pump");
      return {
        async ask() {
          if (await seeks(client, "1")) return true;
          await leaves(site, client);
          return false;
        },
        kept: async (after) => assert.deepEqual(await after.backlog("pump", "log/a"), ["first"]),
        undone: async (after) => assert.deepEqual(await after.backlog("pump", "log/a"), []),
      };
    },
  };
}

/** The two packets of a QoS 2 delivery that the broker sends. */
function exactlyOnce(filter: string, topic: string): Answer[] {
  const ofChannel = topic.startsWith("log/");
  const options = { ...DURABLE, properties: { ...DURABLE.properties, receiveMaximum: 1 } };
  /** The second message waits for room in the window. */
  const begin = async (site: CardSite) => {
    const client = await site.client("pump", filter, 2, options);
    for (const payload of ["first", "second"]) await site.publish(topic, payload, 2);
    const { packetId } = await client.expectPublish(topic, "first");
    return { client, packetId };
  };
  const resumed = async (after: CardSite) => (await after.connect("pump", options)).client;
  return [{
    name: `the PUBREL of a delivery for ${filter}`,
    ofChannel,
    async prepare(site) {
      const { client, packetId } = await begin(site);
      return {
        ask: () => client.pubrec(packetId).then(() => gets(site, client, "pubrel")),
        kept: async (after) => void await (await resumed(after)).expectPubrel(packetId),
      };
    },
  }, {
    name: `the next QoS 2 PUBLISH for ${filter}`,
    ofChannel,
    async prepare(site) {
      const { client, packetId } = await begin(site);
      await client.pubrec(packetId);
      await client.expectPubrel(packetId);
      let sent;
      return {
        async ask() {
          await client.pubcomp(packetId);
          if (site.card.failing) return await gets(site, client, "publish");
          return (sent = await client.expectPublish(topic, "second")) !== undefined;
        },
        async kept(after) {
          await after.publish(topic, "end");
          const pump = await resumed(after);
          const { packetId, dup } = await pump.expectPublish(topic, "second");
          assert.deepEqual([packetId, dup], [sent.packetId, true]);
          await pump.pubrec(packetId).then(() => pump.expectPubrel(packetId));
          await pump.pubcomp(packetId).then(() => pump.expectPublish(topic, "end"));
        },
      };
    },
  }];
}

/** The valve has acknowledged a stored command. Its next one goes the direct way. */
function overtaking(name: string, between: (site: CardSite, valve) => Promise<WireClient>): Answer {
  return {
    name: `the PUBACK of a direct message after a stored one ${name}`,
    async prepare(site) {
      await leaves(site, await site.client("pump", "valve"));
      await site.publish("valve", "OPEN");
      const first = await site.client("pump");
      const { packetId } = await first.expectPublish("valve", "OPEN");
      const office = await site.client("office", undefined, 0, {});
      return {
        async ask() {
          await first.puback(packetId);
          const valve = await between(site, first);
          await office.publish({ topic: "valve", payload: "CLOSE", qos: 1 });
          await valve.puback((await valve.expectPublish("valve", "CLOSE")).packetId);
          const { reasonCode } = await office.expect("puback");
          assert.equal(site.broker.context.counters.storeAfter.get("direct"), 1);
          return reasonCode === 0;
        },
        kept: async (after) => assert.deepEqual(await after.backlog("pump", "valve"), []),
      };
    },
  };
}

async function pinged(client: WireClient): Promise<WireClient> {
  await client.pingreq();
  await client.expectPingresp();
  return client;
}

export const MQTT_ANSWERS: Answer[] = [
  ...[4, 5].map((level): Answer => ({
    name: `the CONNACK of a new durable session in protocol level ${level}`,
    prepare: (site) =>
      Promise.resolve({
        ask: () => connects(site, { ...DURABLE, level }),
        kept: async (after) => assert.ok(await isPresent(after)),
        undone: async (after) => assert.ok(!await isPresent(after)),
      }),
  })),
  endOfSession("a clean session that ends a durable one", {}, false),
  endOfSession("a durable session that replaces one", { ...DURABLE, cleanStart: true }, true),
  {
    name: "the CONNACK that resumes a session with an expiry of 0",
    async prepare(site) {
      await leaves(site, await site.client("pump"));
      return {
        ask: () => connects(site, { cleanStart: false }),
        kept: async (after) => assert.ok(!await isPresent(after)),
        undone: async (after) => assert.ok(await isPresent(after)),
      };
    },
  },
  subscription("plain/#", "plain/a"),
  subscription("$share/crew/plain/#", "plain/a"),
  subscription("log/#", "log/a"),
  subscription(GROUP, "log/a"),
  {
    name: "the SUBACK of a clean session that begins a consumer group",
    ofChannel: true,
    async prepare(site) {
      const client = await site.client("pump", undefined, 0, {});
      return {
        ask: () => subscribes(client, GROUP),
        async kept(after) {
          for (const payload of ["stop", "end"]) await after.publish("log/a", payload);
          assert.deepEqual(await readToEnd(await after.client("", GROUP, 1, {})), ["stop"]);
        },
      };
    },
  },
  unsubscription("plain/#"),
  unsubscription("$share/crew/plain/#"),
  seek("a session", "log/#"),
  seek("a group", GROUP),
  {
    name: "the reply to a seek before the subscription",
    ofChannel: true,
    async prepare(site) {
      await site.publish("log/a", "first");
      const client = await site.client("pump");
      const reads = async (after: CardSite) => {
        const client = await after.client("pump", "log/#");
        await after.publish("log/a", "end");
        return await readToEnd(client);
      };
      return {
        ask: () => seeks(client, "1"),
        kept: async (after) => assert.deepEqual(await reads(after), ["first"]),
        undone: async (after) => assert.deepEqual(await reads(after), []),
      };
    },
  },
  {
    name: "the reply that a group is forgotten",
    ofChannel: true,
    async prepare(site) {
      await (await site.client("", GROUP, 1, {})).disconnect();
      await until("the member to leave", () => site.broker.sessions.size === 0);
      const client = await site.client("pump");
      const properties = { userProperties: [["saguin-group", "crew"]] };
      return {
        ask: () => seeks(client, "forget", { properties }),
        kept: (after) => Promise.resolve(assert.deepEqual([...after.broker.groups.readers()], [])),
      };
    },
  },
  {
    name: "the PUBACK of a publish",
    async prepare(site) {
      await leaves(site, await site.client("pump", "plain/#"));
      const client = await site.client("office", undefined, 0, {});
      return {
        async ask() {
          await client.publish({ topic: "plain/a", payload: "stop", qos: 1 });
          return (await client.expect("puback")).reasonCode === 0;
        },
        kept: async (after) => assert.deepEqual(await after.backlog("pump", "plain/a"), ["stop"]),
      };
    },
  },
  ...["pubrec", "pubcomp"].map((type): Answer => ({
    name: `the ${type.toUpperCase()} of a publish`,
    async prepare(site) {
      await leaves(site, await site.client("pump", "plain/#"));
      const client = await site.client("office");
      const publish = () => client.publish({ topic: "plain/a", payload: "stop", qos: 2 });
      if (type === "pubcomp") await publish().then(() => client.expectPubrec(1));
      return {
        async ask() {
          await (type === "pubrec" ? publish() : client.pubrel(1));
          if (site.card.failing) {
            // A durable client gets no answer at all, so the next packet is that of its ping.
            await until("the refusal", () => site.broker.context.counters.recentRefusals.total > 0);
            await client.pingreq();
          }
          const answer = await client.next();
          return answer.type === type && answer.reasonCode === 0;
        },
        async kept(after) {
          if (type === "pubrec") {
            const office = await after.client("office");
            await office.pubrel(1).then(() => office.expectPubcomp(1));
          }
          assert.deepEqual(await after.backlog("pump", "plain/a"), ["stop"]);
        },
      };
    },
  })),
  ...exactlyOnce("plain/#", "plain/a"),
  ...exactlyOnce("$share/crew/plain/#", "plain/a"),
  ...exactlyOnce("log/#", "log/a"),
  ...exactlyOnce(GROUP, "log/a"),
  {
    name: "the QoS 2 PUBLISH to a clean member of a consumer group",
    ofChannel: true,
    async prepare(site) {
      const client = await site.client("pump", GROUP, 2, { properties: { receiveMaximum: 1 } });
      for (const payload of ["first", "second"]) await site.publish("log/a", payload, 2);
      const { packetId } = await client.expectPublish("log/a", "first");
      await client.pubrec(packetId).then(() => client.expectPubrel(packetId));
      return {
        ask: () => client.pubcomp(packetId).then(() => gets(site, client, "publish")),
        async kept(after) {
          await after.publish("log/a", "end");
          assert.deepEqual(await readToEnd(await after.client("", GROUP, 1, {})), []);
        },
      };
    },
  },
  overtaking("whose acknowledgement is not written", (_, valve) => pinged(valve)),
  overtaking("whose acknowledgement is only committed", async (site, valve) => {
    await pinged(valve);
    await site.broker.context.drain.flush("connected");
    return valve;
  }),
  overtaking("and a new connection", async (site, valve) => {
    await leaves(site, valve);
    return await site.client("pump");
  }),
];
