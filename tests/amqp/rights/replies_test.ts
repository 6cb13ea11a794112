/** Neither a Response Topic nor the name of a queue takes what is meant for the other. */
import assert from "node:assert/strict";
import { ResponseTopics } from "../../../src/amqp/crossing/response_topics.ts";
import { composeMessage } from "../../../src/amqp/wire/properties.ts";
import { subscribed, taken } from "../../support/clients.ts";
import { until } from "../../support/wait.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { ALL_NAMES, ALL_TOPICS, boundQueue, Site } from "../support/site.ts";

const JOBS = { channel: "jobs", allow: ["write", "consume"] };
const DEVICE = [JOBS, { topic: "ask", allow: ["write"] }, { topic: "replies/%u", allow: ["read"] }];
const RULES = {
  server: [ALL_NAMES, ALL_TOPICS, JOBS],
  shop: [ALL_NAMES, ALL_TOPICS],
  clerk: [ALL_NAMES, { topic: "ask", allow: ["read"] }],
  d1: DEVICE,
  d2: DEVICE,
  curious: [ALL_TOPICS],
  bare: [],
};

async function started(): Promise<Site> {
  const site = await Site.start(RULES, { channels: "jobs: {type: queue, filter: jobs}" });
  await site.does("server", ...boundQueue("requests", "ask"));
  return site;
}

/** `device` sends a request, and `server` takes it. */
async function ask(
  site: Site,
  device: string,
  responseTopic: string,
  server = "server",
  topic = "ask",
) {
  const correlationData = new TextEncoder().encode("id-1");
  assert.ok(await site.publish(device, { topic, properties: { responseTopic, correlationData } }));
  const queue = topic === "ask" ? "requests" : topic;
  await until("the request", async () => (await site.drain(server, queue)).length > 0);
}

function send(key: string, body: string, properties: amqp.Properties = {}) {
  return amqp.publish(1, "", key, body, { mandatory: true, properties });
}

for (const topic of ["ask", "jobs"]) {
  Deno.test(`R17 a queue that is named like a Response Topic does not take the answer to ${topic}`, async () => {
    await using site = await started();
    using device = await site.connect("d1");
    await subscribed(device, "replies/d1");
    await site.does("bare", amqp.queueDeclare(1, "replies.d1"), send("replies.d1", "own"));
    await ask(site, "d1", "replies/d1", "server", topic);
    // Another device names a topic with the same key.
    await ask(site, "d2", "replies.d1");
    await site.does("server", send("replies.d1", "token"));
    await taken(device, "replies/d1", "token");
    assert.deepEqual(await site.drain("bare", "replies.d1"), ["own"]);
  });
}

Deno.test("R17 a Response Topic changes nothing for a publish that answers no request", async () => {
  await using site = await started();
  using listener = await site.connect("curious");
  await subscribed(listener, "orders");
  await ask(site, "d1", "orders", "clerk");
  assert.equal(await site.attempt("clerk", send("orders", "no grant")), "returned");
  await ask(site, "curious", "orders");
  assert.equal(await site.attempt("shop", send("orders", "never saw the request")), "returned");
  await site.does("shop", send("orders", "answer of a second login", { correlationId: "id-1" }));
  await taken(listener, "orders", "answer of a second login");
});

Deno.test("R17 a Response Topic takes nothing from a queue that is in use or whose user may read it", async () => {
  await using site = await started();
  await site.does("shop", amqp.queueDeclare(1, "entitled"));
  await site.does("bare", amqp.queueDeclare(1, "used"), amqp.queueDeclare(1, "unreadable"));
  await site.does("server", send("used", "before"));
  await site.drain("server", "used");
  for (
    const [device, queue] of [["curious", "entitled"], ["curious", "used"], ["d1", "unreadable"]]
  ) {
    await ask(site, device, queue);
    await site.does("server", send(queue, "order"));
    assert.deepEqual(await site.drain("server", queue), ["order"], queue);
  }
});

Deno.test("R17 a requester that names very many Response Topics pushes out only its own", () => {
  const topics = new ResponseTopics();
  const correlation_id = Uint8Array.of(1);
  const isKnown = (routingKey: string) => {
    const reply_to = new TextEncoder().encode(routingKey);
    const message = composeMessage({ exchange: "", routingKey }, { reply_to }, new Uint8Array());
    topics.delivered("server", message);
    return topics.answeredBy("server", message) !== undefined;
  };
  topics.remember("replies/d1", { name: "d1", reads: true }, correlation_id);
  for (let i = 0; i < 40_000; i++) {
    topics.remember(`t/${i}`, { name: "d2", reads: true }, correlation_id);
  }
  assert.deepEqual(["replies.d1", "t.0", "t.39999"].map(isKnown), [true, false, true]);
});
