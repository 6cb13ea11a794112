import assert from "node:assert/strict";
import { seeded } from "../support/random.ts";
import { patient, until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { Receiver } from "./receiver.ts";
import { BridgeSite } from "./sites.ts";

const RECORDS = 10_000;
const KILLS = 5;
/** Records of an `append` channel, and ordinary topics that wait in the default buffer. */
const TOPICS = ["log/a", "log/b", "log/c", "log/d", "plain/a", "plain/b", "plain/c"];

Deno.test("10,000 records reach a receiver that fails at random, in order by topic, through kills", async () => {
  const random = seeded("webhook kills");
  const topicOf = Array.from({ length: RECORDS }, () => random.pick(TOPICS));
  /** How often the receiver still refuses each of these records. Three refusals park a topic. */
  const refusals = new Map(
    Array.from({ length: 25 }, () => [random.below(RECORDS), random.between(1, 5)]),
  );
  using receiver = new Receiver();
  const arrived = new Map<number, string>();
  const bodies = new Map<string, string>();
  const faults: string[] = [];
  let killAt = Infinity;
  receiver.answer = ({ records, headers, body }, response) => {
    const id = String(headers["webhook-id"]);
    if ((bodies.get(id) ?? String(body)) !== String(body)) faults.push(`${id} has two bodies`);
    bodies.set(id, String(body));
    const bad = records.map(({ payload }) => +payload).filter((n) => refusals.get(n)! > 0);
    if (bad.length > 0 && records.length === 1) refusals.set(bad[0], refusals.get(bad[0])! - 1);
    if (bad.length > 0) return random.pick([400, 422]);
    if (random.chance(0.15)) return random.pick([301, 401, 404, 429, 500, 503]);
    if (random.chance(0.05)) return void response.destroy();
    for (const { id, topic, payload } of records) {
      if (topic !== topicOf[+payload]) faults.push(`${payload} has the topic ${topic}`);
      if ((arrived.get(+payload) ?? id) !== id) faults.push(`${payload} has two ids`);
      arrived.set(+payload, id);
    }
    // The receiver has the records in both cases, and the broker does not learn of it.
    if (arrived.size >= killAt) return undefined;
    return random.chance(0.05) ? void response.destroy() : 200;
  };
  const up = receiver.webhook(["log/#", "plain/#"], { retry_max: "20ms" });
  await using site = await BridgeSite.start({ bridges: { up } });
  const share = RECORDS / KILLS;
  for (let from = 0; from < RECORDS; from += share) {
    killAt = from + random.between(1, share - 500);
    using client = await WireClient.connected(site.port, { clientId: "publisher" });
    for (let n = from; n < from + share; n++) {
      await client.publish({ topic: topicOf[n], payload: `${n}`, qos: 1, packetId: n + 1 });
      if (n % 500 === 499) {
        for (let id = n - 498; id <= n + 1; id++) await client.expectPuback(id);
      }
    }
    await until("the moment of the kill", () => arrived.size >= killAt, patient(60_000));
    await site.broker.kill();
    killAt = Infinity;
    await site.broker.startAgain();
  }
  await until(
    "an empty backlog",
    async () => {
      const [{ lag_records }] = JSON.parse(await site.get("/v1/operations/bridges")).bridges;
      return lag_records === 0 && arrived.size === RECORDS;
    },
    patient(60_000),
    100,
  ).catch(() => assert.fail(`${RECORDS - arrived.size} did not arrive`));
  assert.deepEqual(faults, []);
  for (const topic of TOPICS) {
    const numbers = [...arrived.keys()].filter((n) => topicOf[n] === topic);
    const late = numbers.findIndex((n, at) => n < numbers[at - 1]);
    assert.equal(late, -1, `on ${topic}, ${numbers[late]} came after ${numbers[late - 1]}`);
  }
});
