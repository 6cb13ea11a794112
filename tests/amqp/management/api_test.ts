/** `/api` over HTTP: who may read and who may act, and what is said of bad requests. */
import assert from "node:assert/strict";
import { basic, RawHttp } from "../../support/http.ts";
import { AmqpClient } from "../support/client.ts";
import { managedBroker } from "../support/managed.ts";
import { declareAll, persistent } from "../support/shortcuts.ts";

const PUBLISH = "POST exchanges/%2F/amq.default/publish";
const CHANGES = [
  ...["PUT", "DELETE"].flatMap((method) => [`${method} queues/%2F/q`, `${method} exchanges/%2F/x`]),
  "DELETE queues/%2F/q/contents",
  "POST queues/%2F/q/get",
  "POST bindings/%2F/e/amq.topic/q/q",
  "DELETE bindings/%2F/e/amq.topic/q/q/k",
  "DELETE connections/any",
  PUBLISH,
];

Deno.test("without actions the API shows everything and changes nothing", async () => {
  await using broker = await managedBroker(false);
  const { api } = broker;
  using client = await AmqpClient.connected(broker.port);
  await declareAll(client, { q: { "x-message-ttl": 600_000 }, "a/b ü": {} });
  await client.send(
    ...["out", "first", "second"].map((body) => persistent("q", body, { priority: 2 })),
  );
  await client.get("q");
  for (const change of CHANGES) {
    const { status, json } = await api(change, { ackmode: "ack_requeue_false" });
    assert.deepEqual([status, /operations.actions/.test(json.reason)], [403, true], change);
  }
  const json = async (path: string) => (await api(`GET ${path}`)).json;
  assert.deepEqual((await json("overview")).queue_totals, {
    messages: 3,
    messages_ready: 2,
    messages_unacknowledged: 1,
  });
  assert.deepEqual(await json("queues/%2f/?columns=name,messages,arguments"), [
    { name: "a/b ü", messages: 0, arguments: {} },
    { name: "q", messages: 3, arguments: { "x-message-ttl": 600_000 } },
  ]);
  // Flower asks for one of these, as its broker URL ends, and picks its queues by name.
  for (const path of ["queues/%2F", "queues/"]) {
    const { name, messages, messages_ready, messages_unacknowledged, consumers } =
      (await json(path))[1];
    assert.deepEqual(
      [name, messages, messages_ready, messages_unacknowledged, consumers],
      ["q", 3, 2, 1, 0],
    );
  }
  assert.equal((await json("queues/%2F/a%2Fb%20%C3%BC")).durable, true);
  assert.deepEqual((await json("queues?page=2&page_size=1&columns=name")).items, [{ name: "q" }]);
  assert.deepEqual(await json("connections?columns=user,channels"), [{
    user: "guest",
    channels: 1,
  }]);
  assert.deepEqual(await json("aliveness-test/%2F"), { status: "ok" });
  assert.deepEqual(
    (await api("POST queues/%2F/q/get", { ackmode: "ack_requeue_true", truncate: 3 })).json,
    [{
      exchange: "",
      routing_key: "q",
      redelivered: false,
      message_count: 1,
      properties: { delivery_mode: 2, priority: 2 },
      payload: "fir",
      payload_bytes: 5,
      payload_encoding: "string",
    }],
  );
  assert.deepEqual(await client.drain("q"), ["first", "second"]);
  assert.equal((await api("GET overview", undefined, basic("guest", "wrong"))).status, 401);
});

