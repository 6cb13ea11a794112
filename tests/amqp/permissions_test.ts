/** What an ACL file lets a login do with queues, exchanges and bindings. */
import assert from "node:assert/strict";
import * as amqp from "./support/amqp_bytes.ts";
import { AmqpHouse } from "./support/house.ts";
import { acl, aclFindings, oneRole } from "../auth/support.ts";
import type { AmqpClient } from "./support/client.ts";
import {
  deadTo,
  declareAll,
  holds,
  persistent,
  reject,
  TX_COMMIT,
  TX_SELECT,
} from "./support/shortcuts.ts";

const ALL = "[configure, write, read]";
const MINE = "{topic: mine/#, allow: [read, write]}";

const only = (...names: string[]) => names.map((name) => `{amqp: "${name}", allow: ${ALL}}`);

/** Puts a file in force in which each user has these rules. */
function grant({ house }: AmqpHouse, users: Record<string, string[]>): void {
  const roles = Object.entries(users)
    .map(([name, rules]) => `${name}: [{broker: amqp, allow: [connect]}, ${rules}]`);
  const entries = Object.keys(users).map((name) => `${name}: [${name}]`);
  house.broker.access.replace(acl(`roles: {${roles}}\nusers: {${entries}}`, house.configuration));
}

/** Sends each method, and says of each whether it was done (`+`) or refused with 403 (`-`). */
async function outcomes(client: AmqpClient, ...methods: Uint8Array[]): Promise<string> {
  let said = "";
  for (const method of methods) {
    await client.send(method, amqp.qos(1, 0));
    let answer = await client.next();
    while (!["qos-ok", "channel.close"].includes(answer.name)) answer = await client.next();
    said += answer.name === "qos-ok" ? "+" : "-";
    if (answer.name === "qos-ok") continue;
    assert.equal(answer.code, 403, answer.text);
    await client.send(amqp.channelCloseOk(1));
    await client.openChannel(1);
  }
  return said;
}

/** Declare, count, publish, get, purge, consume, delete. */
const everythingWith = (queue: string) => [
  amqp.queueDeclare(1, queue, { durable: true }),
  amqp.queueDeclare(1, queue, { passive: true }),
  amqp.publish(1, "", queue, "m"),
  amqp.get(1, queue, true),
  amqp.queuePurge(1, queue),
  amqp.consume(1, queue),
  amqp.queueDelete(1, queue),
];

const toTopics = (key: string) => amqp.queueBind(1, "q", "amq.topic", key);

async function publishByMqtt(house: AmqpHouse, ...topics: string[]): Promise<void> {
  for (const topic of topics) {
    const request = {
      topic,
      payload: new TextEncoder().encode(topic),
      qos: 1,
      retain: false,
      properties: {},
    } as const;
    await new Promise((answered) =>
      house.house.broker.publisher.publish(request, "", { answered }, 0)
    );
  }
}

Deno.test("a binding to amq.topic is asked as a subscription, and each message as a delivery", async () => {
  await using house = await AmqpHouse.open();
  grant(house, { ann: [MINE, ...only("q")] });
  using ann = await house.client({ user: "ann" });
  await ann.declare("q");
  assert.equal(
    await outcomes(ann, ...["#", "*.a", "#.mine", "theirs", "mine.*", "mine.#.a"].map(toTopics)),
    "----++",
  );
  const copied = amqp.publish(1, "amq.topic", "mine.a", "", {
    properties: { headers: { BCC: ["theirs"] } },
  });
  assert.equal(
    await outcomes(ann, amqp.exchangeBind(1, "amq.fanout", "amq.topic", "#"), copied),
    "--",
  );
  await publishByMqtt(house, "mine/a", "mine.not/a");
  assert.deepEqual(await ann.drain("q"), ["mine/a"]);
});

Deno.test("each verb grants its methods and no others", async () => {
  await using house = await AmqpHouse.open();
  const expected = { write: "-++----", read: "-+-+++-", configure: "++----+" };
  for (const [verb, said] of Object.entries(expected)) {
    grant(house, {
      root: [`{amqp: "*", allow: ${ALL}}`],
      bob: [`{amqp: "%u-*", allow: [${verb}]}`],
    });
    using root = await house.client({ user: "root" });
    using bob = await house.client({ user: "bob" });
    await declareAll(root, { "bob-1": {}, "ann-1": {} });
    assert.equal(await outcomes(bob, ...everythingWith("bob-1")), said, verb);
    assert.equal(await outcomes(bob, ...everythingWith("ann-1")), "-------", verb);
  }
});

