/** What clients do for each row of the table in storage-states.md. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import type { ScriptedPeer } from "../../bridge/peers.ts";
import type { FullSite, Version } from "../../crash/full_storage/site.ts";
import {
  left,
  pinged,
  published,
  publishedTwice,
  subscribed,
  takenAll,
} from "../../support/clients.ts";
import { until } from "../../support/wait.ts";
import { ConnectionEnded, type WireClient } from "../../support/wire.ts";

export interface Scene {
  readonly site: FullSite;
  /** The peer of a bridge for `down/#` and `live0/#` to `live2/#`, without `keep`. */
  readonly relay: ScriptedPeer;
  readonly isFull: boolean;
  isFailing?: boolean;
  /** The connections that the broker must close when the state has ended. */
  readonly unanswered: WireClient[];
}

/** Runs on sound storage, and returns the attempt. That resolves to nothing if it has worked. */
type Action = (scene: Scene, id: string) => Attempt | Promise<Attempt>;
type Attempt = () => Promise<"refused" | "lost" | "no answer" | void>;

/** It fits into no gap that full storage has left. */
const LARGE = "x".repeat(20_000);
const BACKLOG = 12;
const DURABLE = { cleanStart: false };
const NARROW = { ...DURABLE, properties: { sessionExpiry: 3_600, receiveMaximum: 2 } };
/** It is not told that publishers are blocked. */
const CONSUMER = { properties: {} };
const PERSISTENT = { properties: { deliveryMode: 2 } };

async function mqtt({ site }: Scene, clientId: string, options = {}, version: Version = "5") {
  const { client, connack } = await site.mqtt(version, { clientId, ...options });
  assert.equal(connack.reasonCode, 0);
  return client;
}

async function listener(scene: Scene, filter: string, qos = 0, clientId = "", options = {}) {
  const client = await mqtt(scene, clientId, options);
  await subscribed(client, filter, qos);
  return client;
}

function verdictOf({ isFull }: Scene, code: number) {
  if (code < 0x80) return undefined;
  assert.equal(code, isFull ? 0x97 : 0x83);
  return "refused";
}

const withWill = (before: "new" | "leaves" | "is taken over"): Action => async (scene, id) => {
  const connect = () => mqtt(scene, id, { will: { topic: id, payload: "" } }, "3.1.1");
  const old = before === "new" ? undefined : await connect();
  return async () => {
    if (before === "leaves") await left(old);
    await pinged(await connect());
    await pinged(await connect());
  };
};

const begins = (version: Version): Action => ({ site }, clientId) => async () => {
  const { connack } = await site.mqtt(version, { clientId, ...DURABLE });
  if (connack.reasonCode !== 0 || connack.properties.sessionExpiry === 0) return "refused";
};

const resumes = (version: Version, will?: object): Action => async (scene, clientId) => {
  const first = await mqtt(scene, clientId, DURABLE, version);
  await subscribed(first, clientId, 0);
  await left(first);
  return async () => {
    const { client, connack } = await scene.site.mqtt(version, { clientId, will, ...DURABLE });
    if (connack.reasonCode !== 0) return "refused";
    assert.ok(connack.sessionPresent);
    await published(client, clientId, "wet", { qos: 0 });
    await client.expectPublish(clientId, "wet");
  };
};

/** A search among many values asks the index, which only the writer has. */
const readsValue = (prefix: string, others = 0): Action => async (scene, id) => {
  const client = await mqtt(scene, "");
  for (let n = 0; n < others; n++) {
    await published(client, `${prefix}/${n}`, "1", { qos: 0, retain: true });
  }
  await published(client, `${prefix}/last/${id}`, "on", { retain: true });
  return async () => {
    await subscribed(client, `${prefix}/+/${id}`);
    await client.expectPublish(`${prefix}/last/${id}`, "on");
  };
};

const repeats = (prefix: string, qos: number): Action => async (scene, id) => {
  const client = await listener(scene, `${prefix}/${id}`, qos, id, DURABLE);
  return () => subscribed(client, `${prefix}/${id}`, qos);
};

async function declares({ site }: Scene, id: string, durable: boolean): Promise<void> {
  const client = await site.amqp(CONSUMER);
  await client.call(amqp.exchangeDeclare(1, id, "direct", { durable }), "exchange.declare-ok");
  await client.declare(id, { durable });
  await client.call(amqp.queueBind(1, id, id, id), "bind-ok");
  await client.call(amqp.consume(1, id), "consume-ok");
}

const heard =
  (prefix: string, send: (scene: Scene, topic: string) => unknown): Action => async (scene, id) => {
    const client = await listener(scene, `${prefix}/${id}`);
    return async () => {
      await send(scene, `${prefix}/${id}`);
      await client.expectPublish();
    };
  };

