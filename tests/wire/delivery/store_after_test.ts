/** The direct way of `broker.session.store_after`. The clock stands still unless a test moves it. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import {
  durable,
  nothingMore,
  pinged,
  published,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { House, type HouseOptions } from "../../support/house.ts";
import { type ConnectOptions, encodeDisconnect } from "../../support/mqtt_bytes.ts";
import { WireClient } from "../../support/wire.ts";

const KEY_MS = 50;

/** A broker with the key, a durable subscriber `hub` of `t/#` and a publisher. */
class Day implements AsyncDisposable {
  hub!: WireClient;
  device!: WireClient;
  readonly #clients: WireClient[] = [];
  #packetId = 0;

  private constructor(readonly house: House) {}

  static async open(options: HouseOptions = {}, hub: ConnectOptions = {}): Promise<Day> {
    const broker = `session: {store_after: ${KEY_MS}ms}`;
    const day = new Day(await House.open({ broker, ...options }));
    day.hub = await day.subscriber("hub", hub);
    day.device = await day.client("device");
    return day;
  }

  async client(clientId: string): Promise<WireClient> {
    this.#clients.push(await this.house.client({ clientId }));
    return this.#clients.at(-1)!;
  }

  async resumed(clientId: string, options: ConnectOptions = {}, house = this.house) {
    this.#clients.push((await durable(house, clientId, options)).client);
    return this.#clients.at(-1)!;
  }

  async subscriber(clientId: string, options: ConnectOptions = {}): Promise<WireClient> {
    const client = await this.resumed(clientId, options);
    await subscribed(client, "t/#");
    return client;
  }