Deno.test("an action takes an operator with all and no foreign page, and is logged", async () => {
  await using broker = await managedBroker(true);
  const { api } = broker;
  const others: Record<string, string>[] = [
    basic("watcher", "w"),
    { Origin: "https://example.org" },
    { "Sec-Fetch-Site": "same-site" },
  ];
  for (const headers of others) {
    assert.equal((await api("GET queues", undefined, headers)).status, 200);
    assert.equal((await api("PUT queues/%2F/q", {}, headers)).status, 403);
  }
  const message = { routing_key: "q", payload: "x".repeat(1_000_000) };
  const cases: [status: number, request: string, body?: unknown][] = [
    [201, "PUT queues/%2F/q"],
    [204, "PUT queues/%2F/q", { durable: true }],
    [400, "PUT queues/%2F/q", { durable: false }],
    [400, "PUT queues/%2F/r", { arguments: { "x-expires": "soon" } }],
    [400, `PUT queues/%2F/${"r".repeat(256)}`],
    [400, "PUT queues/%2F/r", "{"],
    [400, "GET queues/%FF"],
    [200, PUBLISH, message],
    [400, PUBLISH, { ...message, properties: { priority: 256 } }],
    [400, "POST queues/%2F/q/get", { count: -1 }],
    [400, "DELETE queues/%2F/q?if-empty=true"],
    [404, "GET queues/other"],
    [404, "DELETE queues/%2F/r"],
    [404, "GET shovels"],
    [405, "DELETE overview"],
  ];
  for (const [status, request, body] of cases) {
    assert.equal((await api(request, body)).status, status, request);
  }
  await broker.process.line(
    /an operator acted.*user=guest method=PUT path=\S*queues\/%2F\/q"? status=201/,
  );
  using client = await AmqpClient.connected(broker.port);
  assert.deepEqual(await client.drain("q"), [message.payload]);
  const [{ name }] = (await api("GET connections")).json;
  await api(`DELETE connections/${encodeURIComponent(name)}`);
  await client.expectClose(320);
});

Deno.test("the scope /api shows no messages, and a look at them is logged", async () => {
  await using broker = await managedBroker(true);
  await broker.api("PUT queues/%2F/q");
  assert.equal((await broker.api("POST queues/%2F/q/get", {}, basic("watcher", "w"))).status, 403);
  assert.equal((await broker.api("POST queues/%2F/q/get", {})).status, 200);
  await broker.process.line(/an operator looked at messages.*user=guest/);
});

Deno.test("a listener without passwords shows only messages that anybody could consume", async () => {
  for (const [guarded, status] of [["amqp", 403], ["nothing", 200]] as const) {
    await using broker = await managedBroker(false, guarded);
    using client = await AmqpClient.connected(broker.port);
    await client.declare("q");
    assert.equal((await broker.api("POST queues/%2F/q/get", {})).status, status);
  }
});

Deno.test("the API has what NServiceBus asks for at its start", async () => {
  await using broker = await managedBroker(false);
  using client = await AmqpClient.connected(broker.port);
  await declareAll(client, { Billing: { "x-queue-type": "quorum" } });
  const json = async (path: string) => (await broker.api(`GET ${path}`)).json;
  assert.equal((await json("overview")).disable_stats, false);
  const flags: { name: string; state: string }[] = await json("feature-flags");
  assert.equal(flags.find(({ name }) => name === "stream_queue")?.state, "enabled");
  assert.deepEqual((await json("queues/%2F/Billing")).effective_policy_definition, {});
});

Deno.test("an HTTP/1.0 request with a body but no length declares nothing", async () => {
  await using broker = await managedBroker(true);
  using http = await RawHttp.open({ hostname: "127.0.0.1", port: broker.http });
  await http.write(
    `PUT /api/queues/%2F/q HTTP/1.0\r\nAuthorization: ${
      basic("guest", "guest").Authorization
    }\r\n\r\n{"durable": true}`,
  );
  assert.equal((await http.answer()).status, 411);
  assert.equal((await broker.api("GET queues/%2F/q")).status, 404);
});

Deno.test("monitoring checks find RabbitMQ's realm, and the node under the name that they guess", async () => {
  await using broker = await managedBroker(false);
  const realm = async (path: string, headers = {}) => {
    const response = await fetch(`http://127.0.0.1:${broker.http}${path}`, { headers });
    await response.body?.cancel();
    return response.headers.get("www-authenticate");
  };
  assert.equal(await realm("/api/overview"), 'Basic realm="RabbitMQ Management"');
  assert.equal(
    await realm("/api/overview", { "X-Requested-With": "saguin" }),
    'Basic realm="saguin"',
  );
  assert.equal(await realm("/metrics"), 'Basic realm="saguin"');
  const { json: node } = await broker.api("GET nodes/rabbit@127");
  assert.deepEqual([node.running, node.mem_alarm, node.partitions], [true, false, []]);
  assert.ok(node.mem_used < node.mem_limit);
  for (const kind of ["proc", "fd", "sockets"]) {
    assert.ok(node[`${kind}_used`] > 0 && node[`${kind}_used`] < node[`${kind}_total`], kind);
  }
  assert.equal((await broker.api(`GET nodes/${node.name}`)).status, 200);
  assert.equal((await broker.api("GET nodes/other")).status, 404);
});
