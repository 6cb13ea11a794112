/** Neither a Response Topic nor the name of a queue takes what is meant for the other. */
import assert from "node:assert/strict";
import { ResponseTopics } from "../../../src/amqp/crossing/response_topics.ts";
import { composeMessage } from "../../../src/amqp/wire/properties.ts";
import { subscribed, taken } from "../../support/clients.ts";
import { until } from "../../support/wait.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { ALL_NAMES, ALL_TOPICS, boundQueue, RightsSite } from "../support/site.ts";

const JOBS = { channel: "jobs", allow: ["write", "consume"] };
const DEVICE = [JOBS, { topic: "ask", allow: ["write"] }, { topic: "replies/%u", allow: ["read"] }];
const RULES = {
  server: [ALL_NAMES, ALL_TOPICS, JOBS],
  shop: [ALL_NAMES, ALL_TOPICS],
  clerk: [ALL_NAMES, { topic: "ask", allow: ["read"] }],
  d1: DEVICE,
  d2: DEVICE,
  curious: [ALL_TOPICS],
  bare: [ALL_NAMES],
};

async function started(): Promise<RightsSite> {
  const site = await RightsSite.start(RULES, { channels: "jobs: {type: queue, filter: jobs}" });
  await site.does("server", ...boundQueue("requests", "ask"));
  return site;
}

/** `device` sends a request, and `server` takes it. */
async function ask(
  site: RightsSite,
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
  Deno.test(`a queue that is named like a Response Topic does not take the answer to ${topic}`, async () => {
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

Deno.test("a Response Topic changes nothing for a publish that answers no request", async () => {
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

Deno.test("a Response Topic takes nothing from a queue that is in use or whose user may read it", async () => {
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

Deno.test("a requester that names very many Response Topics pushes out only its own", () => {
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

Deno.test("a queue keeps what a server sends it after a request that names the queue", async () => {
  await using site = await started();
  await site.does("bare", amqp.queueDeclare(1, "audit"), amqp.queueDeclare(1, "audit.log"));
  for (const [topic, queue] of [["audit", "audit"], ["audit/log", "audit.log"]]) {
    await ask(site, "curious", topic);
    await site.does("server", send(queue, "1"), send(queue, "2", { correlationId: "another" }));
    await ask(site, "curious", topic, "clerk");
    await site.does("clerk", send(queue, "3"), send(queue, "4", { correlationId: "id-1" }));
    assert.deepEqual(await site.drain("bare", queue), ["1", "2", "3", "4"]);
  }
});

Deno.test("an answer to a topic that its user may not write is unroutable, and is counted", async () => {
  await using site = await started();
  await ask(site, "curious", "other/x", "clerk");
  assert.equal(await site.attempt("clerk", send("other.x", "no grant")), "returned");
  await site.broker.line(/withheld an AMQP copy.* user=clerk .*key=other.x/);
  const metrics = await site.metrics();
  assert.equal(metrics.get("saguin_crossing_withheld_total", { cause: "not_authorized" }), 1);
});

Deno.test("a request that waited over a restart is answered at its Response Topic", async () => {
  await using site = await started();
  await site.does("bare", amqp.queueDeclare(1, "replies.d1", { durable: true }));
  await site.publish("d1", { topic: "ask", properties: { responseTopic: "replies/d1" } });
  await site.crash();
  using device = await site.connect("d1");
  await subscribed(device, "replies/d1");
  assert.deepEqual(await site.drain("server", "requests"), ["ask"]);
  await site.does("server", send("replies.d1", "token"));
  assert.deepEqual(await site.drain("bare", "replies.d1"), []);
  await taken(device, "replies/d1", "token");
});

Deno.test("an AMQP request that waited over a restart is answered in its reply queue", async () => {
  const caller = [ALL_NAMES, { topic: "ask", allow: ["write"] }];
  await using site = await RightsSite.start(
    { ...RULES, caller },
    { channels: "jobs: {type: queue, filter: jobs}" },
  );
  await site.does("server", ...boundQueue("requests", "ask"));
  const properties = { replyTo: "replies.app", correlationId: "7", deliveryMode: 2 };
  await site.does(
    "caller",
    amqp.queueDeclare(1, "replies.app", { durable: true }),
    amqp.publish(1, "amq.topic", "ask", "ask", { properties }),
    amqp.queueDeclare(1, "requests", { passive: true }),
  );
  await site.crash();
  using listener = await site.connect("curious");
  await subscribed(listener, "replies/#");
  assert.deepEqual(await site.drain("server", "requests"), ["ask"]);
  await site.does("server", send("replies.app", "token", { correlationId: "7" }));
  assert.deepEqual(await site.drain("caller", "replies.app"), ["token"]);
});

Deno.test("the correlation id marks an answer although the server has used the queue", async () => {
  await using site = await started();
  using device = await site.connect("d1");
  await subscribed(device, "replies/d1");
  await site.does("bare", amqp.queueDeclare(1, "replies.d1"));
  await site.does("server", send("replies.d1", "before"));
  await ask(site, "d1", "replies/d1");
  await site.does("server", send("replies.d1", "token", { correlationId: "id-1" }));
  assert.deepEqual(await site.drain("bare", "replies.d1"), ["before"]);
  await taken(device, "replies/d1", "token");
});
