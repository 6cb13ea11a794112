/** A queue with `max_bytes` starts while expired jobs still take half of its room. */
import assert from "node:assert/strict";
import { QueueLeases } from "../../../src/storage/jobs/leases.ts";
import { confirmSelect, publish } from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { freePort } from "../../support/ports.ts";
import { HOUR, InProcessServer } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

const channels =
  "jobs: {type: queue, job_expires_after: 1h, max_bytes: 256KiB}\nlog: {type: append}";
const LARGE = "x".repeat(20_000);

/** Restarts with a queue full of expired jobs. The moves that the start leaves wait for `disk`. */
async function restartFull(server: InProcessServer, disk: Promise<void>): Promise<void> {
  for (let i = 0; i < 12; i++) {
    await server.publish(...Array(50).fill(["jobs/old", "x".repeat(360)]));
  }
  const { skip, deadLetter } = QueueLeases.prototype;
  QueueLeases.prototype.skip = function (...values) {
    this.deadLetter = (...job) => disk.then(() => deadLetter.apply(this, job));
    skip.apply(this, values);
  };
  await server.restart(2 * HOUR).finally(() => QueueLeases.prototype.skip = skip);
}

for (const qos of [0, 1, 2]) {
  Deno.test(`new jobs at QoS ${qos} wait in order for the room of expired ones, and delay no other channel`, async () => {
    await using server = await InProcessServer.start({
      channels,
      limits: "max_message_size: 32KiB",
    });
    const disk = Promise.withResolvers();
    using _ = { [Symbol.dispose]: disk.resolve };
    await restartFull(server, disk.promise);
    using producer = await WireClient.connected(server.port);
    const ids = Array.from({ length: 12 }, (_, i) => i + 1);
    for (const packetId of ids) {
      await producer.publish({
        topic: `jobs/${packetId}`,
        payload: packetId < 12 ? LARGE : "x",
        qos,
        packetId,
      });
    }
    for (const id of qos === 2 ? ids : []) await producer.expectPubrec(id);
    for (const id of qos === 2 ? ids : []) await producer.pubrel(id);
    const stored = () =>
      server.sql("SELECT topic FROM queue_items WHERE topic <> 'jobs/old' ORDER BY offset");
    await until(
      "the jobs that fit",
      () => server.broker.context.counters.publishesReceived === 12 && stored().length > 0,
    );
    await server.publish(["log/a", "1"]);
    assert.ok(stored().length < 11);
    disk.resolve();
    for (const id of qos === 1 ? ids : []) await producer.expectPuback(id);
    for (const id of qos === 2 ? ids : []) await producer.expectPubcomp(id);
    await until("all jobs", () => stored().length === 12);
    assert.deepEqual(stored(), ids.map((id) => `jobs/${id}`));
  });
}

for (const ending of ["resolve", "reject"]) {
  Deno.test(`a job that still has no room is refused when the moves ${ending === "reject" ? "fail" : "end"}`, async () => {
    await using server = await InProcessServer.start({
      channels,
      limits: "max_message_size: 32KiB",
    });
    const disk = Promise.withResolvers();
    await restartFull(server, disk.promise);
    using producer = await WireClient.connected(server.port);
    for (let packetId = 1; packetId <= 14; packetId++) {
      await producer.publish({ topic: "jobs/new", payload: LARGE, qos: 1, packetId });
    }
    await server.publish(["log/a", "1"]);
    disk[ending](new Error("the disk fails"));
    for (let i = 0; i < 13; i++) await producer.expect("puback");
    await producer.expectPuback(14, 0x97);
  });
}

Deno.test("a memory provider frees the whole queue before the first client", async () => {
  await using server = new InProcessServer({
    channels,
    limits: "max_message_size: 32KiB",
    provider: "memory",
  });
  Deno.mkdirSync(`${server.place.directory}/snapshots`);
  server.configure({ snapshotDir: `${server.place.directory}/snapshots` });
  await server.start();
  const disk = Promise.withResolvers();
  using _ = { [Symbol.dispose]: disk.resolve };
  await restartFull(server, disk.promise);
  assert.equal(server.broker.routes.channel("jobs").moves.expired, 600);
  await server.publish(...Array(12).fill(["jobs/new", LARGE]));
});

Deno.test("jobs from AMQP and HTTP wait for that room too", async () => {
  const [amqpPort, httpPort] = [freePort(), freePort()];
  const at = (port: number) => `{listen: {tcp: {address: "127.0.0.1:${port}"}}}`;
  const broker = `amqp: ${at(amqpPort)}\nhttp: ${at(httpPort)}`;
  await using server = await InProcessServer.start({
    channels,
    broker,
    limits: "max_message_size: 200KiB",
  });
  const disk = Promise.withResolvers();
  using _ = { [Symbol.dispose]: disk.resolve };
  await restartFull(server, disk.promise);
  using producer = await AmqpClient.connected(amqpPort);
  await producer.call(confirmSelect(1), "select-ok");
  await producer.call(publish(1, "amq.topic", "jobs.new", LARGE.repeat(5)), "ack");
  const provider = server.broker.providers.get("store");
  const submit = provider.submit.bind(provider);
  let jobs = 0;
  provider.submit = (entry) => {
    if (entry.rows.some(({ kind }) => kind === "enqueue")) jobs++;
    submit(entry);
  };
  await producer.send(publish(1, "amq.topic", "jobs.new", LARGE.repeat(3)));
  const answer = fetch(`http://127.0.0.1:${httpPort}/api/v5/publish`, {
    method: "POST",
    body: JSON.stringify({ topic: "jobs/new", qos: 1, payload: LARGE.repeat(3) }),
  });
  await until("both jobs", () => jobs === 2);
  await server.publish(["log/a", "1"]);
  const stored = () => server.sql("SELECT 1 FROM queue_items WHERE topic <> 'jobs/old'").length;
  assert.equal(stored(), 1);
  disk.resolve();
  await producer.expect("ack");
  assert.equal((await answer).status, 200, await (await answer).text());
  assert.equal(stored(), 3);
});
