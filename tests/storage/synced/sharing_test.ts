/** Which publishes wait to share a commit. A real connection's guess drives the rule, on a manual clock. */
import assert from "node:assert/strict";
import { Patience } from "../../../src/broker/publishing/patience.ts";
import { SharedCommits } from "../../../src/storage/database/writes/shared_commits.ts";
import { newMessage } from "../../../src/storage/record.ts";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { ManualTime } from "../../broker/rig.ts";
import { until } from "../../support/wait.ts";
import { CardSite } from "./site.ts";

/** A site whose commit and flush take 5 ms together, and which is kept busy by 50 readings a second. */
class Site implements Disposable {
  readonly time = new ManualTime();
  commits = 0;
  longestWaitMs = 0;
  #queued: (() => void)[] = [];
  #isWriting = false;
  readonly #sharing: SharedCommits;

  constructor(flushIntervalMs = 150) {
    this.#sharing = new SharedCommits(flushIntervalMs, this.time, this.time, () => {});
  }

  connect() {
    const patience = new Patience(this.time, this.time, {
      endSharing: () => this.#queued.length > 0 && this.#sharing.end(),
    });
    const client = {
      unanswered: 0,
      publish: (properties = {}, channel?: { kind: string }) => {
        const sentAt = this.time.monotonic();
        patience.sent();
        client.unanswered++;
        this.#sharing.add({ patient: patience.mayWait(newMessage({ properties }), channel) });
        this.#queued.push(() => {
          patience.answered();
          client.unanswered--;
          this.longestWaitMs = Math.max(this.longestWaitMs, this.time.monotonic() - sentAt);
        });
      },
    };
    return client;
  }

  /** @param each runs at every millisecond */
  pass(ms: number, each: (now: number) => void = () => {}): void {
    for (let passed = 0; passed < ms; passed++) {
      each(this.time.monotonic());
      this.#commitIfDue();
      this.time.passAtOnce(1);
    }
  }

  #commitIfDue(): void {
    if (this.#isWriting || this.#queued.length === 0 || this.#sharing.waits) return;
    const batch = this.#queued.splice(0);
    this.#sharing.next(false);
    this.#isWriting = true;
    this.commits++;
    this.time.after(5, () => {
      this.#isWriting = false;
      for (const answer of batch) answer();
    });
  }

  /** Lets 100 devices report in turn, and returns the function that goes on with that. */
  devices(gapMs: number, readings = 1): (now: number) => void {
    const devices = Array.from({ length: 100 }, () => this.connect());
    let next = 0;
    const report = (now: number) => {
      if (now % gapMs !== 0) return;
      const device = devices[next++ % devices.length];
      for (let i = 0; i < readings; i++) device.publish();
    };
    this.pass(100 * gapMs + 1_000, report);
    this.commits = this.longestWaitMs = 0;
    return report;
  }

  /** Returns how long the client's publishes take beside the devices. */
  timeOf(client: { unanswered: number }, devices: (now: number) => void): number {
    const began = this.time.monotonic();
    while (client.unanswered > 0) this.pass(1, devices);
    return this.time.monotonic() - began;
  }

  [Symbol.dispose](): void {
    this.time.stop();
  }
}

/** A publish that does not wait may still find a write under way. */
const AT_ONCE_MS = 11;

for (const readings of [1, 3]) {
  Deno.test(`X43 devices that send ${readings} at a time share a commit for each 150 ms`, () => {
    using site = new Site(1_000);
    site.pass(15_000, site.devices(20, readings));
    assert.ok(site.commits <= 101, `${site.commits} commits`);
    assert.ok(site.longestWaitMs > 100 && site.longestWaitMs <= 156, `${site.longestWaitMs} ms`);
  });
}

Deno.test("X43 a shorter flush_interval shortens the wait", () => {
  using site = new Site(50);
  site.pass(5_000, site.devices(20));
  assert.ok(site.longestWaitMs > 30 && site.longestWaitMs <= 56, `${site.longestWaitMs} ms`);
});

Deno.test("X43 nobody waits on a site with fewer than five promised messages a second", () => {
  using site = new Site();
  const [first, second] = [site.connect(), site.connect()];
  site.pass(20_000, (now) => {
    if (now % 600 === 0) first.publish();
    if (now % 600 === 30) second.publish();
  });
  assert.equal(site.longestWaitMs, 5);
});

Deno.test("X43 a first publish, a job and a request never wait", () => {
  using site = new Site();
  const devices = site.devices(20);
  const client = site.connect();
  const urgent = [
    [],
    [{}, { kind: "queue" }],
    [{ responseTopic: "r" }],
    [{
      correlationData: new Uint8Array(1),
    }],
  ];
  for (const publish of urgent) {
    client.publish(...publish);
    assert.ok(site.timeOf(client, devices) <= AT_ONCE_MS);
    site.pass(630, devices);
  }
  client.publish();
  assert.ok(site.timeOf(client, devices) > 50);
});