/** The marker's answer follows the outcome of the publish. */
const atQos0 = (prefix: string): Action => async (scene, id) => {
  const topic = `${prefix}/${id}`;
  const client = await listener(scene, topic);
  return async () => {
    await published(client, topic, LARGE, { qos: 0, retain: prefix === "status" });
    await client.publish({ topic: "marker", qos: 1 });
    if ((await client.next()).type === "publish") return;
    await client.pingreq();
    if ((await client.next()).type !== "publish") return "lost";
  };
};

const toSessions = (oneIsAbsent: boolean): Action => async (scene, id) => {
  const reader = (name: string) => listener(scene, `plain/${id}`, 1, `${name}-${id}`, DURABLE);
  if (oneIsAbsent) await left(await reader("absent"));
  const client = await reader("reader");
  const publish = await stores("plain", 1)(scene, id);
  return async () => {
    if (await publish()) return "refused";
    await client.pingreq();
    if ((await client.next()).type !== "publish") return "lost";
  };
};

const stores =
  (prefix: string, qos: number, version: Version = "5"): Action => async (scene, id) => {
    const client = await mqtt(scene, id, {}, version);
    return async () => {
      await client.publish({
        topic: `${prefix}/${id}`,
        payload: LARGE,
        qos,
        retain: prefix === "status",
      });
      try {
        return verdictOf(scene, (await client.next()).reasonCode);
      } catch (error) {
        if (version === "5" || !(error instanceof ConnectionEnded)) throw error;
        return "refused";
      }
    };
  };

/** The marker's answer follows the outcome of the publish. */
const keeps =
  (prefix: string, qos: number, options: object = DURABLE): Action => async (scene, id) => {
    const client = await mqtt(scene, id, options);
    return async () => {
      await client.publish({ topic: `${prefix}/${id}`, payload: LARGE, qos, packetId: 1 });
      await client.publish({ topic: "marker", qos: 1, packetId: 2 });
      const { packetId, reasonCode } = await client.next();
      if (packetId === 1) return verdictOf(scene, reasonCode);
      scene.unanswered.push(client);
      return "no answer";
    };
  };

const drains = (prefix: string, qos: number): Action => async (scene, id) => {
  const topic = `${prefix}/${id}`;
  const client = await listener(scene, topic, qos, id, NARROW);
  const writer = await mqtt(scene, "");
  // The first two fill the window, so that no exchange at QoS 2 is open when the state begins.
  for (let n = 0; n < BACKLOG; n++) {
    await (qos === 1 || n < 2 ? published : publishedTwice)(writer, topic, "1");
  }
  return async () => void await takenAll(client, BACKLOG);
};

const dies = (retain: boolean, options = {}): Action => async (scene, id) => {
  const watcher = await listener(scene, id);
  const device = await mqtt(scene, id, {
    // A published Will frees its place in the session, and a waiting write must not fit there.
    will: { topic: id, payload: retain ? LARGE : "gone", qos: 1, retain },
    ...options,
  });
  return async () => {
    device.close();
    await watcher.expectPublish(id);
  };
};

const bridged = (qos: number): Action => (scene, id) => async () => {
  const publish = qos === 2 ? publishedTwice : published;
  await publish(await mqtt(scene, ""), `live${qos}/${id}`, LARGE, { qos });
  await until(
    "the bridge",
    () => scene.relay.all("publish").some(({ topic }) => topic.endsWith(id)),
  );
};

