/** What stays behind when every periodic job and every kind of request has run thousands of times. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { left, published, publishedTwice, subscribed, taken } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { descriptorsOf, POLLED, privateBytes, type Site, startSite } from "../../support/site.ts";
import { servers } from "../../support/tls_listeners.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { heldStatements } from "./probe/statements.ts";

/** Each minute on the broker's clocks runs its sweeps and rollups, and owes one request of each kind. */
const MINUTES = 2_000;
const WARM_UP_MINUTES = 400;
/** Requests go in batches, which share their commits. Each batch also has a reload and new connections. */
const BATCH = 50;
const MIB = 1024 * 1024;

const local = (port: number) => ({ hostname: "127.0.0.1", port });
const QUERIES = POLLED.filter((path) => path.includes("/ingest/"));
const batchOf = <T>(item: (i: number) => T) => Array.from({ length: BATCH }, (_, i) => item(i));

async function mqttRequests({ broker }: Site, worker: WireClient): Promise<void> {
  await Promise.all(batchOf(async (i) => {
    using device = await WireClient.connected(broker.port, {
      clientId: `device-${i}`,
      properties: { sessionExpiry: 30 },
    });
    await subscribed(device, `orders/${i}`);
    await publishedTwice(device, `state/${i}`, "on");
    await published(device, `jobs/${i}`, "fire");
    await published(device, `seen/${i}`, "now", {
      retain: true,
      properties: { messageExpiry: 30 },
    });
    await left(device);
  }));
  for (let i = 0; i < BATCH; i++) {
    const { responseTopic, correlationData } = (await taken(worker)).properties;
    await worker.publish({
      topic: responseTopic!,
      payload: "ack",
      properties: { correlationData },
    });
  }
}

async function amqpRequests({ ports }: Site): Promise<void> {
  using client = await AmqpClient.connected(ports.amqp);
  await client.declare("orders", { durable: true });
  await client.send(
    ...batchOf(() => amqp.publish(1, "", "orders", "one", { properties: amqp.PERSISTENT })),
  );
  assert.equal((await client.drain("orders")).length, BATCH);
  await client.close();
}

async function httpRequests({ ports, fetched }: Site): Promise<void> {
  // The broker closes an idle connection when a minute passes, so each batch has its own.
  using client = Deno.createHttpClient({});
  for (const path of [...batchOf((i) => QUERIES[i % QUERIES.length]), ...POLLED]) {
    await fetched(ports.operations, path, { client });
  }
  for (let i = 0; i < BATCH; i++) {
    const topic = `/v1/topics/state/${i}`;
    await fetched(ports.http, topic, { client, method: "POST", body: "on" });
    await fetched(ports.http, i % 2 === 0 ? topic : "/v1/channels/plant/records?limit=2", {
      client,
    });
  }
}

async function reloadAndTls({ broker, ports }: Site): Promise<void> {
  const from = broker.lines.length;
  broker.signal("SIGHUP");
  await until(
    "the reload",
    () => broker.lines.slice(from).some((line) => line.includes('"reloaded')),
  );
  const socket = await Deno.startTls(await Deno.connect(local(ports.secure)), {
    hostname: "localhost",
    caCerts: [servers.cert],
  });
  using client = WireClient.over(socket);
  await client.connect({ clientId: "secure" });
  await client.expectConnack();
}

Deno.test("periodic jobs and requests leave no statement, descriptor, timer or memory behind", async () => {
  const probe = freePort();
  const statementsFile = Deno.makeTempFileSync();
  using cleanUp = new DisposableStack();
  cleanUp.defer(() => Deno.removeSync(statementsFile));
  await using site = await startSite({
    // Far from the limit, no cleanup hides what stays behind.
    memory: "4GiB",
    backupInterval: "10h",
    channels: { state: { type: "latest" }, jobs: { type: "queue" } },
    command: [
      Deno.execPath(),
      ..."run --quiet --allow-all --cached-only --v8-flags=--max-semi-space-size=2".split(" "),
      fileURLToPath(new URL("probe/main.ts", import.meta.url)),
      `${probe}`,
      statementsFile,
    ],
  });
  const { broker } = site;
  const stay = { keepAlive: 0 };
  using office = await WireClient.connected(site.centre.port, stay);
  await subscribed(office, "sites/#");
  using worker = await WireClient.connected(broker.port, stay);
  await subscribed(worker, "$saguin/queue/jobs");

  using sensor = await WireClient.connected(broker.port, stay);

  let minute = 0;
  const runUntil = async (end: number) => {
    for (; minute < end; minute++) {
      const reading = JSON.stringify({ ts: Date.now() + minute * 60_000, value: minute });
      await published(sensor, "plant/north/kiln", reading);
      await taken(office);
      if (minute % BATCH === 0) {
        await mqttRequests(site, worker);
        await amqpRequests(site);
        await httpRequests(site);
        await reloadAndTls(site);
      }
      await site.fetched(probe, "/minute");
    }
    return {
      statements: heldStatements(statementsFile),
      mebibytesWithGarbage: Math.round(privateBytes(broker.pid) / MIB),
      timers: Number(await site.fetched(probe, "/clean")),
      descriptors: descriptorsOf(broker.pid),
      mebibytes: Math.round(privateBytes(broker.pid) / MIB),
    };
  };
  const before = await runUntil(WARM_UP_MINUTES);
  const after = await runUntil(MINUTES);

  const added = {
    statements: after.statements.length - before.statements.length,
    descriptors: after.descriptors - before.descriptors,
    timers: after.timers - before.timers,
    mebibytesWithGarbage: after.mebibytesWithGarbage - before.mebibytesWithGarbage,
    mebibytes: after.mebibytes - before.mebibytes,
  };
  // One more reader thread, or a running backup, has its own statements, descriptors and memory.
  const most = {
    statements: 200,
    descriptors: 40,
    timers: 20,
    mebibytes: 48,
    mebibytesWithGarbage: 128,
  };
  const exceeded = Object.entries(added).filter(([name, n]) => n > most[name as keyof typeof most]);
  const last = after.statements.slice(-5);
  assert.deepEqual(exceeded, [], `${JSON.stringify(added)}; last prepared: ${last}`);
  assert.ok(before.statements.length > 1 && before.timers > 0, "the probe counts");
  assert.ok(site.hooked.records > MINUTES / 2, "the webhook has worked");
  assert.ok(broker.lines.filter((line) => line.includes("made a backup")).length > 1);
  const { rows } = JSON.parse(
    await site.fetched(site.ports.operations, "/v1/operations/ingest/readings/series?every=1h"),
  );
  assert.ok(rows.length > MINUTES / 60);
});