  /** Publishes at QoS 1, and returns the packet identifier without waiting for the answer. */
  async send(payload: string, from = this.device): Promise<number> {
    await from.publish({ topic: "t/x", payload, qos: 1, packetId: ++this.#packetId });
    return this.#packetId;
  }

  /** The hub acknowledges a message after `ms`. Returns the way that the message took. */
  async exchange(ms: number, from = this.device): Promise<string> {
    const before = this.ways;
    const id = await this.send("reading", from);
    const { packetId } = await this.hub.expectPublish("t/x", "reading");
    await this.house.time.pass(ms);
    await this.hub.puback(packetId);
    await pinged(this.hub);
    await from.expectPuback(id);
    return Object.keys(this.ways).find((way) => this.ways[way] !== before[way])!;
  }

  get ways(): Record<string, number> {
    return Object.fromEntries(this.house.counters.storeAfter.entries());
  }

  get commits(): number {
    return this.house.providers.get("store")!.statistics().commits;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const client of this.#clients) client.close();
    await this.house[Symbol.asyncDispose]();
  }
}

Deno.test("D8.25 a publisher is answered after the last subscriber, and nothing is written", async () => {
  await using day = await Day.open();
  const second = await day.subscriber("second", { level: 4 });
  const clean = await day.client("clean");
  await subscribed(clean, "t/#");
  const member = await day.client("member");
  await subscribed(member, "$share/g/t/#");
  await day.house.time.pass(1_000);
  const { commits } = day;
  assert.ok(commits > 0);
  const id = await day.send("one");
  await taken(day.hub, "t/x", "one");
  await clean.expectPublish("t/x", "one");
  await member.expectPublish("t/x", "one");
  await pinged(day.hub);
  await nothingMore(day.device);
  await taken(second, "t/x", "one");
  await day.device.expectPuback(id);
  await day.house.time.pass(10_000);
  await day.house.settled();
  assert.equal(day.commits, commits);
  assert.deepEqual(day.ways, { direct: 1 });
  assert.equal(day.house.broker.publisher.direct.waiting.bytes, 0);
});

Deno.test("D8.40 no packet identifier returns soon: on either way, after a reconnect or after a kill", async () => {
  await using day = await Day.open();
  const ids: number[] = [];
  const commands = async (hub: WireClient, device: WireClient, retain = false) => {
    for (let i = 0; i < 5; i++) {
      await device.publish({ topic: "t/x", payload: "OPEN", qos: 1, packetId: 1, retain });
      ids.push((await taken(hub, "t/x", "OPEN")).packetId);
      await device.expectPuback(1);
    }
  };
  await commands(day.hub, day.device);
  await commands(day.hub, day.device, true);
  await pinged(day.hub);
  await commands(await day.resumed("hub"), day.device);
  assert.deepEqual(day.ways, { direct: 10 });

  await using killed = await day.house.killed();
  await killed.time.pass(1_000);
  using device = await killed.client({ clientId: "device" });
  await commands(await day.resumed("hub", {}, killed), device);
  assert.equal(killed.counters.storeAfter.get("direct"), 5);
  assert.deepEqual(ids, [...new Set(ids)]);
});

Deno.test("D8.26 a late write keeps the packet identifier, and the position of who has acknowledged", async () => {
  await using day = await Day.open();
  const slow = await day.subscriber("slow");
  const [earlier, id] = [await day.send("earlier"), await day.send("late")];
  const first = await slow.expectPublish("t/x", "earlier");
  const { packetId } = await slow.expectPublish("t/x", "late");
  await slow.puback(first.packetId);
  await taken(day.hub, "t/x", "earlier");
  await taken(day.hub, "t/x", "late");
  await day.device.expectPuback(earlier);
  await pinged(day.hub);
  await day.house.time.pass(KEY_MS - 1);
  await nothingMore(day.device);
  await day.house.time.pass(1);
  await day.device.expectPuback(id);
  await nothingMore(slow);
  assert.deepEqual(day.ways, { direct: 1, stored_late: 1 });

  await using killed = await day.house.killed();
  await day.house.restart();
  for (const house of [killed, day.house]) {
    const again = await (await day.resumed("slow", {}, house)).expectPublish("t/x", "late");
    assert.deepEqual([again.packetId, again.dup], [packetId, true]);
  }
  await nothingMore(await day.resumed("hub"));
});

Deno.test("a late write shares one commit with the publish that causes it, after the commit interval", async () => {
  const providerKeys = "publish_commit_interval: 1s\npublish_commit_max_records: 3";
  await using day = await Day.open({ providerKeys, channels: "log: {type: append}" });
  await day.house.time.pass(1_000);
  await day.house.settled();
  const { commits } = day;
  const id = await day.send("waiting");
  const record = { topic: "log/x", payload: "record", qos: 1 };
  await day.device.publish({ ...record, packetId: 8 });
  const { packetId } = await day.hub.expectPublish("t/x", "waiting");
  await pinged(day.device);
  // A delivery that is still open after that commit would need a second one, for its row.
  await day.hub.puback(packetId);
  await pinged(day.hub);
  await day.device.publish({ ...record, packetId: 9 });
  for (const each of [id, 8, 9]) await day.device.expectPuback(each);
  assert.deepEqual([day.commits - commits, day.ways], [1, { stored_late: 1 }]);
});

Deno.test("a stored publish causes a late write only while a message of its own client waits", async () => {
  await using day = await Day.open({ channels: "log: {type: append}" });
  const other = await day.client("other");
  assert.equal(await day.exchange(0), "direct");
  const [first] = [await day.send("first", other), await day.send("second", other)];
  await taken(day.hub, "t/x", "first");
  await other.expectPuback(first);
  await day.hub.expectPublish("t/x", "second");

  await published(day.device, "log/x", "record");
  assert.deepEqual(day.ways, { direct: 2 });
  await other.publish({ topic: "log/x", payload: "record", qos: 1, packetId: 99 });
  await other.expectPuback(first + 1);
  assert.deepEqual(day.ways, { direct: 2, stored_late: 1 });
});

Deno.test("no crash repeats a stored message after a newer one that was answered without a write", async () => {
  await using day = await Day.open();
  await published(day.device, "t/x", "on", { retain: true });
  await taken(day.hub, "t/x", "on");
  assert.equal(await day.exchange(0), "direct");
  await using killed = await day.house.killed();
  await nothingMore(await day.resumed("hub", {}, killed));
});

const OCCASIONS: Record<string, (day: Day) => Promise<unknown>> = {
  "its subscriber disconnects": (day) => Promise.resolve(day.hub.close()),
  "its subscriber's session is taken over": (day) => day.resumed("hub"),
  "another message enters the log": async (day) =>
    published(await day.client("other"), "t/y", "retained", { retain: true }),
  "a durable session subscribes": (day) => day.subscriber("new"),
  "its connection publishes to a channel": ({ device }) =>
    device.publish({ topic: "log/x", payload: "record" }),
  "its connection publishes at QoS 2": ({ device }) =>
    device.publish({ topic: "elsewhere", payload: "held", qos: 2, packetId: 99 }),
  "its connection unsubscribes": ({ device }) => device.unsubscribe({ filters: ["elsewhere"] }),
  "its connection disconnects": ({ device }) => device.send(encodeDisconnect()),
  "a reload removes the key": ({ house: { broker, configuration } }) => {
    const session = { ...configuration.session, storeAfterMs: undefined };
    return Promise.resolve(broker.reconfigure({ ...configuration, session }, undefined));
  },
  "the broker stops": ({ house }) => house.restart(),
};

for (const [occasion, happen] of Object.entries(OCCASIONS)) {
  Deno.test(`D8.27 a waiting message is stored at once when ${occasion}`, async () => {
    await using day = await Day.open({ channels: "log: {type: append}" });
    const id = await day.send("waiting");
    const { packetId } = await day.hub.expectPublish("t/x", "waiting");
    await happen(day);
    await day.device.expectPuback(id);
    assert.equal(day.ways.stored_late, 1);
    await using killed = await day.house.killed();
    const again = await (await day.resumed("hub", {}, killed)).expectPublish("t/x", "waiting");
    assert.deepEqual([again.packetId, again.dup], [packetId, true]);
    await nothingMore(await day.resumed("new", {}, killed));
  });
}

Deno.test("a client that publishes to its own subscription waits for the key and one write at most", async () => {
  await using day = await Day.open();
  const { hub, house } = day;
  // This client reads its delivery, but acknowledges nothing before it has its own PUBACK.
  const id = await day.send("to myself", hub);
  const { packetId } = await hub.expectPublish("t/x", "to myself");
  await house.time.pass(KEY_MS);
  await hub.expectPuback(id);
  await hub.puback(packetId);
  // The broker reads no acknowledgement behind a SUBSCRIBE, so it does not wait for one.
  const next = await day.send("before a SUBSCRIBE", hub);
  await hub.subscribe({ subscriptions: [{ filter: "other", qos: 1 }] });
  await hub.expectPublish("t/x", "before a SUBSCRIBE");
  await hub.expectPuback(next);
  await hub.expectSuback(1, [1]);
  assert.deepEqual(day.ways, { stored_late: 2 });
});

Deno.test("clients that answer a message before they acknowledge it wait for the key and one write at most", async () => {
  await using day = await Day.open();
  const asker = await day.resumed("asker");
  await subscribed(asker, "answers");
  const question = await day.send("question", asker);
  await day.hub.expectPublish("t/x", "question");
  await day.hub.publish({ topic: "answers", payload: "answer", qos: 1, packetId: 7 });
  // Now each waits for its own PUBACK before it acknowledges the other's message.
  await asker.expectPublish("answers", "answer");
  await day.house.time.pass(KEY_MS);
  await asker.expectPuback(question);
  await day.hub.expectPuback(7);
});

Deno.test("a session that keeps missing the deadline gets the stored way until it is quick again", async () => {
  await using day = await Day.open();
  const ways = [];
  for (const ms of [200, 0, 0, 200, 200, 200, 200, 0, 0, 0, 0]) {
    ways.push(await day.exchange(ms));
    await day.house.time.pass(2_000);
  }
  const late = "stored_late";
  const slow = Array(5).fill("stored");
  assert.deepEqual(ways, [late, "direct", "direct", late, late, ...slow, "direct"]);
});

Deno.test("a publisher that waits for a tenth of its time goes the stored way while it is busy", async () => {
  await using day = await Day.open();
  const ways = [];
  for (let i = 0; i < 50; i++) ways.push(await day.exchange(30));
  assert.deepEqual(ways, [...Array(4).fill("direct"), ...Array(46).fill("stored")]);
  assert.equal(await day.exchange(30, await day.client("calm")), "direct");
  await day.house.time.pass(1_000);
  for (let i = 0; i < 10; i++) {
    assert.equal(await day.exchange(30), "direct");
    await day.house.time.pass(470);
  }
});

Deno.test("a burst that fills a window goes the stored way, in order", async () => {
  await using day = await Day.open({}, { properties: { receiveMaximum: 2 } });
  const ids = [];
  for (const payload of "abcd") ids.push(await day.send(payload));
  for (const id of ids) await day.device.expectPuback(id);
  for (const payload of "abcd") await taken(day.hub, "t/x", payload);
  await nothingMore(day.hub);
  assert.deepEqual(day.ways, { stored_late: 2, stored: 2 });
});

Deno.test("a session with a Receive Maximum of 1 returns to the direct way after a stored message", async () => {
  await using day = await Day.open({}, { properties: { receiveMaximum: 1 } });
  assert.equal(await day.exchange(KEY_MS), "stored_late");
  await day.house.settled();
  assert.equal(await day.exchange(0), "direct");
});

Deno.test("what waits is bounded, and counts as memory", async () => {
  await using day = await Day.open({ limits: "session_queue_bytes: 16MiB" });
  const { waiting } = day.house.broker.publisher.direct;
  const large = "x".repeat(400_000);
  for (const name of ["first", "second"]) {
    await day.send(large, await day.client(name));
    await day.hub.expectPublish("t/x");
  }
  assert.ok(waiting.bytes > 2 * large.length);
  await day.device.expectPuback(await day.send(large));
  assert.deepEqual(day.ways, { stored_late: 2, stored: 1 });
});

Deno.test("a failed late write refuses the publish", async () => {
  await using day = await Day.open();
  const { house, hub, device } = day;
  for (const [kind, code] of [["failed", 0x83], ["disk", 0x97], ["full", 0x97]] as const) {
    house.faults.refuse("submit", kind, 1);
    const id = await day.send(kind);
    const { packetId } = await hub.expectPublish("t/x", kind);
    await house.time.pass(KEY_MS);
    await device.expectPuback(id, code);
    await hub.puback(packetId);
    await pinged(hub);
    await house.time.pass(1_000);
    for (let i = 0; i < 2; i++) assert.equal(await day.exchange(0), "direct");
  }
});

Deno.test("a message that anything else keeps, or that an absent session is owed, is stored first", async () => {
  await using day = await Day.open({ ingest: "routes: [{filter: t/table, table: readings}]" });
  await published(day.device, "t/table", "{}");
  await published(day.device, "t/x", "retained", { retain: true });
  await subscribed(await day.resumed("member"), "$share/g/t/shared");
  await published(day.device, "t/shared", "for a durable group");
  assert.deepEqual(day.ways, {});
  (await day.subscriber("away")).close();
  await day.house.away("away");
  await published(day.device, "t/x", "for an absent session");
  assert.deepEqual(day.ways, { stored: 1 });
});

Deno.test("with sessions in memory, the key changes nothing", async () => {
  await using day = await Day.open({ provider: "memory" });
  await published(day.device, "t/x", "answered at once");
  await taken(day.hub, "t/x", "answered at once");
  assert.deepEqual(day.ways, {});
});

Deno.test("a reload switches the key on, and a stop answers what waits", async () => {
  await using broker = await BrokerProcess.start((place) => configurationText(place));
  const session = { clientId: "hub", level: 4, cleanStart: false } as const;
  using hub = await WireClient.connected(broker.port, session);
  await subscribed(hub, "t/#");
  broker.configure((place) => configurationText(place, { broker: "session: {store_after: 1m}" }));
  broker.signal("SIGHUP");
  await broker.line(/reloaded/);
  using device = await WireClient.connected(broker.port, { clientId: "device" });
  await device.publish({ topic: "t/x", payload: "waiting", qos: 1, packetId: 1 });
  const { packetId } = await hub.expectPublish("t/x", "waiting");
  await pinged(device);
  assert.equal((await broker.stop()).code, 0);
  await device.expectPuback(1);
  await broker.startAgain();
  using again = await WireClient.connected(broker.port, session);
  assert.equal((await again.expectPublish("t/x", "waiting")).packetId, packetId);
});
