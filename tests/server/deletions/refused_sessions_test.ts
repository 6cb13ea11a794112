/** A session whose subscription a changed queue refuses is kept for a day, while its client is away. */
import assert from "node:assert/strict";
import { durable, durableOn, left, subscribed } from "../../support/clients.ts";
import { overBoth } from "../../support/house.ts";
import { HOUR, InProcessServer } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

const JOBS = "jobs: {type: queue}";
const WEEK = 7 * 86_400;

overBoth("a refused session ends when its client connects, or after a day of running", {
  snapshots: true,
}, async (house) => {
  for (const clientId of ["back", "away"]) {
    const client = await durableOn(house, clientId, "jobs/#", { expiry: WEEK });
    await left(client);
  }
  house.change({ channels: JOBS });
  await house.restart();
  await house.time.leap(23 * HOUR);
  await house.restart();
  assert.match([...house.broker.deletions.problems()][0].text, /2 offline clients.* 60 minutes/);
  const { client, present } = await durable(house, "back", { expiry: WEEK });
  assert.equal(present, false);
  await left(client);
  await house.time.leap(HOUR);
  await until("the end of the session", () => house.broker.sessions.get("away") === undefined);
  assert.ok(house.broker.sessions.get("back"));
}, ["memory"]);

Deno.test("a worker resumes its session if a reload has brought its queue back", async () => {
  await using server = await InProcessServer.start({ channels: JOBS });
  const login = { clientId: "worker", cleanStart: false, properties: { sessionExpiry: WEEK } };
  using worker = await WireClient.connected(server.port, login);
  await subscribed(worker, "$saguin/queue/jobs");
  await left(worker);
  await server.publish(["jobs/a", "1"]);
  server.configure({ channels: undefined });
  await server.restart();
  assert.equal((await server.problems("delayed_deletion")).length, 1);
  await server.reload({ channels: JOBS });
  assert.deepEqual(await server.problems("delayed_deletion"), []);
  using again = await WireClient.open(server.port, 5);
  await again.connect(login);
  await again.expect("connack");
  await again.expectPublish("jobs/a", "1");
});
