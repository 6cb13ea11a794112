/** Which losses to retention raise `reader_passed`, whom it names, and how often. */
import assert from "node:assert/strict";
import { ReaderLosses } from "../../src/broker/drops/reader_losses.ts";
import { Receiver } from "../bridge/receiver.ts";
import { ManualTime } from "../broker/rig.ts";
import { left } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { DAY, HOUR, MINUTE, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import type { WireClient } from "../support/wire.ts";
import { LossSite } from "./loss_site.ts";

const GROUP = "$share/desk/log/a";
const SLOW = { receiveMaximum: 1 };
const TEXT = "Retention of log is deleting records that a reader has not read";

const about = (...names: string[]) =>
  `${TEXT}. They were for ${names.map((name) => `"${name}"`).join(", ")}`;

class Site extends LossSite {
  static open(options = {}, keys = "retention_bytes: 64KiB"): Promise<Site> {
    const channels = `log: {type: append, ${keys}}`;
    return new Site("reader_passed/log", { channels, ...options }).opened();
  }

  get store() {
    return this.broker.providers.get("store").append("log");
  }

  /** Publishes records of 10 kB, and waits until retention has left six. */
  async overflow(count: number, topic = "log/a"): Promise<void> {
    await this.send(topic, count);
    await until("retention", async () => {
      await this.time.pass(SECOND);
      return this.store.bytes() <= 64 * 1024;
    });
  }

  /** Acknowledges all that is left, up to a record that it publishes. */
  async catchUp(reader: WireClient): Promise<void> {
    await this.publish(["log/a", "end"]);
    for (let length = Infinity; length > 100;) {
      const { packetId, payload } = await reader.expect("publish");
      await reader.puback(packetId);
      length = payload.length;
    }
  }

  async leave(reader: WireClient, clientId = "billing"): Promise<void> {
    await left(reader);
    await until("the absence", () => this.broker.sessions.get(clientId).link === undefined);
  }

  async severities(): Promise<string[]> {
    const { problems } = await this.answer("overview/status");
    return problems.filter(({ kind }) => kind === "reader_passed").map(({ severity }) => severity);
  }
}

const READERS = [["log/a", "billing", "mqtt:billing"], [GROUP, GROUP, "group:desk/log/a"]];

for (const [filter, name, position] of READERS) {
  for (const provider of ["sqlite", "memory"]) {
    Deno.test(`a connected reader of ${filter} that falls behind retention is told at once and for an hour, on ${provider}`, async () => {
      await using site = await Site.open({ provider });
      using reader = await site.subscriber("billing", filter, SLOW);
      await site.overflow(20);
      assert.deepEqual(await site.alerts(0), [about(name)]);
      await site.catchUp(reader);
      assert.deepEqual(await site.alerts(55 * MINUTE), []);
      assert.deepEqual(await site.alerts(5 * MINUTE), ["resolved"]);
      assert.deepEqual(await site.severities(), []);
    });
  }

  Deno.test(`an absent reader of ${filter} raises it once for each absence, also across restarts`, async () => {
    await using site = await Site.open();
    await site.visit("billing", filter);
    await site.overflow(10);
    assert.deepEqual(await site.alerts(0), [about(name)]);
    await site.restart();
    await site.overflow(10);
    assert.deepEqual(await site.alerts(50 * MINUTE), []);
    assert.deepEqual(await site.alerts(10 * MINUTE), ["resolved"]);
    await site.crash(DAY);
    await site.overflow(10);
    assert.deepEqual(await site.alerts(), []);
    assert.deepEqual(await site.severities(), ["warning"]);

    // The return passes the gap that was told, and is no news.
    const back = await site.connect("billing");
    await site.catchUp(back);
    await site.leave(back);
    assert.deepEqual(await site.alerts(), []);
    await site.overflow(10);
    assert.deepEqual(await site.alerts(0), [about(name)]);
    using _again = await site.connect("billing");
    assert.deepEqual(await site.alerts(), ["resolved"]);
  });

  Deno.test(`a new reader of ${filter}, and one that seeks, lose old records without an alert`, async () => {
    await using site = await Site.open();
    await site.overflow(20);
    using reader = await site.subscriber("billing", filter, SLOW);
    await site.overflow(3);
    assert.deepEqual(await site.alerts(2 * MINUTE), []);
    await site.catchUp(reader);
    await site.leave(reader);
    const seek = { channel: "log", reader: position, to: "0" };
    assert.equal(await site.act("seek-reader", seek), 200);
    await site.overflow(3);
    assert.deepEqual(await site.alerts(2 * MINUTE), []);
    await site.overflow(10);
    assert.deepEqual(await site.alerts(0), [about(name)]);
  });

  for (const how of ["stop", "kill"]) {
    Deno.test(`a ${how} during a replay of ${filter} makes no loss of its history`, async () => {
      await using site = await Site.open();
      const restart = async () => {
        if (how === "stop") return await site.restart();
        await site.time.pass(SECOND);
        await site.crash(0);
      };
      await site.overflow(20);
      await site.visit("billing", filter, SLOW);
      for (const _ of ["once", "twice"]) await restart();
      await site.overflow(3);
      assert.deepEqual(await site.alerts(2 * MINUTE), []);
      await restart();
      assert.deepEqual(await site.alerts(2 * MINUTE), []);
      const back = await site.connect("billing");
      await site.catchUp(back);
      await site.leave(back);
      const seek = { channel: "log", reader: position, to: "0" };
      assert.equal(await site.act("seek-reader", seek), 200);
      await restart();
      await site.overflow(3);
      assert.deepEqual(await site.alerts(2 * MINUTE), []);
      await site.overflow(10);
      assert.deepEqual(await site.alerts(0), [about(name)]);
    });
  }

  Deno.test(`a reader of ${filter} that returns at once, or before a kill, is told of all the same`, async () => {
    await using site = await Site.open();
    await site.visit("billing", filter);
    await site.send("log/a", 10);
    await site.stop();
    await site.start();
    await site.overflow(0);
    const back = await site.connect("billing");
    await site.catchUp(back);
    await site.leave(back);
    await site.crash(DAY);
    assert.deepEqual(await site.alerts(0), [about(name)]);
  });
}

Deno.test("the records of others, an ended subscription and a session that is not durable raise none", async () => {
  await using site = await Site.open();
  await site.visit("idle", "log/quiet");
  await site.visit("member", "$share/desk/log/quiet");
  using _passing = await site.subscriber("passing", "log/a", { ...SLOW, sessionExpiry: 0 });
  const former = await site.subscriber("former", "log/a");
  await former.unsubscribe({ packetId: 2, filters: ["log/a"] });
  await former.expect("unsuback");
  await site.overflow(20);
  assert.deepEqual(await site.alerts(2 * MINUTE), []);
  await former.subscribe({ packetId: 3, subscriptions: [{ filter: "log/a", qos: 1 }] });
  await former.expect("suback");
  await site.catchUp(former);
  await former.unsubscribe({ packetId: 4, filters: ["log/a"] });
  await former.expect("unsuback");
  await site.leave(former, "former");
  await site.restart();
  await site.overflow(20);
  assert.deepEqual(await site.alerts(2 * MINUTE), []);
  assert.deepEqual(await site.severities(), []);
});

Deno.test("the note on replays is bounded, and leaves out the readers that have caught up", () => {
  const { replays } = new ReaderLosses(new ManualTime());
  replays.changed = () => {};
  const readers = Array.from({ length: 5_000 }, () => ({ owedFrom: 1_000, isReplaying: true }));
  readers.forEach((each, n) => replays.add(each, { channel: "log", reader: `mqtt:device${n}` }));
  assert.ok(JSON.stringify(replays.note).length < 10_000);
  for (const each of readers.slice(0, -1)) each.isReplaying = false;
  assert.equal(replays.note.length, 1);
});

Deno.test("a bridge that retention passes raises only bridge_loss", async () => {
  using hook = new Receiver();
  hook.answer = (_post, response) => void response.writeHead(503).end();
  const more = `bridges: ${JSON.stringify({ hook: hook.webhook(["log/#"]) })}\n`;
  await using site = await Site.open({ more });
  await site.overflow(20);
  assert.deepEqual(await site.alerts(2 * MINUTE), []);
  assert.equal((await site.problems("bridge_loss")).length, 1);
  assert.deepEqual(await site.severities(), []);
});

Deno.test("the alert names three readers, and the page hides them from a viewer", async () => {
  await using site = await Site.open();
  await site.visit("first", "log/b");
  await site.overflow(10, "log/b");
  assert.deepEqual(await site.alerts(0), [about("first")]);
  for (const id of ["second", "x".repeat(250), "\u202eevil"]) await site.visit(id, "log/a");
  await site.overflow(10);
  const all = about("\\u202eevil", `${"x".repeat(120)}...`, "second");
  assert.deepEqual(await site.alerts(), [`${all} and others`]);
  assert.deepEqual(await site.problems("reader_passed"), [`critical: ${all} and others`]);
  for (const _ of ["before a restart", "after it"]) {
    const { body } = await site.request("overview/status", "GET", "viewer");
    assert.match(body, /"alerts":.*Retention of log/);
    assert.doesNotMatch(body, /They were for/);
    await site.restart();
    assert.deepEqual(await site.alerts(), []);
  }
});

Deno.test("a stream over HTTP that retention overtakes raises it", async () => {
  const port = freePort();
  await using site = await Site.open({
    broker: `http: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
  });
  const url = `http://127.0.0.1:${port}/v1/channels/log/records?client_id=wall`;
  const stream = await fetch(url, { headers: { accept: "text/event-stream" } });
  assert.equal(stream.status, 200);
  // The stream is not read, so it falls behind once the sockets' buffers are full.
  for (let i = 0; i < 30; i++) await site.publish(["log/a", "x".repeat(500_000)]);
  await site.overflow(5);
  await stream.text();
  assert.deepEqual(await site.alerts(0), [about("wall")]);
});

Deno.test("a fleet that is passed one reader after the other causes a message every five minutes, and a small note", () => {
  const time = new ManualTime();
  const losses = new ReaderLosses(time);
  const texts = new Set();
  for (let ms = 0; ms < HOUR; ms += SECOND) {
    losses.passed({ channel: "log", reader: `mqtt:device${ms}`, isAway: false });
    time.passAtOnce(SECOND);
    for (const { alert } of losses.problems([])) texts.add(alert.namingText);
  }
  assert.equal(texts.size, 15);
  assert.ok(JSON.stringify(losses.note).length < 1_000);
});
