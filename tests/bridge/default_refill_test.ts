/** What a refill reaches at a restored centre, with and without `resend_lost`. */
import assert from "node:assert/strict";
import { CoalescingLog, WRITTEN_AT_ONCE } from "../../src/platform/log/coalescing.ts";
import { RecordingLog } from "../broker/rig.ts";
import { InProcessServer, type Sent } from "../support/server.ts";
import { bridgeTo, caughtUp } from "./linked.ts";
import { Ear, rule } from "./sites.ts";

const TOPICS = ["log/a", "jobs/a", "state/a", "plain/a"];

/** Sends 1, makes a backup, sends 2, and restores. The gateway is left stopped, with 3 unsent. */
async function restored(keys: object, lostJobs = 1) {
  const centre = await InProcessServer.start({
    channels: "log: {type: append}\njobs: {type: queue}\nstate: {type: latest}",
    more: 'ingest: {routes: [{filter: "log/#", table: t}, {filter: "state/#", table: t}, ' +
      '{filter: "plain/#", table: t}]}',
  });
  const gateway = await InProcessServer.start({
    channels: "out: {type: append}",
    more: bridgeTo(centre, [rule("out", "out/#", { topic: "$#", ...keys })]),
  });
  const send = (payload: string, topics = TOPICS) =>
    gateway.publish(...topics.map((topic): Sent => [`out/${topic}`, payload, { retain: true }]));
  const backup = `${centre.place.directory}/backup`;
  await send("1");
  await caughtUp(gateway);
  centre.sql(`VACUUM INTO '${backup}'`);
  await send("2", [...TOPICS, ...Array(lostJobs - 1).fill("jobs/a")]);
  await caughtUp(gateway);
  await centre.stop();
  await send("3", ["jobs/b", "plain/b"]);
  await gateway.stop();
  Deno.copyFileSync(backup, centre.place.database);
  await centre.start();
  await centre.publish(["state/a", "9"], ["plain/a", "9", { retain: true }]);
  const lines = (from: string) =>
    centre.sql(`SELECT topic || '=' || CAST(payload AS TEXT) FROM ${from} ORDER BY 1`);
  return {
    centre,
    gateway,
    jobs: () => lines("queue_items"),
    values: () => lines("latest_values WHERE topic IN ('state/a', 'plain/a')"),
    async [Symbol.asyncDispose]() {
      await gateway[Symbol.asyncDispose]();
      await centre[Symbol.asyncDispose]();
    },
  };
}

Deno.test("D18.91 by default a refill reaches only append channels and tables", async () => {
  await using sites = await restored({});
  const { centre, gateway } = sites;
  using ear = await Ear.at(centre, "plain/#", 0);
  await gateway.start();
  await caughtUp(gateway);
  await centre.publish(["plain/end", "0"]);

  assert.deepEqual(centre.payloads("log"), ["1", "2"]);
  assert.deepEqual(
    centre.sql("SELECT _topic FROM t WHERE doc GLOB '*2*' ORDER BY 1"),
    ["log/a", "plain/a", "state/a"],
  );
  assert.deepEqual(sites.values(), ["plain/a=9", "state/a=9"]);
  // What the centre had never acknowledged is no refill.
  assert.deepEqual(sites.jobs(), ["jobs/a=1", "jobs/b=3"]);
  assert.deepEqual(await ear.upTo(["plain/end=0"]), ["plain/a=9", "plain/b=3", "plain/end=0"]);
  assert.deepEqual(await gateway.problems("bridge"), []);
  assert.match((await centre.problems("lost_jobs")).join(), /Queue jobs has lost (1|a|one) job /);

  assert.equal(await gateway.act("seek-bridge", { bridge: "up", to: 5 }), 200);
  await caughtUp(gateway);
  assert.deepEqual(sites.jobs(), ["jobs/a=1", "jobs/a=2", "jobs/b=3"]);
  assert.deepEqual(centre.sql("SELECT count(*) FROM t WHERE doc GLOB '*2*'"), [3]);
});

Deno.test("a refill does not log a line for each job that it leaves out", async () => {
  await using sites = await restored({}, 40);
  // A server in the test's process has no such filter before its log.
  const { log, time } = sites.centre;
  const written = new RecordingLog();
  const coalescing = new CoalescingLog(written, time, time);
  written.enabled = (level) => level !== "debug";
  log.warn = (msg, fields) => coalescing.warn(msg, fields);
  await sites.gateway.start();
  await caughtUp(sites.gateway);
  const lines = JSON.stringify(written).match(/a refill makes no jobs/g);
  assert.equal(lines?.length, WRITTEN_AT_ONCE);
});

Deno.test("with resend_lost: true, a refill makes the lost jobs too", async () => {
  await using sites = await restored({ resend_lost: true });
  await sites.gateway.start();
  await caughtUp(sites.gateway);
  assert.deepEqual(sites.jobs(), ["jobs/a=1", "jobs/a=2", "jobs/b=3"]);
  assert.deepEqual(await sites.centre.problems("lost_jobs"), []);
});