Deno.test("a login has what its rules name, and no way into the rest", async () => {
  await using before = await AmqpHouse.open({ channels: "jobs: {type: queue, filter: jobs}" });
  using ann = await before.client({ user: "ann" });
  await declareAll(ann, { hers: {} });
  await ann.call(amqp.exchangeDeclare(1, "x", "fanout", { durable: true }), "exchange.declare-ok");
  await using house = await before.killed();
  grant(house, { ann: only("hers"), eve: only("q", "e", "d", "a"), bob: only("%u-*") });
  using eve = await house.client({ user: "eve" });
  assert.equal(
    await outcomes(
      eve,
      amqp.queueDeclare(1, "q"),
      amqp.exchangeDeclare(1, "e", "fanout"),
      amqp.queueBind(1, "q", "e"),
    ),
    "+++",
  );
  const ways = [
    ...everythingWith("hers"),
    amqp.queueDeclare(1, "bob-1"),
    amqp.queueDeclare(1, "jobs", { passive: true }),
    amqp.queueDeclare(1, "d", { args: deadTo("hers") }),
    ...["", "x", "amq.topic"].flatMap((name) => [
      amqp.queueDeclare(1, "d", { args: { "x-dead-letter-exchange": name } }),
      amqp.exchangeDeclare(1, "a", "direct", { args: { "alternate-exchange": name } }),
      amqp.exchangeBind(1, name, "e"),
    ]),
    amqp.publish(1, "", "q", "", { properties: { headers: { CC: ["hers"] } } }),
    amqp.publish(1, "x", "", ""),
    amqp.queueBind(1, "q", "x"),
    amqp.queueBind(1, "hers", "e"),
    amqp.queueUnbind(1, "hers", "x"),
    amqp.exchangeDelete(1, "x"),
  ];
  assert.equal(await outcomes(eve, ...ways), "-".repeat(ways.length));
  using again = await house.client({ user: "ann" });
  assert.equal(await outcomes(again, ...everythingWith("hers")), "+++++++");
  using bob = await house.client({ user: "bob" });
  const { queue } = await bob.declare("");
  assert.equal(await outcomes(eve, ...everythingWith(queue)), "-++----");
  assert.deepEqual(await bob.drain(queue), ["m"]);
});

Deno.test("a file without any amqp rule grants no name, not even to its declarer; a regular expression is no rule", async () => {
  await using house = await AmqpHouse.open();
  using ann = await house.client({ user: "ann" });
  using bob = await house.client({ user: "bob" });
  await declareAll(ann, { shared: {} });
  grant(house, { ann: [], bob: [] });
  for (const client of [ann, bob]) {
    assert.equal(await outcomes(client, ...everythingWith("shared")), "-------");
  }
  assert.match(
    aclFindings(oneRole('{amqp: "^bob-.*", allow: [read]}')).join(),
    /no pattern of names/,
  );
  assert.match(
    aclFindings(oneRole("{amqp: q, allow: [consume]}")).join(),
    /configure, write or read/,
  );
});

Deno.test("a reload cancels a consumer that lost its right, and suspends a binding until it is back", async () => {
  await using house = await AmqpHouse.open();
  const root = [`{amqp: "*", allow: ${ALL}}`];
  grant(house, { root, ann: [...root, MINE] });
  using ann = await house.client({ user: "ann" });
  using other = await house.client({ user: "root" });
  await ann.declare("q");
  await outcomes(
    ann,
    toTopics("mine.#"),
    amqp.queueBind(1, "q", "amq.fanout"),
    amqp.consume(1, "q"),
  );
  const arrivals = async () => {
    await publishByMqtt(house, "mine/a");
    await other.send(amqp.publish(1, "amq.fanout", "", "fanout"));
    return await other.drain("q");
  };
  grant(house, { root, ann: ["{amqp: q, allow: [write]}"] });
  await ann.expect("cancel");
  assert.deepEqual(await arrivals(), []);
  grant(house, { root, ann: [...root, MINE] });
  assert.deepEqual(await arrivals(), ["mine/a", "fanout"]);
});

Deno.test("a login without a topic rule hears no topic, even through a binding from before", async () => {
  await using house = await AmqpHouse.open();
  using ann = await house.client({ user: "ann" });
  const { queue } = await ann.declare("");
  const everyTopic = amqp.queueBind(1, queue, "amq.topic", "#");
  assert.equal(await outcomes(ann, everyTopic), "+");
  for (const rules of [[], [MINE], only("*")]) {
    grant(house, { ann: rules });
    assert.equal(await outcomes(ann, everyTopic), "-");
    await publishByMqtt(house, "any");
    assert.deepEqual(await ann.drain(queue), []);
  }
});

Deno.test("a name that a user has lost since naming it is no way into what another user declares", async () => {
  await using house = await AmqpHouse.open();
  grant(house, { ann: only("hers", "x"), eve: only("*") });
  using eve = await house.client({ user: "eve" });
  using slow = await house.client({ user: "eve" });
  using ann = await house.client({ user: "ann" });
  await declareAll(eve, { a: deadTo("hers"), b: { "x-dead-letter-exchange": "x" } });
  const args = { "alternate-exchange": "x" };
  await eve.call(amqp.exchangeDeclare(1, "e", "direct", { args }), "exchange.declare-ok");
  assert.equal(await outcomes(slow, TX_SELECT, persistent("hers", "commit")), "++");
  grant(house, { ann: only("hers", "x"), eve: only("a", "b", "e") });
  await ann.declare("hers");
  await ann.call(amqp.exchangeDeclare(1, "x", "fanout"), "exchange.declare-ok");
  await ann.call(amqp.queueBind(1, "hers", "x"), "bind-ok");

  await eve.send(amqp.publish(1, "e", "", "alternate"), persistent("a", "a"), persistent("b", "b"));
  for (const queue of ["a", "b"]) await reject(eve, queue);
  const committed = await outcomes(slow, TX_COMMIT);
  assert.deepEqual([await ann.drain("hers"), committed], [[], "-"]);

  grant(house, { ann: only("hers", "x"), eve: only("*") });
  await house.time.pass(2_000);
  await holds(house, "hers", 2);
});
