/** Virtual hosts, policies and definitions, through the management API of the executable. */
import assert from "node:assert/strict";
import { parseDefinitions } from "../../../src/amqp/definitions/document.ts";
import { expressionFrom } from "../../../src/amqp/definitions/expressions.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { basic } from "../../support/http.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpClient } from "../support/client.ts";
import { managedBroker } from "../support/managed.ts";
import { persistent, reject } from "../support/shortcuts.ts";

const queue = (vhost: string, name: string, args = {}) => ({
  vhost,
  name,
  durable: true,
  arguments: args,
});
const permission = (user: string, vhost: string, all: string) => ({
  user,
  vhost,
  configure: all,
  write: all,
  read: all,
});

const SHOP = {
  users: ["ann", "bob", "eve"].map((name) => ({ name, password: `${name}'s`, tags: [] })),
  vhosts: [{ name: "shop/eu" }, { name: "nobody" }],
  permissions: [
    permission("ann", "shop/eu", ".*"),
    { ...permission("bob", "shop/eu", "^(bob-|amq\\.topic)"), read: "[[:alpha:]]" },
  ],
  topic_permissions: [{
    user: "bob",
    vhost: "shop/eu",
    exchange: "amq.topic",
    write: "^bob",
    read: ".*",
  }],
  parameters: [{ vhost: "shop/eu", component: "shovel", name: "old", value: {} }],
  policies: [
    {
      vhost: "shop/eu",
      name: "weak",
      pattern: ".",
      definition: { "max-length": 1, "ha-mode": "all" },
    },
    {
      vhost: "shop/eu",
      name: "strong",
      pattern: "^(tasks|bob-1)$",
      priority: 1,
      definition: { "dead-letter-exchange": "dead", "max-length": 3 },
    },
  ],
  exchanges: [
    { vhost: "shop/eu", name: "dead", type: "fanout" },
    { vhost: "shop/eu", name: "later", type: "x-delayed-message" },
  ],
  queues: [
    queue("shop/eu", "tasks"),
    queue("shop/eu", "failed"),
    queue("shop/eu", "log", { "x-queue-type": "stream" }),
  ],
  bindings: [
    { vhost: "shop/eu", source: "dead", destination: "failed", destination_type: "queue" },
    {
      vhost: "shop/eu",
      source: "amq.direct",
      destination: "amq.fanout",
      destination_type: "exchange",
    },
  ],
};

