/** A queue with `max_bytes` starts while expired jobs still take half of its room. */
import assert from "node:assert/strict";
import { QueueLeases } from "../../../src/storage/jobs/leases.ts";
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
