/** Draws ACL files, and asks the same questions of the executable over MQTT and over HTTP. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { ALL_TOPICS, RightsSite, type Rule } from "../amqp/support/site.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { text } from "../support/house.ts";
import { seeded } from "../support/random.ts";

const CHANNELS = `log: {type: append, filter: log/#}
state: {type: latest, filter: log/+/state}
jobs: {type: queue, filter: jobs/#}`;
const VALUES = [
  "home/lamp",
  "home/ann",
  "home/locks/front",
  "ann-1/a",
  "/x",
  "log/a/b",
  "log/a/state",
];
const TOPICS = [...VALUES, "jobs/a", "jobs/__dlq/a", "$SYS/a"];

const ROOT: Rule[] = [
  ALL_TOPICS,
  ...["log", "state"].map((channel) => ({ channel, allow: ["write"] })),
];
const MARKER: Rule = { topic: "marker", allow: ["read"] };
const RULES: Rule[] = [
  ...["read", "write"].flatMap((verb) => [
    ...["#", "home/+", "home/%u", "%c/#"].map((topic) => ({ topic, allow: [verb] })),
    ...["log", "state"].map((channel) => ({ channel, allow: [verb] })),
    ...["home/locks/#", "log/a/state"].map((topic) => ({ topic, deny: [verb] })),
  ]),
  { channel: "state", allow: ["delete"] },
  { channel: "jobs", allow: ["write"] },
];

Deno.test("the same ACL gives the same answer over HTTP as over MQTT", async () => {
  await using site = await RightsSite.start({ root: ROOT, ann: [] }, { channels: CHANNELS });
  const seen = new Set<string>();

  async function compareReads(clientId: string, login: string): Promise<void> {
    const payload = crypto.randomUUID();
    for (const topic of VALUES) await site.publish("root", { topic, payload, retain: true });
    for (const topic of VALUES) {
      using client = await site.connect("ann", { clientId });
      await client.subscribe({ subscriptions: [{ filter: topic }] });
      const [code] = (await client.expect("suback")).reasonCodes;
      const answer = await site.overHttp("ann", `/v1/topics/${topic}?${login}`);
      assert.equal(answer.status, code < 0x80 ? 200 : 403, `reading ${topic}`);
      seen.add(`read ${answer.status}`);
      if (code >= 0x80) continue;
      assert.equal(answer.body, payload);
      while (text(await client.expect("publish")) !== payload);
    }
  }

  async function compareWrites(clientId: string, login: string): Promise<void> {
    using client = await site.connect("ann", { clientId });
    for (const [topic, payload] of [...TOPICS.map((topic) => [topic, "x"]), ["log/a/state", ""]]) {
      await client.publish({ topic, payload, qos: 1 });
      const { reasonCode } = await client.expect("puback");
      const message = JSON.stringify({ topic, payload, clientid: clientId });
      for (
        const { status, body } of [
          await site.overHttp("ann", `/v1/topics/${topic}?${login}`, payload),
          await site.overHttp("ann", "/api/v5/publish", message),
        ]
      ) {
        const code = status < 300 ? 0 : JSON.parse(body).reason_code;
        assert.equal(code, reasonCode, `writing "${payload}" to ${topic}`);
        seen.add(`write ${code}`);
      }
    }
  }

  await fc.assert(
    fc.asyncProperty(fc.subarray(RULES), fc.constantFrom("", "ann-1", "#"), async (rules, id) => {
      await site.reload({ root: ROOT, ann: [MARKER, ...rules] });
      const login = id === "" ? "" : `client_id=${encodeURIComponent(id)}`;
      await compareReads(id, login);
      await compareWrites(id, login);
    }),
    {
      seed: seeded("HTTP rights").below(2 ** 31),
      numRuns: 6 * CAMPAIGN,
      endOnFailure: true,
      examples: [[RULES, "ann-1"]],
    },
  );
  assert.deepEqual([...seen].sort(), ["read 200", "read 403", "write 0", "write 135"]);

  await site.reload({ root: ROOT, ann: [{ channel: "state", allow: ["write"] }] });
  const emptyPost = async (topic: string) =>
    (await site.overHttp("ann", `/v1/topics/${topic}`, "")).body;
  assert.match(await emptyPost("log/a/state"), /an empty body deletes.*allow delete/);
  assert.match(await emptyPost("log/a/b"), /no grant to publish to this topic"/);

  // Such a file accepts every subscription, and keeps back what the user may not read.
  await site.reload({ root: ROOT, ann: [MARKER] }, { wide_filters: "narrow" });
  await site.publish("root", { topic: "home/lamp", retain: true });
  assert.equal((await site.overHttp("ann", "/v1/topics/home/lamp")).status, 403);
});
