/** A real broker under a small `limits.memory`. A campaign tries more mixes of loads. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { BrokerProcess, configurationText, temporaryPlace } from "../../support/broker_process.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { published, subscribed } from "../../support/clients.ts";
import { cheapHash } from "../../auth/support.ts";
import { basic } from "../../support/http.ts";
import { Metrics } from "../../support/metrics.ts";
import { freePort } from "../../support/ports.ts";
import { seeded } from "../../support/random.ts";
import { patient, sleep, until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { answerOf, confirming, LOADS, message, MIB, peakMib, type Target } from "./loads.ts";

const LIMIT_MIB = 256;
/** A cleanup that is under way may still end a state that has lasted less than this. */
const SETTLED_MS = 2_000;
const DURABLE = { cleanStart: false, properties: { sessionExpiry: 3_600 } };

async function startSite() {
  const place = temporaryPlace();
  const [amqpPort, http] = [freePort(), freePort()];
  const listen = (port: number) => `listen: {tcp: {address: "127.0.0.1:${port}"}}`;
  const passwords = `${place.directory}/operators`;
  Deno.writeTextFileSync(passwords, `admin:${cheapHash("pw")}:all\n`, { mode: 0o600 });
  const configuration = (mebibytes: number) => () =>
    configurationText(place, {
      limits: `memory: ${mebibytes}MiB\nmax_connect_rate: none`,
      broker: `amqp: {${
        listen(amqpPort)
      }}\noperations: {actions: true, password_file: ${passwords}, ${listen(http)}}`,
      otherProviders: () => "ram: {type: memory, snapshot_dir: none}",
      channels:
        "readings: {type: append}\npictures: {type: append, storage: ram}\njobs: {type: queue}",
    });
  const broker = await BrokerProcess.start(configuration(LIMIT_MIB), place);
  const open = new DisposableStack();
  const target: Target = {
    mqtt: broker.port,
    amqp: amqpPort,
    open,
    queues: new Map(),
    sessions: [],
    records: 0,
  };
  const headers = { ...basic("admin", "pw"), "content-type": "application/json" };
  const get = (path: string, options: RequestInit = {}) =>
    fetch(`http://127.0.0.1:${http}${path}`, { headers, ...options });
  return {
    broker,
    target,
    get,
    json: async (route: string) => await (await get(`/v1/operations/${route}`)).json(),
    async restart(mebibytes: number) {
      await broker.kill();
      broker.configure(configuration(mebibytes));
      await broker.startAgain();
    },
    async [Symbol.asyncDispose]() {
      open.dispose();
      await broker[Symbol.asyncDispose]();
    },
  };
}

/** Publishes small messages over both protocols until `work` ends. Returns the number of rounds. */
async function behaveWellDuring(target: Target, work: () => Promise<unknown>): Promise<number> {
  using mqtt = await WireClient.connected(target.mqtt);
  const client = await confirming(target, "orders");
  let [rounds, working] = [0, true];
  const publish = async () => {
    for (; working; rounds++) {
      await mqtt.publish({ topic: "readings/a", payload: `${rounds}`, qos: 1, packetId: 1 });
      await mqtt.expectPuback(1);
      await client.send(message("orders", 100, amqp.PERSISTENT));
      assert.equal((await answerOf(client)).name, "ack");
      assert.equal((await client.get("orders", true)).name, "get-ok");
      await sleep(10);
    }
  };
  await Promise.all([publish(), work().finally(() => working = false)]);
  return rounds;
}

async function expectQueues({ amqp: port, queues }: Target, prefix: string): Promise<void> {
  using client = await AmqpClient.connected(port);
  for (const [queue, confirmed] of queues) {
    if (!queue.startsWith(prefix)) continue;
    assert.equal((await client.declare(queue, { passive: true })).messages, confirmed, queue);
  }
}

Deno.test("L7 mixed loads stay within the limit, and a well-behaved client goes on", async () => {
  const others = Object.keys(LOADS).filter((name) => name !== "unread queues");
  const mixes = fc.tuple(
    fc.shuffledSubarray(others, { minLength: CAMPAIGN > 1 ? 1 : others.length }),
    fc.integer({ min: 50_000, max: 400_000 }),
  );
  const property = fc.asyncProperty(mixes, async ([names, size]) => {
    await using site = await startSite();
    const { broker, target } = site;
    const loads: (() => Promise<void>)[] = [];
    for (const name of [...names, "unread queues"]) loads.push(await LOADS[name](target, size));
    const rounds = await behaveWellDuring(target, () => Promise.all(loads.map((load) => load())));

    await broker.line(/near its memory limit/);
    console.log(`${names.join(", ")}: ${peakMib(broker.pid).toFixed()} MiB`);
    assert.ok(peakMib(broker.pid) <= 1.1 * LIMIT_MIB, `the peak was ${peakMib(broker.pid)} MiB`);
    await expectQueues(target, "");
    const records = async (name: string) =>
      (await site.json(`overview/channels?filter=${name}`)).rows[0].records;
    assert.equal(await records("pictures"), target.records);

    await site.restart(LIMIT_MIB);
    await expectQueues(target, "files");
    assert.equal(await records("readings"), rounds);
    const { matched } = await site.json("sessions/list?filter=device-");
    assert.equal(matched, target.sessions.length);
  });
  const { seed } = seeded("memory limit");
  await fc.assert(property, { seed, numRuns: CAMPAIGN, endOnFailure: true });
});

