/** A dot within a topic level gives a device no routing key that is not its own. */
import assert from "node:assert/strict";
import { until } from "../../support/wait.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { ALL_NAMES, ALL_TOPICS, boundQueue, RightsSite, type Rule } from "../support/site.ts";

const CHANNELS = `events: {type: append, filter: iot/#}
state: {type: latest, filter: iot/+/state}
vault: {type: latest, filter: bank/vault/#}`;

const ROOT = [
  ALL_NAMES,
  ALL_TOPICS,
  ...["events", "state", "vault"].map((channel) => ({ channel, allow: ["read"] })),
];
const writes = (topic: string): Rule => ({ topic, allow: ["write"] });
const denied = (topic: string): Rule => ({ topic, deny: ["write"] });
const PANEL = [writes("home/#"), denied("home/locks/#")];

/** The publisher's rules, its topic, the bindings that get a copy, and those that match and get none. */
const CASES: [Rule[], string, string[], string[]][] = [
  [PANEL, "home/locks.front", ["home.#"], ["home.locks.*", "home.locks.front", "#.front", "*.*.*"]],
  [PANEL, "home/lights.front", ["home.lights.*", "home.*.*"], []],
  [
    [writes("home/+")],
    "home/locks.front",
    ["#", "home.locks.front"],
    ["home.locks.*", "home.*.front"],
  ],
  [
    [writes("sensors/+/temp")],
    "sensors/10.0.0.5/temp",
    ["sensors.#", "#.temp", "sensors.10.0.0.5.#", "#.10.0.0.5.*", "sensors.10.0.0.5.temp"],
    ["sensors.10.#", "sensors.10.0.0.*.temp", "sensors.*.*.*.*.temp"],
  ],
  [
    [writes("sensors/+/temp"), denied("sensors/10/#")],
    "sensors/10.0.0.5/temp",
    ["sensors.#"],
    ["sensors.10.0.0.5.#"],
  ],
  [[writes("+/+")], "a.b/c.d", ["a.b.c.d"], ["a.b.#", "#.c.d"]],
  [[writes("fw/v1.2/#")], "fw/v1.2/x", ["fw.v1.*.x"], []],
  [[writes("by/%u/#")], "by/dev.1/x", ["by.dev.*.x"], []],
  [[writes("#"), denied("+/locks/#")], "a.b/locks.front", [], ["a.b.locks.*"]],
  [[{ channel: "events", allow: ["write"] }], "iot/pump.state", ["iot.#"], ["iot.*.state"]],
  [
    [{ channel: "state", allow: ["write"] }],
    "iot/10.0.0.5/state",
    ["iot.10.0.0.5.state"],
    ["iot.10.#"],
  ],
  [[writes("#")], "bank/vault.door", ["bank.#"], ["bank.vault.*"]],
];

Deno.test("R16 a binding that matches only by dots gets a copy only under a key of the publisher", async () => {
  await using site = await RightsSite.start({ root: ROOT, "dev.1": [] }, { channels: CHANNELS });
  let withheld = 0;
  for (const [rules, topic, served, passed] of CASES) {
    await site.reload({ root: ROOT, "dev.1": rules });
    const keys = [...served, ...passed];
    await site.does("root", ...keys.flatMap((key) => boundQueue(key, key)));
    for (const qos of [1, 2]) assert.ok(await site.publish("dev.1", { topic, qos }), topic);
    for (const key of keys) {
      assert.deepEqual(
        await site.drain("root", key),
        served.includes(key) ? [topic, topic] : [],
        `${topic} by ${key}`,
      );
      await site.does("root", amqp.queueDelete(1, key));
    }
    withheld += 2 * passed.length;
  }
  assert.equal(
    (await site.metrics()).get("saguin_crossing_withheld_total", { cause: "dotted_level" }),
    withheld,
  );
  await site.broker.line(
    /withheld an AMQP copy.* user=dev.1 topic=home\/locks.front key=home.locks.front/,
  );
});

Deno.test("R16 dots are checked for a Will and behind further exchanges, and a withheld copy needs no room", async () => {
  await using site = await RightsSite.start({ root: [ALL_NAMES, ALL_TOPICS], panel: PANEL });
  const full = { "x-max-length": 0, "x-overflow": "reject-publish" };
  await site.does(
    "root",
    ...boundQueue("all", "#"),
    amqp.queueDeclare(1, "full", { durable: true, args: full }),
    amqp.queueBind(1, "full", "amq.topic", "home.locks.*"),
    amqp.exchangeBind(1, "amq.direct", "amq.topic", "home.#"),
    ...boundQueue("locks", "home.locks.front", "amq.direct"),
  );
  assert.ok(await site.publish("panel", { topic: "home/locks.front" }));
  assert.deepEqual(await site.drain("root", "all"), ["home/locks.front"]);
  (await site.connect("panel", { will: { topic: "home/locks.front", payload: "will", qos: 1 } }))
    .close();
  await until("the Will", async () => (await site.drain("root", "all")).includes("will"));
  assert.deepEqual(await site.drain("root", "locks"), []);
});

Deno.test("R16 with dotted_levels: route only a deny withholds a copy or a dead letter", async () => {
  const config = { channels: CHANNELS };
  await using site = await RightsSite.start(
    { root: ROOT, "dev.1": [] },
    config,
    "dotted_levels: route",
  );
  for (const [rules, topic, served, passed] of CASES) {
    await site.reload({ root: ROOT, "dev.1": rules });
    const keys = [...served, ...passed];
    await site.does("root", ...keys.flatMap((key) => boundQueue(key, key)));
    assert.ok(await site.publish("dev.1", { topic }), topic);
    for (const key of keys) {
      const withheld = passed.includes(key) && rules.some((rule) => "deny" in rule);
      assert.deepEqual(
        await site.drain("root", key),
        withheld ? [] : [topic],
        `${topic} by ${key}`,
      );
      await site.does("root", amqp.queueDelete(1, key));
    }
  }
  await site.reload({ root: ROOT, "dev.1": [writes("home/+"), denied("home/locks/#")] });
  await site.does(
    "root",
    amqp.exchangeDeclare(1, "dlx", "topic"),
    amqp.queueDeclare(1, "work", { args: { "x-dead-letter-exchange": "dlx" } }),
    amqp.queueBind(1, "work", "amq.topic", "home.#"),
    ...boundQueue("front", "home.*.front", "dlx"),
  );
  for (const topic of ["home/locks.front", "home/lights.front"]) {
    assert.ok(await site.publish("dev.1", { topic }));
  }
  await site.rejectAll("root", "work");
  assert.deepEqual(await site.drain("root", "front"), ["home/lights.front"]);
});