Deno.test("virtual hosts, policies and definitions", async (t) => {
  await using broker = await managedBroker(true);
  const { api, port, process } = broker;
  const connect = (vhost: string, user = "ann", password = `${user}'s`) =>
    AmqpClient.connected(port, { vhost, user, password });
  const isRefused = (...login: Parameters<typeof connect>) =>
    assert.rejects(connect(...login), /530|NOT_ALLOWED/);
  const crash = async () => {
    await process.kill();
    const from = process.lines.length;
    await process.startAgain();
    await until("the start", () => api("GET overview").then(() => true, () => false));
    await until(
      "AMQP",
      () => process.lines.slice(from).some((line) => /listening for AMQP/.test(line)),
    );
  };

  await t.step("an import names what it cannot carry over", async () => {
    const { status, json } = await api("POST definitions", SHOP);
    assert.equal(status, 200);
    assert.deepEqual(
      json.not_carried_over.map(({ kind, name }: Record<string, string>) => `${kind} ${name}`),
      [
        "topic_permission bob",
        "permission bob",
        "parameter old",
        "policy weak",
        "exchange later",
        "queue log",
      ],
    );
    await process.line(/not carried over.*name=later/);
    assert.equal((await api("POST definitions", { queues: {} })).status, 400);
    assert.equal((await api("POST definitions/%2F", SHOP)).status, 400);
  });

  await t.step(
    "an import is never more open than the original, after a crash too",
    async () => {
      await crash();
      await isRefused("shop/eu", "ann", "wrong");
      await isRefused("shop/eu", "eve");
      await isRefused("nobody");
      await isRefused("missing");
      using bob = await connect("shop/eu", "bob");
      await bob.declare("bob-1");
      for (
        const method of [
          amqp.queueDeclare(1, "tasks", { durable: true }),
          amqp.queueDeclare(1, ""),
          amqp.get(1, "bob-1", true),
          amqp.publish(1, "", "bob-1", "m"),
          amqp.publish(1, "amq.topic", "ann", "m"),
          amqp.publish(1, "dead", "", "m"),
        ]
      ) {
        await bob.send(method);
        await bob.expectChannelClose(403);
        await bob.openChannel(1);
      }
      assert.equal((await api("DELETE permissions/shop%2Feu/bob")).status, 204);
      await bob.expectClose(530);
      assert.equal((await api("GET definitions", undefined, basic("watcher", "w"))).status, 403);
    },
  );

  await t.step(
    "the policy with the highest priority applies, and a change applies at once",
    async () => {
      using ann = await connect("shop/eu");
      await ann.declare("tasks", { durable: true });
      await ann.send(...["1", "2", "3", "4"].map((body) => persistent("tasks", body)));
      await reject(ann, "tasks");
      await ann.declare("tasks", { passive: true });
      assert.deepEqual(await ann.drain("failed"), ["2"]);
      assert.equal((await api("GET queues/shop%2Feu/tasks")).json.policy, "strong");
      assert.equal((await api("DELETE policies/shop%2Feu/strong")).status, 204);
      assert.equal((await api("GET queues/shop%2Feu/tasks")).json.messages, 1);
      for (const definition of [{ "max-lenght": 1 }, { "message-ttl": -1 }, { overflow: "x" }]) {
        assert.equal((await api("PUT policies/%2F/p", { pattern: "", definition })).status, 400);
      }
    },
  );

  await t.step("policies set a TTL, a delivery limit and an alternate exchange", async () => {
    const dead = { "dead-letter-exchange": "amq.direct", "dead-letter-routing-key": "unbound" };
    const { status } = await api("POST definitions/%2F", {
      policies: [
        { name: "ttl", pattern: "^short$", definition: { ...dead, "message-ttl": 0 } },
        {
          name: "limit",
          pattern: "",
          "apply-to": "quorum_queues",
          definition: { ...dead, "delivery-limit": 0 },
        },
        { name: "other", pattern: "direct", definition: { "alternate-exchange": "amq.fanout" } },
      ],
      queues: [
        queue("", "short", { "x-message-ttl": 3_600_000 }),
        { name: "poison", type: "quorum" },
        { name: "rest" },
      ],
      bindings: [{ source: "amq.fanout", destination: "rest" }],
    });
    assert.equal(status, 204);
    using client = await connect("/");
    await client.send(persistent("short", "expired"), persistent("poison", "poison"));
    await client.send(amqp.reject(1, (await client.get("poison")).delivery, true));
    await until(
      "the dead letters",
      async () => (await api("GET queues/%2F/rest")).json.messages === 2,
    );
    assert.deepEqual((await client.drain("rest")).sort(), ["expired", "poison"]);
  });

  await t.step(
    "queues of one name in two hosts stay apart, in storage and in the metrics",
    async () => {
      {
        using other = await connect("/");
        await other.declare("tasks", { durable: true });
        await other.send(persistent("tasks", "default"));
        await other.declare("tasks", { passive: true });
      }
      await crash();
      const response = await fetch(`http://127.0.0.1:${broker.http}/metrics`, {
        headers: basic("guest", "guest"),
      });
      const metrics = await response.text();
      for (const name of ["tasks", "amq.vhost/shop%2Feu/tasks"]) {
        assert.ok(
          metrics.includes(`saguin_amqp_queue_messages{queue="${name}",state="ready"} 1`),
          name,
        );
      }
      using other = await connect("/");
      assert.deepEqual(await other.drain("tasks"), ["default"]);
    },
  );

  await t.step("a deleted host leaves nothing, and its export restores it", async () => {
    const exported = (await api("GET definitions")).json;
    using ann = await connect("shop/eu");
    assert.equal((await api("DELETE vhosts/%2F")).status, 400);
    assert.equal((await api("DELETE vhosts/shop%2Feu")).status, 204);
    await ann.expectClose(320);
    assert.equal((await api("PUT vhosts/shop%2Feu")).status, 201);
    await crash();
    const { queues, exchanges, bindings, policies } = (await api("GET definitions/shop%2Feu")).json;
    assert.deepEqual([queues, exchanges, bindings, policies].flat(), []);
    await api("POST definitions", exported);
    const sorted = (definitions: object) =>
      Object.values(definitions).flat().map((each) => JSON.stringify(each)).sort();
    assert.deepEqual(sorted((await api("GET definitions")).json), sorted(exported));
  });

  await t.step("a host has limits and a default queue type", async () => {
    await api("PUT vhosts/small", { default_queue_type: "quorum" });
    for (const limit of ["queues", "connections"]) {
      await api(`PUT vhost-limits/small/max-${limit}`, { value: 1 });
    }
    using client = await connect("small");
    await isRefused("small");
    await client.declare("one", { durable: true });
    assert.equal((await api("GET queues/small/one")).json.type, "quorum");
    assert.equal((await api("PUT queues/small/two", {})).status, 400);
  });

  await t.step("a declared user opens a restricted host with the newest password", async () => {
    const user = "PUT users/zoe";
    assert.equal((await api(user, { password: "old", tags: "" })).status, 201);
    assert.equal((await api(user, { password: "zoe's", tags: "administrator" })).status, 204);
    assert.equal((await api(user, { tags: "" })).status, 400);
    await api("PUT vhosts/hers", {});
    await api("PUT permissions/hers/zoe", { configure: ".*", write: ".*", read: ".*" });
    await isRefused("hers", "zoe", "old");
    using _zoe = await connect("hers", "zoe");
  });

  await t.step("a queue loses the settings of a policy whose pattern changes", async () => {
    const definition = { "max-length": 0 };
    await api("PUT vhosts/moved", {});
    await api("PUT policies/moved/p", { pattern: "^old$", definition });
    using client = await connect("moved");
    for (const name of ["old", "new"]) await client.declare(name, { durable: true });
    await api("PUT policies/moved/p", { pattern: "^new$", definition });
    await client.send(persistent("new", "dropped"), persistent("old", "kept"));
    await client.declare("old", { passive: true });
    assert.deepEqual([await client.drain("old"), await client.drain("new")], [["kept"], []]);
  });

  await t.step("the Location of a new binding leads to the binding", async () => {
    const url = `http://127.0.0.1:${broker.http}/api/bindings/%2F/e/amq.topic/q/rest`;
    const headers = basic("guest", "guest");
    for (
      const binding of [
        { routing_key: "a/#" },
        { routing_key: "" },
        { routing_key: "k", arguments: { b: 1, a: 2 } },
      ]
    ) {
      const made = await fetch(url, { method: "POST", headers, body: JSON.stringify(binding) });
      await made.body?.cancel();
      const found = await (await fetch(new URL(made.headers.get("location")!, url), { headers }))
        .json();
      assert.deepEqual(
        [found.routing_key, found.arguments],
        [binding.routing_key, binding.arguments ?? {}],
      );
    }
  });
});

