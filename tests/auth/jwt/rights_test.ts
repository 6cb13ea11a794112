/** The rights that a login carries hold wherever the ACL does, and belong to that login alone. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import type { AmqpClient } from "../../amqp/support/client.ts";
import { Metrics } from "../../support/metrics.ts";
import { until } from "../../support/wait.ts";
import { ADDRESSED, type Claims, withSecret } from "./issuer.ts";
import { KEPT, TokenSite, updateSecret } from "./site.ts";

const SECRET = "0123456789abcdef0123456789abcdef";
const KEYS = `secret: ${SECRET}, ${ADDRESSED}`;
const token = (claims: Claims = {}) => withSecret(SECRET, claims);
const reading = (...sub: string[]) => token({ acl: { sub } });

async function bind(client: AmqpClient, queue: string, key: string): Promise<void> {
  await client.declare(queue, { durable: true });
  await client.call(amqp.queueBind(1, queue, "amq.topic", key), "bind-ok");
}

Deno.test("topic rules of a token, without an ACL file", async (t) => {
  await using site = await TokenSite.start(KEYS);
  const { guarded } = site;
  const publish = async (...topics: string[]) => {
    using free = await site.mqtt(token({ sub: "free" }));
    for (const topic of topics) {
      await free.publish({ topic, payload: topic, qos: 1, packetId: 1 });
      assert.ok((await free.expect("puback")).reasonCode! < 0x80);
    }
  };
  const acl = [
    { permission: "deny", action: "all", topic: "log/pump/secret" },
    { permission: "allow", action: "all", topic: "log/${username}/#" },
  ];

  await t.step(
    "G1.2 they limit publishes, subscriptions and Wills, and only that login",
    async () => {
      using limited = await site.mqtt(token({ acl }));
      using unlimited = await site.mqtt(token());
      await guarded.publish(limited, "log/pump/a", "x");
      await guarded.publish(limited, "log/pump/secret", "x", 0x87);
      await guarded.publish(limited, "log/valve/a", "x", 0x87);
      await guarded.publish(unlimited, "log/valve/a", "x");
      await guarded.subscribe(limited, "log/pump/#", 0x87);
      await guarded.subscribe(limited, "$saguin/queue/jobs", 0x87);
      await guarded.subscribe(limited, "log/pump/a");
      await limited.expectPublish("log/pump/a", "x");
      const will = { topic: "log/valve/a", payload: "gone" };
      assert.equal(await site.connack(token({ acl }), { will }), 0x87);
      assert.equal(await site.post(token({ acl }), "log/valve/a"), 403);
      assert.equal(await site.post(token({ acl }), "log/pump/b"), 200);
    },
  );

  await t.step("G1.2 they limit AMQP, where they leave only the login's own queues", async () => {
    using free = await site.amqp(token({ sub: "free" }));
    await bind(free, "everything", "#");
    const refused = [
      amqp.get(1, "everything"),
      amqp.publish(1, "amq.topic", "log.valve.a", "x"),
      amqp.publish(1, "amq.topic", "log.pump.secret", "x"),
      amqp.queueBind(1, "own", "amq.topic", "#"),
    ];
    for (const bytes of refused) {
      using limited = await site.amqp(token({ acl }));
      await limited.declare("own");
      await limited.send(bytes);
      await limited.expectChannelClose(403);
    }
    using limited = await site.amqp(token({ acl }));
    await limited.call(amqp.confirmSelect(1), "select-ok");
    await limited.call(amqp.publish(1, "amq.topic", "log.pump.a", "allowed"), "ack");
    assert.deepEqual(await free.drain("everything"), ["allowed"]);
    await until(
      "the refusals in the log",
      () => site.broker.lines.some((line) => /closed an AMQP channel.*user=pump /.test(line)),
    );
    assert.ok(!site.broker.lines.some((line) => line.includes("source")));
  });

  await t.step(
    "G1.2 a narrower login gets nothing that a wider one of its name was owed",
    async () => {
      using wide = await site.mqtt(reading("a/#", "b/#"), "shared", KEPT);
      await guarded.subscribe(wide, "a/#");
      await guarded.subscribe(wide, "b/#");
      await publish("a/in-flight");
      await wide.expectPublish("a/in-flight");
      await wide.disconnect();
      using wideAmqp = await site.amqp(reading("a/#", "b/#"));
      await bind(wideAmqp, "inbox", "a.#");
      await publish("a/queued", "b/queued");

      using narrow = await site.mqtt(reading("b/#"), "shared", KEPT);
      await narrow.puback((await narrow.expectPublish("b/queued")).packetId!);
      await publish("a/live", "b/live");
      await narrow.puback((await narrow.expectPublish("b/live")).packetId!);
      await narrow.disconnect();
      using narrowAmqp = await site.amqp(reading("b/#"));
      await narrowAmqp.send(amqp.get(1, "inbox"));
      await narrowAmqp.expectChannelClose(403);

      await bind(wideAmqp, "empty", "a.none");
      await wideAmqp.call(amqp.consume(1, "empty"), "consume-ok");
      await wideAmqp.call(updateSecret(reading("b/#")), "cancel");
    },
  );

  await t.step("G1.2 a placeholder does not lead a rule into the broker's own topics", async () => {
    const acl = [{ permission: "allow", action: "all", topic: "${clientid}/#" }];
    using ordinary = await site.mqtt(token({ acl }), "mine");
    await guarded.subscribe(ordinary, "mine/a");
    using worker = await site.mqtt(token({ acl }), "$saguin");
    await guarded.subscribe(worker, "$saguin/queue/jobs", 0x87);
  });

  await t.step("G1.2 a narrower login reads nothing through a wider one's exchange", async () => {
    using wide = await site.amqp(reading("e/#"));
    await wide.call(amqp.exchangeDeclare(1, "relay", "fanout"), "exchange.declare-ok");
    using early = await site.amqp(reading("b/#"));
    await early.declare("tap");
    await early.call(amqp.queueBind(1, "tap", "relay", ""), "bind-ok");
    await early.call(amqp.consume(1, "tap"), "consume-ok");
    await wide.call(amqp.exchangeBind(1, "relay", "amq.topic", "e.#"), "exchange.bind-ok");
    await publish("e/secret");
    await early.expect("cancel");
    await early.send(amqp.get(1, "tap"));
    await early.expectChannelClose(403);
    using wider = await site.amqp(reading("b/#", "e/#"));
    assert.deepEqual(await wider.drain("tap"), ["e/secret"]);
  });

  await t.step("the rights that AMQP objects keep count against the memory limit", async () => {
    using client = await site.amqp(reading("g/#", "x".repeat(5_000)));
    for (let i = 0; i < 20; i++) await bind(client, `large-${i}`, "g.#");
    const held = Metrics.parse(await site.operations("/metrics"))
      .get("saguin_memory_held_bytes", { holder: "amqp_objects" })!;
    assert.ok(held > 40 * 5_000, `${held}`);
  });

  await t.step(
    "G1.2 sessions and durable bindings keep their login's rights through a kill",
    async () => {
      using binder = await site.amqp(reading("c/#"));
      await bind(binder, "durable", "c.#");
      await site.killAndStart();
      // The key `c.d.e` matches the binding, but its topic lies outside the login's rule.
      await publish("a/after", "b/after", "c.d/e", "c/e");
      using back = await site.mqtt(reading("b/#"), "shared", KEPT);
      await back.expectPublish("b/after");
      using taker = await site.amqp(reading("c/#"));
      assert.deepEqual(await taker.drain("durable"), ["c/e"]);
      assert.match(await site.operations("/api/definitions"), /"owner":"pump","owner_login":\{/);
    },
  );
});

Deno.test("G1.7 a queue stays closed while it holds messages of a wider login's binding", async () => {
  await using site = await TokenSite.start(KEYS);
  const [wideToken, narrowToken] = [reading("a/#", "b/#"), reading("b/#")];
  const publish = async (topic: string) => {
    using free = await site.mqtt(token({ sub: "free" }));
    await site.guarded.publish(free, topic, topic);
  };
  const assertClosed = async (...queues: string[]) => {
    for (const bytes of queues.flatMap((queue) => [amqp.get(1, queue), amqp.consume(1, queue)])) {
      using narrow = await site.amqp(narrowToken);
      await narrow.send(bytes);
      await narrow.expectChannelClose(403);
    }
  };
  using wide = await site.amqp(wideToken);
  for (const queue of ["unbound", "held", "managed"]) await bind(wide, queue, "a.#");
  await bind(wide, "unused", "a.none");
  await bind(wide, "unused", "b.#");
  for (const [name, durable] of [["deleted", true], ["cut", true], ["transient", false]] as const) {
    await wide.call(amqp.exchangeDeclare(1, name, "fanout", { durable }), "exchange.declare-ok");
    await wide.call(amqp.exchangeBind(1, name, "amq.topic", "a.#"), "exchange.bind-ok");
    await wide.declare(name, { durable: true });
    await wide.call(amqp.queueBind(1, name, name, ""), "bind-ok");
  }
  await publish("a/secret");
  await publish("b/open");
  // This message is unacknowledged while the binding ends, and can come back.
  await wide.send(amqp.consume(1, "held"));
  await wide.expect("consume-ok");

  using narrow = await site.amqp(narrowToken);
  for (const [queue, key] of [["unbound", "a.#"], ["held", "a.#"], ["unused", "a.none"]]) {
    await narrow.call(amqp.queueUnbind(1, queue, "amq.topic", key), "unbind-ok");
  }
  await narrow.call(amqp.queueUnbind(1, "cut", "cut", ""), "unbind-ok");
  await narrow.call(amqp.exchangeDelete(1, "deleted"), "exchange.delete-ok");
  const bindings = "/api/bindings/%2F/e/amq.topic/q/managed";
  const [{ properties_key: key }] = JSON.parse(await site.operations(bindings));
  await site.operations(`${bindings}/${encodeURIComponent(key)}`, "DELETE", 204);
  assert.deepEqual(JSON.parse(await site.operations(bindings)), []);
  assert.deepEqual(await narrow.drain("unused"), ["b/open"]);
  const closed = ["unbound", "held", "managed", "deleted", "cut", "transient"];
  await assertClosed(...closed);
  await site.killAndStart();
  await assertClosed(...closed);
  assert.doesNotMatch(await site.operations("/api/definitions"), /former/);

  using back = await site.amqp(narrowToken);
  await back.call(amqp.queueBind(1, "unbound", "amq.topic", "b.#"), "bind-ok");
  await back.call(amqp.queueBind(1, "transient", "amq.topic", "b.#"), "bind-ok");
  using wider = await site.amqp(wideToken);
  assert.deepEqual(await wider.drain("unbound"), ["a/secret"]);
  await back.call(amqp.queuePurge(1, "transient"), "purge-ok");
  await publish("b/later");
  await site.killAndStart();
  using last = await site.amqp(narrowToken);
  for (const queue of ["unbound", "transient"]) {
    assert.deepEqual(await last.drain(queue), ["b/later"]);
  }
  await assertClosed("cut");
});

Deno.test("G1.7 a dead-letter or alternate exchange does not open a wider login's messages", async () => {
  await using site = await TokenSite.start(KEYS);
  const [wideToken, narrowToken] = [reading("a/#", "b/#"), reading("b/#")];
  const publish = async (topic: string) => {
    using free = await site.mqtt(token({ sub: "free" }));
    await site.guarded.publish(free, topic, topic);
  };
  const assertClosed = async (...queues: string[]) => {
    for (const queue of queues) {
      using narrow = await site.amqp(narrowToken);
      await narrow.send(amqp.get(1, queue));
      await narrow.expectChannelClose(403);
    }
  };
  using wide = await site.amqp(wideToken);
  await wide.call(amqp.exchangeDeclare(1, "relay", "fanout"), "exchange.declare-ok");
  await wide.call(amqp.exchangeBind(1, "relay", "amq.topic", "a.#"), "exchange.bind-ok");

  using narrow = await site.amqp(narrowToken);
  const exchange = (name: string, args = {}) =>
    narrow.call(amqp.exchangeDeclare(1, name, "fanout", { args }), "exchange.declare-ok");
  const queue = async (name: string, source: string, args = {}) => {
    await narrow.declare(name, { durable: true, args });
    await narrow.call(amqp.queueBind(1, name, source, ""), "bind-ok");
  };
  for (const name of ["dead", "twice", "refused", "late", "spare", "mine"]) {
    await exchange(name);
    await queue(name, name);
  }
  await queue("watched", "dead");
  await queue("again", "dead", { "x-message-ttl": 0, "x-dead-letter-exchange": "twice" });
  await queue("expiring", "relay", { "x-message-ttl": 0, "x-dead-letter-exchange": "dead" });
  await queue("slow", "relay", { "x-max-length": 1, "x-dead-letter-exchange": "late" });
  await queue("full", "relay", {
    "x-max-length": 0,
    "x-overflow": "reject-publish-dlx",
    "x-dead-letter-exchange": "refused",
  });
  await exchange("unbound", { "alternate-exchange": "spare" });
  await narrow.call(amqp.exchangeBind(1, "unbound", "relay", ""), "exchange.bind-ok");
  await narrow.declare("own", { args: { "x-message-ttl": 0, "x-dead-letter-exchange": "mine" } });
  await narrow.call(amqp.queueBind(1, "own", "amq.topic", "b.#"), "bind-ok");
  await narrow.call(amqp.consume(1, "watched"), "consume-ok");

  await publish("a/secret");
  await narrow.expect("cancel");
  await narrow.call(amqp.exchangeDelete(1, "relay"), "exchange.delete-ok");
  // A message of its own pushes the wider login's out, after the binding has ended.
  await narrow.call(amqp.queueBind(1, "slow", "amq.topic", "b.push"), "bind-ok");
  await publish("b/push");
  const closed = ["dead", "watched", "twice", "refused", "late", "spare"];
  for (const name of [...closed, "mine"]) {
    const count = async () => (await wide.declare(name, { passive: true })).messages;
    await until(`a message in ${name}`, async () => await count() === 1);
  }
  using renewed = await site.amqp(reading("b/#", "c/#"));
  assert.deepEqual(await renewed.drain("mine"), ["b/push"]);
  await assertClosed(...closed);
  await site.killAndStart();
  await assertClosed(...closed);

  using wider = await site.amqp(wideToken);
  using back = await site.amqp(narrowToken);
  for (const name of closed) {
    assert.deepEqual([await wider.drain(name), await back.drain(name)], [["a/secret"], []], name);
  }
});

const ACL = `roles:
  reader: [{topic: "news/#", allow: [read]}, {topic: news/secret, deny: [read]}]
  writer: [{topic: "news/#", allow: [write]}, {channel: log, allow: [write]}]
  rabbit: [{broker: amqp, allow: [connect]}, {amqp: "%u.*", allow: [configure, write, read]}]
users:
  "*": {roles: [writer]}
`;

Deno.test("G1.2 roles of a claim replace those of the name, and follow the ACL file", async () => {
  await using site = await TokenSite.start(`${KEYS}, roles_claim: realm_access.roles`, {
    acl: ACL,
  });
  const { guarded } = site;
  const having = (roles: unknown, more: Claims = {}) => token({ realm_access: { roles }, ...more });
  using reader = await site.mqtt(having(["reader", "offline_access"]));
  using writer = await site.mqtt(having("writer unknown"));
  await guarded.subscribe(reader, "news/a");
  await guarded.subscribe(writer, "news/a", 0x87);
  await guarded.publish(reader, "news/a", "forbidden", 0x87);
  await guarded.publish(writer, "news/a", "allowed");
  await reader.expectPublish("news/a", "allowed");
  for (const nothing of [having(["unknown"]), token()]) {
    using client = await site.mqtt(nothing);
    await guarded.publish(client, "log/a", "x", 0x87);
  }

  const acl = [{ permission: "allow", action: "subscribe", topic: "#" }];
  using both = await site.mqtt(having(["reader", "writer"], { acl }));
  await guarded.subscribe(both, "news/secret", 0x87);
  await guarded.subscribe(both, "weather");
  await guarded.publish(both, "log/a", "by the role");

  await site.amqpRefuses(having(["reader"]));
  using rabbit = await site.amqp(having(["rabbit", "reader"]));
  await bind(rabbit, "pump.news", "news.a");
  await rabbit.send(amqp.queueDeclare(1, "valve.news"));
  await rabbit.expectChannelClose(403);

  await guarded.reload({
    acl: ACL.replace("{broker: amqp, allow: [connect]}, ", "").replace("channel: log", "topic: x"),
  });
  await rabbit.expectClose(320);
  await guarded.publish(writer, "log/a", "x", 0x87);

  // Only the stored login allows this Will, because the name's own role may not write the topic.
  const will = { topic: "state/pump", payload: "gone", qos: 1 };
  using _killed = await site.mqtt(token({ acl: { pub: ["state/pump"] } }), "pump", {
    ...KEPT,
    will,
  });
  await site.killAndStart();
  using watcher = await site.mqtt(reading("state/#"));
  await guarded.subscribe(watcher, "state/pump");
  await watcher.expectPublish("state/pump", "gone");
});

Deno.test("G1.2 a token with one more role keeps its consumer under wide_filters: narrow", async () => {
  await using site = await TokenSite.start(`${KEYS}, roles_claim: roles`, {
    acl: `${ACL}wide_filters: narrow\n`,
  });
  using client = await site.amqp(token({ roles: "rabbit reader" }));
  await bind(client, "pump.news", "news.a");
  await client.call(amqp.consume(1, "pump.news"), "consume-ok");
  const acl = [{ permission: "allow", action: "subscribe", topic: "weather" }];
  for (const more of [{ roles: "rabbit reader writer" }, { roles: "rabbit reader", acl }]) {
    await client.call(updateSecret(token(more)), "update-secret-ok");
  }
  await client.call(updateSecret(token({ roles: "rabbit", acl })), "cancel");
});