/** By the first words of their row. */
export const ACTIONS: Record<string, Action[]> = {
  "Ping, or connect": [
    (scene) => async () => pinged(await mqtt(scene, "")),
    ({ site }) => async () => (await site.amqp()).close(),
    async (scene, id) => {
      const client = await mqtt(scene, id, DURABLE);
      return () => published(client, "events/a", "1", { qos: 0 }).then(() => pinged(client));
    },
  ],
  "Connect with a Will": [withWill("new"), withWill("leaves"), withWill("is taken over")],
  "Begin a durable session": [begins("5"), begins("3.1.1")],
  "Resume a durable session": [resumes("3.1.1"), resumes("5")],
  "Resume it with a Will": [resumes("5", { topic: "gone", payload: "1" })],
  "Subscribe in a clean session": [
    readsValue("status", 600),
    readsValue("state"),
    async ({ site }, id) => {
      await site.post(`state/${id}`, "on", 1);
      return async () => assert.equal(await site.get(`state/${id}`), 200);
    },
  ],
  "Repeat a subscription": [
    repeats("plain", 0),
    repeats("plain", 1),
    repeats("events", 1),
    repeats("$share/crew/events", 1),
    (scene, id) => declares(scene, id, true).then(() => () => declares(scene, id, true)),
  ],
  "Add a durable subscription": [
    async (scene, id) => {
      const client = await mqtt(scene, id, DURABLE);
      return async () => {
        await client.subscribe({ subscriptions: [{ filter: id, qos: 1 }] });
        return verdictOf(scene, (await client.expect("suback")).reasonCodes[0]);
      };
    },
    async ({ site }, id) => {
      const client = await site.amqp();
      return async () => {
        await client.send(amqp.queueDeclare(1, id, { durable: true }));
        let got = await client.next();
        while (got.name.endsWith("blocked")) got = await client.next();
        if (got.name.endsWith("close")) return "refused";
      };
    },
  ],
  "Remove a durable subscription": [async (scene, id) => {
    const client = await listener(scene, id, 1, id, DURABLE);
    return async () => {
      await client.unsubscribe({ filters: [id] });
      return verdictOf(scene, (await client.expect("unsuback")).reasonCodes[0]);
    };
  }],
  "Publish at QoS 0 or 1 what nothing stores": [0, 1].flatMap((qos) => [
    heard("plain", async (scene, topic) => published(await mqtt(scene, ""), topic, "1", { qos })),
    heard("plain", ({ site }, topic) => site.post(topic, "1", qos)),
    heard("down", ({ relay }, topic) => relay.deliver(1, topic, "1", { qos })),
  ]).concat(
    bridged(0),
    heard("plain", async ({ site }, topic) => {
      await (await site.amqp()).send(amqp.publish(1, "amq.topic", topic.replace("/", "."), "1"));
    }),
  ),
  "Publish at QoS 1 or 2 to a": [bridged(1), bridged(2)],
  "Publish that while the link is down": [stores("cut", 1), stores("cut", 2)],
  "Publish at QoS 0 to a table": [atQos0("meter"), atQos0("up"), atQos0("status")],
  "Publish at QoS 0 to a channel": [atQos0("events"), atQos0("state")],
  "Publish at QoS 1 to durable sessions": [toSessions(true), toSessions(false)],
  "Publish at QoS 1 what is stored": [
    ...["events", "state", "jobs", "meter", "status", "up"].map((prefix) => stores(prefix, 1)),
    stores("events", 1, "3.1.1"),
    stores("plain", 2),
    ({ site, isFull }) => async () => {
      const status = await site.post("events/a", LARGE, 1);
      if (status === 200) return;
      assert.equal(status, isFull ? 507 : 503);
      return "refused";
    },
    ({ site }) => async () => {
      const client = await site.amqp();
      await client.call(amqp.confirmSelect(1), "select-ok");
      await client.send(amqp.publish(1, "amq.topic", "orders", LARGE, PERSISTENT));
      if ((await client.next()).name !== "ack") return "refused";
    },
  ],
  "Publish that over MQTT 5": [
    keeps("events", 1),
    keeps("up", 1, { properties: { sessionExpiry: 60 } }),
    keeps("meter", 1, { ...DURABLE, properties: {} }),
    keeps("plain", 2),
  ],
  "Bring in a message": [({ site: { peer } }, id) => async () => {
    const count = peer.all("puback").length + 1;
    peer.deliver(count, `state/bridged/${id}`, LARGE);
    await peer.got("puback", count);
  }],
  "Receive and acknowledge a session's backlog": [drains("plain", 1)],
  "Receive it at QoS 2": [drains("plain", 2)],
  "Receive and acknowledge a channel's records": [drains("events", 1)],
  "Receive and acknowledge AMQP messages": [async ({ site }, id) => {
    const writer = await site.amqp();
    await writer.declare(id, { durable: true });
    for (let n = 0; n < BACKLOG; n++) await writer.send(amqp.publish(1, "", id, "1", PERSISTENT));
    await writer.close();
    return async () => {
      const client = await site.amqp(CONSUMER);
      await client.call(amqp.qos(1, 2), "qos-ok");
      await client.call(amqp.consume(1, id), "consume-ok");
      for (let tag = 1; tag <= BACKLOG; tag++) {
        await client.deliveries(1);
        await client.send(amqp.ack(1, tag));
      }
    };
  }],
  "Declare, bind and consume": [async (scene, id) => {
    const client = await scene.site.amqp(CONSUMER);
    await client.declare(`old-${id}`);
    await client.send(amqp.publish(1, "", `old-${id}`, "1"));
    await client.get(`old-${id}`);
    return async () => {
      await declares(scene, id, false);
      await client.send(amqp.ack(1, 1));
      await client.call(amqp.qos(1, 1), "qos-ok");
      await client.close();
    };
  }],
  "Receive and acknowledge jobs": [async (scene) => {
    const client = await mqtt(scene, "");
    await published(client, "printing", "label");
    return async () => {
      await subscribed(client, "$saguin/queue/printing");
      const [{ properties: { responseTopic, correlationData } }] = await takenAll(client, 1);
      await published(client, responseTopic, "ack", { properties: { correlationData } });
      // A job that came back would be offered after a second.
      if (scene.isFailing) await client.expectSilence(1_500);
      await left(client);
    };
  }],
  "Die with a Will that nothing stores": [dies(false), dies(false, DURABLE)],
  "Die with a Will that is stored": [dies(true)],
  "Fire an": [heard("$SYS/alerts/leak/meter", async (scene, topic) => {
    await published(await mqtt(scene, ""), topic.slice(topic.indexOf("meter")), "wet", { qos: 0 });
  })],
};