Deno.test("declare user is refused and stores nothing while a password file is in use", async () => {
  await using broker = await managedBroker(true, "both");
  const { status, json } = await broker.api("PUT users/zoe", { password: "zoe's", tags: "" });
  assert.equal(status, 400);
  assert.match(json.reason, /saguin --passwd/);
  assert.deepEqual((await broker.api("GET users")).json, []);
});

Deno.test("an import at a listener that admits nobody blames no password file", async () => {
  await using broker = await BrokerProcess.start((place) => {
    const file = `${place.directory}/definitions.json`;
    Deno.writeTextFileSync(file, JSON.stringify({ users: SHOP.users }));
    const listen = `{tcp: {address: ":${freePort()}"}}`;
    return configurationText(place, {
      broker: `amqp: {definitions_file: ${file}, listen: ${listen}}`,
    });
  });
  assert.match(await broker.line(/not carried over.*name=ann/), /needs a login.*saguin --passwd/);
});

Deno.test("the default host, which an export lacks, is closed to strangers once it is restricted", async () => {
  await using broker = await managedBroker(true);
  await broker.api("POST definitions", SHOP);
  const connect = () => AmqpClient.connected(broker.port, { user: "ann", password: "wrong" });
  using _ = await connect();
  await broker.api("PUT vhosts/%2F", { restricted: true });
  await assert.rejects(connect(), /530|NOT_ALLOWED/);
});

Deno.test("a definitions file is read as Windows saves it, and a broken one is explained", () => {
  const text = '{"queues": [{"name": "grüße"}]}';
  const utf16 = new Uint8Array(
    Uint16Array.from(`\ufeff${text}`, (each) => each.charCodeAt(0)).buffer,
  );
  const read = (text: string) => parseDefinitions(new TextEncoder().encode(text));
  for (const definitions of [parseDefinitions(utf16), read(`\ufeff${text}\r\n`)]) {
    assert.deepEqual((definitions as { queues: unknown }).queues, [{ name: "grüße" }]);
  }
  assert.match(read('{"queues": [],\n}') as string, /not valid JSON \(line 2/);
  assert.match(read('{"error": "not_authorised"}') as string, /not a definitions file/);
});

Deno.test("a regular expression means what it means in RabbitMQ, or is refused", () => {
  assert.ok(expressionFrom("(?i)\\Aa\\.b\\z", "pattern").test("A.B"));
  assert.ok(!expressionFrom("\\Aa", "pattern").test("Aa"));
  for (const source of ["[^[:digit:]]", "[^]a]", "\\Qa\\E", "\\p{L}", "a++", "("]) {
    assert.throws(() => expressionFrom(source, "pattern"), /saguin/, source);
  }
});