Deno.test("L8 a queue is named, blocked and recovers; a lower limit opens all data", async (t) => {
  await using site = await startSite();
  const { broker, target } = site;

  await t.step("a publisher without confirms is blocked, and operators see its queue", async () => {
    using careless = await AmqpClient.connected(target.amqp);
    await careless.declare("camera");
    const frames = message("camera", 500_000);
    // A cleanup can end the first block, so the publisher goes on until the queue is purged.
    let [sent, purging] = [0, false];
    const sending = (async () => {
      for (; !purging; sent++) await careless.send(frames);
    })();
    await Promise.race([careless.expect("blocked"), sending]);

    await broker.line(/near its memory limit.*holders="amqp_messages=.*owners="queue camera=/);
    let since = performance.now();
    const staysSlowing = async () => {
      const now = performance.now();
      if ((await site.json("memory")).state !== "slowing") since = performance.now();
      return now - since > SETTLED_MS;
    };
    await until("the state to stay slowing", staysSlowing, patient(60_000), 50);
    const { limit_bytes: limit, owners } = await site.json("memory");
    assert.deepEqual([limit, owners[0].name], [LIMIT_MIB * MIB, "camera"]);
    assert.equal((await site.json("memory/owners")).rows[0].name, "camera");
    assert.equal((await site.json("overview/memory")).rows[0].holder, "amqp_messages");
    const isReported = async () =>
      (await site.json("overview/status")).problems.some(({ kind }) => kind === "memory");
    await until("the problem", isReported);
    const metrics = Metrics.parse(await (await site.get("/metrics")).text());
    assert.ok(metrics.get("saguin_memory_state")! >= 1);
    assert.ok(metrics.get("saguin_memory_owner_bytes", { kind: "queue", owner: "camera" })! > MIB);

    purging = true;
    using operator = await AmqpClient.connected(target.amqp);
    const purge = async () =>
      (await operator.call(amqp.queuePurge(1, "camera"), "purge-ok")).messages;
    const purged = await purge();
    await careless.expect("unblocked");
    await broker.line(/enough memory again/);
    await sending;
    await careless.send(amqp.queueDeclare(1, "camera"));
    assert.equal((await answerOf(careless)).name, "queue.declare-ok");
    assert.equal(purged + await purge(), sent);
  });

  await t.step("the messages that workers and groups hold are counted", async () => {
    using publisher = await WireClient.connected(target.mqtt);
    using member = await WireClient.connected(target.mqtt);
    const payload = "x".repeat(100_000);
    for (
      const [filter, topic] of [
        ["$saguin/queue/jobs", "jobs/a"],
        ["$share/g/pictures/#", "pictures/a"],
      ]
    ) {
      await subscribed(member, filter);
      await published(publisher, topic, payload);
      await member.expect("publish");
    }
    const { owners } = await site.json("memory");
    const holderOf = (name: string) =>
      owners.find((each: { name: string }) => each.name === name)?.holder;
    assert.deepEqual(["jobs", "$share/g/pictures/#"].map(holderOf), ["jobs", "groups"]);
  });

  await t.step("under a limit that is too low, only consumers are served", async () => {
    const device = { clientId: "device", ...DURABLE };
    {
      using client = await WireClient.connected(target.mqtt, device);
      await subscribed(client, "readings/#");
      await client.disconnect();
      using publisher = await WireClient.connected(target.mqtt);
      await publisher.publish({ topic: "readings/a", payload: "kept", qos: 1, packetId: 1 });
      await publisher.expectPuback(1);
      const sender = await confirming(target, "orders");
      await sender.call(message("orders", 4, amqp.PERSISTENT), "ack");
    }
    await site.restart(32);
    await until("the limit to be full", async () => (await site.json("memory")).state === "full");

    using resumed = await WireClient.connected(target.mqtt, device);
    await resumed.expectPublish("readings/a", "kept");
    await resumed.subscribe({
      subscriptions: [{ filter: "readings/#", qos: 1, retainHandling: 2 }, { filter: "new" }],
    });
    await resumed.expectSuback(1, [1, 0x97]);
    await resumed.publish({ topic: "readings/a", payload: "new", qos: 1, packetId: 2 });
    await resumed.expectPuback(2, 0x97);
    await resumed.publish({ topic: "t", payload: "new", qos: 2, packetId: 3 });
    await resumed.expectPubrec(3, 0x97);
    for (const [level, code] of [[5, 0x97], [4, 3]] as const) {
      using stranger = await WireClient.open(target.mqtt, level);
      await stranger.connect({ ...DURABLE, level, clientId: "stranger" });
      await stranger.expectConnack(code);
    }

    const client = await confirming(target, "orders");
    assert.equal((await client.get("orders", true)).name, "get-ok");
    await client.send(message("orders", 4));
    assert.equal((await answerOf(client)).name, "nack");
    await client.send(amqp.queueDeclare(1, "another"));
    assert.equal((await answerOf(client)).code, 506);
    const body = JSON.stringify({
      routing_key: "orders",
      properties: {},
      payload: "x",
      payload_encoding: "string",
    });
    const posted = await site.get("/api/exchanges/%2F/amq.default/publish", {
      method: "POST",
      body,
    });
    assert.deepEqual([posted.status, /memory limit/.test(await posted.text())], [503, true]);
    // On a busy machine, one garbage collection can take longer than the health check allows.
    await until("/health to answer ok", async () => {
      const health = await site.get("/health");
      await health.body?.cancel();
      return health.status === 200;
    });
    const metrics = Metrics.parse(await (await site.get("/metrics")).text());
    assert.equal(metrics.get("saguin_memory_refused_total", { holder: "sessions" }), 3);
  });
});
