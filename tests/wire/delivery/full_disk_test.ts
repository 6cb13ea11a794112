/** A full disk is no configured bound, so nothing that was promised may be dropped for it. */
import assert from "node:assert/strict";
import { DiskFull, type PublishEntry } from "../../../src/storage/contract.ts";
import { acl } from "../../auth/support.ts";
import {
  connecting,
  durable,
  durableOn,
  held,
  left,
  nothingMore,
  published,
  readerOn,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { House, overBoth, property, testsWith } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

const SESSION_WRITES = ["sessions.begin", "sessions.save", "sessions.change", "sessions.end"];
/** A durable publisher then gets a code. `unanswered_test.ts` has the default, where it waits. */
const REFUSING = { mqtt: "wait_for_storage: false" };

overBoth(
  "D8.20 a full disk refuses what a session or a group is owed, whether it is away or not",
  { channels: "state: {type: latest}" },
  async (house) => {
    const away = await durableOn(house, "away", "away/#");
    await left(away);
    const { client: here } = await durable(house, "here");
    for (const filter of ["here/#", "$share/g/group/#", "$share/g/state/#"]) {
      await subscribed(here, filter);
    }
    using writer = await house.client({ clientId: "w" });
    for (const topic of ["away/x", "here/x", "group/x", "state/x"]) {
      for (const retain of [false, true]) {
        house.faults.refuse("submit", "disk", 1);
        await writer.publish({ topic, payload: "no", qos: 1, retain, packetId: 1 });
        await writer.expectPuback(1, 0x97);
      }
    }
    // The first goes ahead of the write that fails. The topic's next one does not.
    await here.expectPublish("here/x", "no");
    await nothingMore(here);
    assert.equal(house.counters.sessionDeliveriesDropped.get("storage_full") ?? 0, 0);
    here.close();
  },
);

overBoth("D8.20 a QoS 2 publish stays held while the disk is full", REFUSING, async (house) => {
  const reader = await durableOn(house, "reader", "t", { qos: 2 });
  const { client: writer } = await durable(house, "w");
  await held(writer, "t", "once", 1);
  house.faults.refuse("release", "disk", 1);
  await writer.pubrel(1);
  await writer.expectClose(0x97);
  const { client: again } = await durable(house, "w");
  await again.pubrel(1);
  await again.expectPubcomp(1);
  await taken(reader, "t", "once");
  await nothingMore(reader);
  for (const client of [reader, writer, again]) client.close();
});

overBoth("D8.20 a Will that a session is owed waits for room on the disk", {}, async (house) => {
  const reader = await durableOn(house, "reader", "gone");
  const will = { topic: "gone", payload: "device", qos: 1 } as const;
  const device = await house.client({ clientId: "device", will });
  house.faults.refuse("submit", "disk");
  device.close();
  await until("the refusal", () => house.counters.publishRefused.get("quota exceeded"));
  house.faults.clear();
  await house.time.pass(1_000);
  await taken(reader, "gone", "device");
  await nothingMore(reader);
  reader.close();
});

overBoth("D8.21 a retained QoS 0 publish that cannot be stored is delivered", {}, async (house) => {
  using reader = await readerOn(house, "r", "t", 0);
  using member = await readerOn(house, "m", "$share/g/t", 0);
  using writer = await house.client({ clientId: "w" });
  for (const kind of ["disk", "failed"] as const) {
    house.faults.refuse("submit", kind, 1);
    await published(writer, "t", kind, { qos: 0, retain: true });
    await published(writer, "t", "next", { qos: 0 });
    for (const client of [reader, member]) {
      await taken(client, "t", kind);
      await taken(client, "t", "next");
    }
  }
});

overBoth("D8.21 a durable subscriber gets retained values without the log", {}, async (house) => {
  using writer = await house.client({ clientId: "w" });
  for (const topic of ["t/a", "t/b"]) await published(writer, topic, "on", { retain: true });
  for (const kind of ["disk", "failed"] as const) {
    const { client } = await durable(house, kind);
    house.faults.refuse("submit", kind);
    await subscribed(client, "t/#");
    for (const topic of ["t/a", "t/b"]) assert.ok((await taken(client, topic, "on")).retain);
    await nothingMore(client);
    client.close();
  }
});

overBoth(
  "a stored session is resumed and drained on a full disk",
  {},
  async (house, provider) => {
    const client = await durableOn(house, "a", "t");
    await left(client);
    await house.away("a");
    using writer = await house.client({ clientId: "w" });
    for (let i = 0; i < 10; i++) await published(writer, "t", `${i}`);
    await house.settled();
    for (const place of SESSION_WRITES) house.faults.refuse(place, "disk");

    const back = await durable(house, "a", { expiry: 7_200, properties: { receiveMaximum: 2 } });
    assert.equal(back.present, true);
    for (let i = 0; i < 10; i++) await taken(back.client, "t", `${i}`);
    // Most clients subscribe again at every connect. Only a change has to be stored.
    await subscribed(back.client, "t");
    await back.client.subscribe({ subscriptions: [{ filter: "new", qos: 1 }] });
    await back.client.expectSuback(1, [0x97]);

    house.faults.clear();
    await house.time.pass(1_000);
    await house.settled();
    if (provider === "sqlite") {
      const [row] = house.rows("SELECT expiry, away_since FROM sessions WHERE client = 'a'");
      assert.deepEqual([row.expiry, row.away_since], [7_200, 0]);
    }
    back.client.close();
  },
);

overBoth(
  "MQTT 3.1.1 is refused a session that a full disk cannot keep",
  {},
  async (house) => {
    house.faults.refuse("sessions.begin", "disk");
    using old = await connecting(house, { clientId: "old", level: 4, cleanStart: false });
    await old.expectConnack(3);
    using told = await connecting(house, { clientId: "told", properties: { sessionExpiry: 60 } });
    assert.equal((await told.expectConnack()).properties.sessionExpiry, 0);
  },
);

overBoth("a session drains its channels and groups on a full disk", {
  channels: "events: {type: append}",
}, async (house) => {
  const filters = { "events/a": "events/a", "events/b": "$share/g/events/b", t: "$share/g/t" };
  using writer = await house.client({ clientId: "w" });
  for (const [topic, filter] of Object.entries(filters)) {
    const client = await durableOn(house, topic, filter);
    await left(client);
    await house.away(topic);
    for (let i = 0; i < 10; i++) await published(writer, topic, `${i}`);
  }
  await house.settled();
  for (const place of [...SESSION_WRITES, "events.savePosition"]) {
    house.faults.refuse(place, "disk");
  }
  for (const topic of Object.keys(filters)) {
    const { client } = await durable(house, topic, { properties: { receiveMaximum: 2 } });
    for (let i = 0; i < 10; i++) await taken(client, topic, `${i}`);
    client.close();
  }
  house.faults.clear();
});

/** Connects as the writer and sends PUBREL for packet 1, which the full disk refuses. */
async function refusedRelease(house: House): Promise<void> {
  using writer = (await durable(house, "w")).client;
  await writer.pubrel(1);
  await writer.expectClose(0x97);
}

async function holdOnFullDisk(house: House): Promise<void> {
  using writer = (await durable(house, "w")).client;
  await held(writer, "t", "once", 1);
  house.faults.refuse("release", "disk");
}

async function releaseWithSpace(house: House, reasonCode = 0): Promise<void> {
  house.faults.clear();
  using writer = (await durable(house, "w")).client;
  await writer.pubrel(1);
  await writer.expectPubcomp(1, reasonCode);
}

const ONE_MINUTE = { ...REFUSING, broker: "qos2: {expires_after: 1m}" };

overBoth("D8.20 a hold does not expire while its PUBREL is retried", ONE_MINUTE, async (house) => {
  using reader = await house.client({ clientId: "r", keepAlive: 0 });
  await subscribed(reader, "t", 2);
  await holdOnFullDisk(house);
  for (let i = 0; i < 4; i++) {
    await refusedRelease(house);
    await house.time.leap(50_000);
  }
  await releaseWithSpace(house);
  await taken(reader, "t", "once");
});

overBoth("D8.20 a hold expires once its client stops retrying", ONE_MINUTE, async (house) => {
  await holdOnFullDisk(house);
  await refusedRelease(house);
  await house.time.leap(60_000);
  await until("the hold to be dropped", () => house.counters.qos2Abandoned === 1);
  await releaseWithSpace(house, 0x92);
});

const CHANNELS = { channels: "state: {type: latest}\nevents: {type: append}\njobs: {type: queue}" };
const test = testsWith(CHANNELS);

for (const channel of ["state", "events"]) {
  const topic = `${channel}/x`;

  test(`D8.21 a full disk passes QoS 0 on to readers of ${channel}`, async (house) => {
    using reader = (await durable(house, "r")).client;
    await subscribed(reader, topic, 2);
    using writer = await house.client({ clientId: "w" });
    await subscribed(writer, topic, 0, { noLocal: true });
    await published(writer, topic, "before");
    await taken(reader, topic, "before");
    // A group makes the publish take another path, and gets only what is stored.
    for (const grouped of [false, true]) {
      using member = await house.client({ clientId: "m" });
      if (grouped) await subscribed(member, `$share/g/${topic}`, 0, { retainHandling: 2 });
      house.faults.refuse("submit", "disk", 1);
      await published(writer, topic, "live", { qos: 0, retain: grouped });
      const live = await taken(reader, topic, "live");
      assert.deepEqual([live.qos, live.retain, property(live, "saguin-offset")], [0, false, []]);
      await nothingMore(member);
    }
    for (const [kind, qos] of [["full", 0], ["failed", 0], ["disk", 1]] as const) {
      house.faults.refuse("submit", kind, 1);
      await writer.publish({ topic, payload: "no", qos, ...qos === 1 && { packetId: 1 } });
      if (qos === 1) await writer.expectPuback(1, 0x97);
      await nothingMore(writer);
    }
    await published(writer, topic, "after");
    assert.deepEqual(property(await taken(reader, topic, "after"), "saguin-offset"), ["2"]);
    await nothingMore(reader);
  });

  test(`D8.21 a burst of unstored publishes on ${channel} arrives whole`, async (house) => {
    using reader = await readerOn(house, "r", topic, 0);
    await nothingMore(reader);
    using writer = await house.client({ clientId: "w" });
    const payloads = Array.from({ length: 100 }, (_, i) => `${i} `.padEnd(5_000, "x"));
    // One failed commit refuses all of its publishes in the same turn of the event loop.
    const entries: PublishEntry[] = [];
    house.providers.get("store")!.submit = (entry) => void entries.push(entry);
    for (const payload of payloads) await published(writer, topic, payload, { qos: 0 });
    await until("the publishes", () => entries.length === payloads.length);
    for (const entry of entries) entry.settled(new DiskFull("the disk is full"));
    for (const payload of payloads) await taken(reader, topic, payload);
  });

  test(`D8.21 an unstored publish neither overtakes nor replaces what ${channel} has stored`, async (house) => {
    using reader = (await durable(house, "r", { properties: { receiveMaximum: 1 } })).client;
    await subscribed(reader, topic);
    using writer = await house.client({ clientId: "w" });
    for (const payload of ["1", "2"]) await published(writer, topic, payload);
    const first = await reader.expectPublish(topic, "1");
    house.faults.refuse("submit", "disk", 1);
    await published(writer, topic, "live", { qos: 0 });
    await nothingMore(reader);
    assert.equal(house.counters.deliveriesDropped, 1);
    await reader.puback(first.packetId);
    await taken(reader, topic, "2");
    await nothingMore(reader);
  });
}

Deno.test("D8.20 a retried PUBREL writes its row to another provider once", async () => {
  await using house = await House.open({
    ...REFUSING,
    provider: "memory",
    otherProviders: ({ database }) => `tables: {type: sqlite, file_path: ${database}}`,
    ingest: "storage: tables\nroutes: ['t:readings']",
  });
  await holdOnFullDisk(house);
  for (let i = 0; i < 3; i++) await refusedRelease(house);
  await releaseWithSpace(house);
  assert.equal(house.rows("SELECT * FROM readings").length, 1);
});

Deno.test("D8.21 an unstored publish reaches nobody whom the ACL denies its topic", async () => {
  await using house = await House.open({ ...CHANNELS, provider: "memory" });
  const channels = ["state", "events"];
  const grants = channels.map((name) => `{channel: ${name}, allow: [read, write]}`);
  const load = (...rules: string[]) =>
    house.broker.access.replace(acl(`roles: {r: [${rules}]}\nanonymous: [r]`, house.configuration));
  load(...grants);
  using reader = await house.client({ clientId: "r" });
  using writer = await house.client({ clientId: "w" });
  for (const name of channels) await subscribed(reader, `${name}/#`, 0);
  load(...grants, "{topic: +/secret, deny: [read]}");
  await nothingMore(reader);
  house.faults.refuse("submit", "disk");
  for (const name of channels) {
    for (const level of ["secret", "open"]) {
      await published(writer, `${name}/${level}`, level, { qos: 0 });
    }
    await taken(reader, `${name}/open`, "open");
  }
});

/** Gives everybody the channel `state`, except for the topics that `denials` name. */
function loadStateAcl(house: House, ...denials: string[]): void {
  const rules = ["{channel: state, allow: [write, read]}", ...denials];
  house.broker.access.replace(acl(`roles: {r: [${rules}]}\nanonymous: [r]`, house.configuration));
}

const DENY_SECRET = "{topic: +/secret, deny: [read]}";

test("D13.12 a reload sends no stored value after an unstored one", async (house) => {
  loadStateAcl(house);
  using reader = await house.client({ clientId: "r" });
  using writer = await house.client({ clientId: "w" });
  await subscribed(reader, "state/#", 0);
  loadStateAcl(house, DENY_SECRET);
  await published(writer, "state/secret", "withheld");
  await published(writer, "state/open", "old");
  await taken(reader, "state/open", "old");
  house.faults.refuse("submit", "disk", 1);
  await published(writer, "state/open", "new", { qos: 0 });
  await taken(reader, "state/open", "new");
  loadStateAcl(house);
  await taken(reader, "state/secret", "withheld");
  await nothingMore(reader);

  // A later stored value of the topic is read back like any other.
  loadStateAcl(house, "{topic: +/open, deny: [read]}");
  await published(writer, "state/open", "newest");
  await nothingMore(reader);
  loadStateAcl(house);
  await taken(reader, "state/open", "newest");
});

overBoth(
  "a changed prefetch is refused on a full disk, and a repeated one is granted",
  { channels: "jobs:\n  type: queue" },
  async (house) => {
    const { client } = await durable(house, "a");
    using worker = client;
    const ask = async (prefetch: string, code: number) => {
      await worker.subscribe({
        subscriptions: [{ filter: "$saguin/queue/jobs", qos: 1 }],
        properties: { userProperties: [["saguin-prefetch", prefetch]] },
      });
      await worker.expectSuback(1, [code]);
    };
    await ask("2", 1);
    for (const place of SESSION_WRITES) house.faults.refuse(place, "disk");
    await ask("2", 1);
    await ask("5", 0x97);
  },
);
