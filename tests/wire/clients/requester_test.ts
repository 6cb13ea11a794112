/** A job names the reply address of its requester, unless that would keep the job from a worker. */
import assert from "node:assert/strict";
import { published, subscribed } from "../../support/clients.ts";
import { House, property, rules } from "../../support/house.ts";

const ASKED = { responseTopic: "replies/büro", correlationData: Uint8Array.of(0, 255, 254, 1) };
const NAMED = [["replies/büro"], ["AP/+AQ=="]];
const UNNAMED = [[], []];

/** Has one job done, and returns its two properties. */
async function named(house: House, properties: object, ofWorker = {}) {
  using writer = await house.client({ clientId: "requester" });
  await published(writer, "jobs/a", "work", { properties });
  using worker = await house.client({ clientId: "worker", properties: ofWorker });
  await subscribed(worker, "$saguin/queue/jobs");
  const job = await worker.expectPublish("jobs/a", "work");
  const { responseTopic, correlationData } = job.properties;
  await published(worker, responseTopic, "ack", { properties: { correlationData } });
  return [property(job, "saguin-response-topic"), property(job, "saguin-correlation-data")];
}

rules(
  "requesters",
  { channels: "jobs: {type: queue}", limits: "max_header_bytes: 100KiB" },
  {
    "a job has what its requester gave, and no forged property": async (house) => {
      assert.deepEqual(await named(house, ASKED), NAMED);
      assert.deepEqual(await named(house, { responseTopic: "a" }), [["a"], []]);
      assert.deepEqual(await named(house, { correlationData: Uint8Array.of(9) }), [[], ["CQ=="]]);
      const userProperties = [["saguin-response-topic", "forged"]];
      assert.deepEqual(await named(house, { userProperties }), UNNAMED);
    },

    "past a limit, the job comes without the reply address": async (house) => {
      const data = (bytes: number) => ({ ...ASKED, correlationData: new Uint8Array(bytes) });
      const headers = (count: number) => ({
        ...ASKED,
        userProperties: Array(count).fill(["a", ""]),
      });
      assert.deepEqual(await named(house, ASKED, { maximumPacketSize: 400 }), NAMED);
      assert.deepEqual(await named(house, data(200), { maximumPacketSize: 400 }), UNNAMED);
      assert.equal((await named(house, data(49_149)))[1][0].length, 65_532);
      assert.deepEqual(await named(house, data(49_150)), UNNAMED);
      const userProperties = [["a", "x".repeat(60_000)]];
      assert.deepEqual(await named(house, { ...data(40_000), userProperties }), UNNAMED);
      assert.deepEqual(await named(house, headers(26)), NAMED);
      assert.deepEqual(await named(house, headers(27)), UNNAMED);
    },
  },
);

Deno.test("with control_characters: allow, a job comes without a reply address that has one", async () => {
  await using house = await House.open({
    provider: "memory",
    channels: "jobs: {type: queue}",
    mqtt: "control_characters: allow",
  });
  assert.deepEqual(await named(house, { ...ASKED, responseTopic: "a\x07" }), UNNAMED);
});