Deno.test("X43 a client that awaits each answer waits only a few times after its burst", () => {
  using site = new Site();
  const devices = site.devices(20);
  const client = site.connect();
  for (let i = 0; i < 1_000; i++) client.publish();
  site.timeOf(client, devices);
  const times = Array.from({ length: 200 }, () => (client.publish(), site.timeOf(client, devices)));
  assert.ok(times.filter((ms) => ms > AT_ONCE_MS).length <= 3, `${times}`);
});

Deno.test("X43 a client that awaits batches of varying sizes waits only a few times", () => {
  using site = new Site();
  const devices = site.devices(20);
  const client = site.connect();
  const times = Array.from({ length: 40 }, (_, n) => {
    for (let i = 0; i <= n * 7 % 20; i++) client.publish();
    return site.timeOf(client, devices);
  });
  assert.ok(times.filter((ms) => ms > AT_ONCE_MS).length <= 3, `${times}`);
});

Deno.test("X43 the end of a backlog does not wait, although it leaves room in the window", () => {
  using site = new Site();
  const client = site.connect();
  let left = 205;
  site.pass(80, () => {
    for (; left > 0 && client.unanswered < 20; left--) client.publish();
  });
  assert.deepEqual([left, client.unanswered], [0, 0]);
});

Deno.test("X43 one connection that does not await its answers shares commits with itself", () => {
  using site = new Site();
  const gateway = site.connect();
  const states = (now: number) =>
    void ([0, 3, 40, 50, 81].includes(now % 100) && gateway.publish());
  site.pass(5_000, states);
  site.commits = 0;
  site.pass(15_000, states);
  assert.ok(site.commits <= 150, `${site.commits} commits for 750 messages`);
});

/** Returns whether each entry that `send` has submitted may wait. */
async function patienceOf(site: CardSite, send: () => Promise<unknown>): Promise<boolean[]> {
  const provider = site.broker.providers.get("store");
  const seen: boolean[] = [];
  provider.submit = (entry) => {
    seen.push(entry.patient === true);
    Object.getPrototypeOf(provider).submit.call(provider, entry);
  };
  site.server.time.passAtOnce(500);
  await send();
  delete provider.submit;
  return seen;
}

Deno.test("X43 the publishes of a silent MQTT device may wait, unless somebody waits for them", async () => {
  await using site = await CardSite.start();
  await (await site.client("away", "hall/#")).disconnect();
  await site.client("screen", "meter/#", 0, {});
  const device = await site.client("device", undefined, 0, {});
  const publish = (topic: string, more = {}) =>
    patienceOf(site, async () => {
      await device.publish({ topic, payload: '{"n":1}', qos: 1, ...more });
      if ((await device.next()).type !== "pubrec") return;
      await device.pubrel(1);
      await device.expectPubcomp(1);
    });
  assert.deepEqual(await publish("log/first"), [false]);
  for (const topic of ["log/power", "meter/power", "hall/door"]) {
    assert.deepEqual(await publish(topic), [true], topic);
  }
  assert.deepEqual(await publish("state/door", { retain: true }), [true]);
  assert.deepEqual(await publish("log/power", { qos: 2 }), [true, false]);
  assert.deepEqual(await publish("meter/power", { qos: 2 }), [false, false]);
  assert.deepEqual(await publish("jobs/print"), [false]);
  assert.deepEqual(await publish("log/ask", { properties: { responseTopic: "r" } }), [false]);
});

Deno.test("X43 the publishes of a silent AMQP device may wait, unless they enter a queue", async () => {
  await using site = await CardSite.start();
  const client = await site.amqp();
  await client.declare("work", { durable: true });
  await client.call(amqp.confirmSelect(1), "select-ok");
  const publish = (exchange: string, key: string) =>
    patienceOf(
      site,
      () =>
        client.call(amqp.publish(1, exchange, key, "1", { properties: amqp.PERSISTENT }), "ack"),
    );
  assert.deepEqual(await publish("amq.topic", "log.power"), [false]);
  assert.deepEqual(await publish("amq.topic", "log.power"), [true]);
  assert.deepEqual(await publish("", "work"), [false]);
});

Deno.test("X43 whatever must follow a waiting publish ends its wait", async () => {
  await using site = await CardSite.start();
  const provider = site.broker.providers.get("store");
  const device = await site.client("device", undefined, 0, {});
  await device.publish({ topic: "log/first", qos: 1 });
  await device.expectPuback(1);
  site.server.time.passAtOnce(500);
  let ended = 0;
  provider.endSharing = () => ended++;
  site.card.stall();
  await device.publish({ topic: "log/power", qos: 1 });
  await device.subscribe({ subscriptions: [{ filter: "hall/#", qos: 0 }] });
  await until("the end of the wait", () => ended > 0);
});
