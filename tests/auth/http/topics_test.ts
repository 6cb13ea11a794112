/** go-auth's questions about topics, for every way in which a message comes or goes. */
import assert from "node:assert/strict";
import * as frames from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { Gateway } from "../../http/gateway.ts";
import { pinged } from "../../support/clients.ts";
import { acl, EVERYTHING, type Guarded, SECRET } from "../../support/guarded.ts";
import { text } from "../../support/house.ts";
import { basic } from "../../support/http.ts";
import { type ConnectOptions, encodeDisconnect } from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { until, within } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";
import { type Question, status, TestBackEnd } from "./back_end.ts";

const [READ, WRITE, SUBSCRIBE] = [1, 2, 4];
const [NO_ANSWER, NOT_AUTHORIZED, UNAVAILABLE] = [0x83, 0x87, 0x88];
const DURABLE: ConnectOptions = { cleanStart: false, properties: { sessionExpiry: 3_600 } };

/** `root` is a superuser. Others may use every topic that has no level `no`. */
function decide({ url, fields }: Question): Response {
  if (url.pathname === "/user") return status(fields.password === SECRET ? 200 : 401);
  if (url.pathname === "/superuser") return status(fields.username === "root" ? 200 : 401);
  return status(String(fields.topic).split("/").includes("no") ? 401 : 200);
}

function keysOf({ origin }: TestBackEnd): string {
  return `auth: {http: {dialect: go-auth, url: "${origin}/user", timeout: 60s, ` +
    "acl_cache_time: 1h, " +
    `superuser_url: "${origin}/superuser", acl_url: "${origin}/acl"}}`;
}

const isRead = ({ fields }: Question) => fields.acc === READ;

/** Acknowledges the next deliveries, and returns their payloads. */
async function received(client: WireClient, count: number): Promise<string[]> {
  const payloads = [];
  while (payloads.length < count) {
    const packet = await client.expectPublish();
    if (packet.qos === 1) await client.puback(packet.packetId);
    payloads.push(text(packet));
  }
  return payloads;
}

async function publishAll(guarded: Guarded, client: WireClient, below: string, names: string[]) {
  for (const name of names) await guarded.publish(client, `${below}/${name}`, name);
}

Deno.test("a back end that decides topics", async (t) => {
  await using backEnd = new TestBackEnd(decide);
  const amqp = freePort();
  await using gateway = await Gateway.start(
    {},
    {
      provider: "sqlite",
      broker: `${keysOf(backEnd)}\namqp: {listen: {tcp: {address: "127.0.0.1:${amqp}"}}}`,
    },
  );
  const { guarded, guarded: { broker } } = gateway;
  let root = await guarded.client("root");
  const asked = (fields: Question["fields"], times = 1) =>
    until(`a question ${JSON.stringify(fields)}`, () => backEnd.about(fields).length >= times);

  await t.step("a publish waits alone for its answer, and keeps its order", async () => {
    using watcher = await guarded.client("root", { clientId: "watcher" });
    await guarded.subscribe(watcher, "p/#");
    using ann = await guarded.client("ann");
    await guarded.publish(ann, "p/known", "0");
    {
      using _ = backEnd.hold(({ fields }) => fields.topic === "p/slow");
      for (const [i, topic] of ["p/slow", "p/no", "p/known"].entries()) {
        await ann.publish({ topic, payload: `${i + 1}`, qos: 1, packetId: i + 1 });
      }
      await asked({ username: "ann", clientid: "ann", topic: "p/slow", acc: WRITE });
      using bob = await guarded.client("bob");
      await guarded.publish(bob, "p/bob", "bob");
    }
    await ann.expectPuback(1);
    await ann.expectPuback(2, NOT_AUTHORIZED);
    await ann.expectPuback(3);
    assert.deepEqual(await received(watcher, 4), ["0", "bob", "1", "3"]);
    await ann.publish({ topic: "p/no/two", qos: 2 });
    await ann.expectPubrec(1, NOT_AUTHORIZED);
    await ann.publish({ topic: "p/two", payload: "4", qos: 2 });
    await ann.expectPubrec(1);
    await ann.pubrel(1);
    assert.deepEqual(await received(watcher, 1), ["4"]);
    assert.equal(backEnd.about({ topic: "p/known" }).length, 1);
    assert.deepEqual(backEnd.about({ username: "root" }, "/acl"), []);
  });

  await t.step("G2.13 a name or client id with a wildcard gets no topic", async () => {
    for (const [user, clientId] of [["+", "plus"], ["ann", "pump-#"]]) {
      using client = await guarded.client(user, { clientId });
      await client.subscribe({ subscriptions: [{ filter: "wild/+", qos: 1 }] });
      await client.expectSuback(1, [NOT_AUTHORIZED]);
      await client.publish({ topic: "wild/a", qos: 1, packetId: 2 });
      await client.expectPuback(2, NOT_AUTHORIZED);
      assert.deepEqual(backEnd.about({ clientid: clientId }, "/acl"), []);
    }
  });

  await t.step("each filter is asked as it was written", async () => {
    using ann = await guarded.client("ann");
    const filters = ["f/+", "f/no", "$share/no/f", "$share/g/f", "$saguin/queue/jobs"];
    await ann.subscribe({ subscriptions: filters.map((filter) => ({ filter, qos: 1 })) });
    await ann.expectSuback(1, [1, NOT_AUTHORIZED, NOT_AUTHORIZED, 1, NOT_AUTHORIZED]);
    assert.equal(backEnd.about({ topic: "$share/g/f", acc: SUBSCRIBE }).length, 1);
  });

  await t.step("G2.6 without an answer, nothing is acknowledged or subscribed", async () => {
    using ann = await guarded.client("ann");
    using old = await guarded.client("ann", { clientId: "old", level: 4 });
    backEnd.fails = () => true;
    await guarded.publish(ann, "down/a", "1", NO_ANSWER);
    await old.publish({ topic: "down/a", qos: 1 });
    await old.expectClose();
    await ann.subscribe({ subscriptions: [{ filter: "down/#" }] });
    await ann.expectClose(NO_ANSWER);
    backEnd.fails = undefined;
  });

  const readers: [string, string, ConnectOptions][] = [
    ["live/#", "live", {}],
    ["kept/#", "kept", DURABLE],
    ["log/a/#", "log/a", DURABLE],
    ["state/a/#", "state/a", DURABLE],
    ["$share/g/shared/#", "shared", {}],
    ["$share/g/stored/#", "stored", DURABLE],
    ["$share/g/log/b/#", "log/b", DURABLE],
  ];

  await t.step("G2.6 deliveries wait through a failure, without the denied ones", async () => {
    using clients = new DisposableStack();
    const subscribers = [];
    for (const [filter, below, options] of readers) {
      const client = clients.use(await guarded.client("ann", { ...options, clientId: below }));
      await guarded.subscribe(client, filter);
      subscribers.push(client);
    }
    backEnd.fails = isRead;
    for (const [, below] of readers) await publishAll(guarded, root, below, ["1", "no", "2", "3"]);
    for (const [i, [, below]] of readers.entries()) {
      await asked({ topic: `${below}/1`, acc: READ });
      await pinged(subscribers[i]);
    }
    backEnd.fails = undefined;
    for (const [i, [filter]] of readers.entries()) {
      assert.deepEqual(await received(subscribers[i], 3), ["1", "2", "3"], filter);
      await pinged(subscribers[i]);
    }
  });

  await t.step("retained messages wait for their answers", async () => {
    for (const name of ["1", "no", "2"]) {
      await root.publish({ topic: `retained/${name}`, payload: name, qos: 1, retain: true });
      await root.expectPuback(1);
    }
    for (const options of [{ clientId: "r1" }, { ...DURABLE, clientId: "r2" }]) {
      using ann = await guarded.client("ann", options);
      await guarded.subscribe(ann, "retained/#");
      await guarded.publish(root, "retained/end", "end");
      assert.deepEqual((await received(ann, 3)).sort(), ["1", "2", "end"]);
    }
  });

  await t.step("a publish at QoS 0 outlasts the connection that brought it", async () => {
    using watcher = await guarded.client("root", { clientId: "watcher" });
    await guarded.subscribe(watcher, "once/#");
    {
      using _ = backEnd.hold(({ fields }) => fields.topic === "once/a");
      using ann = await guarded.client("ann");
      await ann.publish({ topic: "once/a", payload: "a" });
      await ann.send(encodeDisconnect());
      ann.close();
      await asked({ topic: "once/a" });
    }
    assert.deepEqual(await received(watcher, 1), ["a"]);
  });

  await t.step("the topics of a backlog are asked about together", async () => {
    const names = Array.from({ length: 40 }, (_, i) => `${i}`);
    const backlogs: typeof readers = [
      ...readers.map(([filter, below, options]): typeof readers[0] => [
        filter.replace(below, below.replace(/^(log\/|state\/)?/, "$&many-")),
        below.replace(/^(log\/|state\/)?/, "$&many-"),
        options,
      ]),
      ["many-retained/#", "many-retained", {}],
      ["state/many-before/#", "state/many-before", {}],
    ];
    for (const [filter, below, options] of backlogs) {
      const retain = /retained|before/.test(below);
      const publish = async () => {
        for (const [i, name] of names.entries()) {
          const topic = `${below}/${name}`;
          await root.publish({ topic, payload: name, qos: 1, packetId: i + 1, retain });
        }
        for (const i of names.keys()) await root.expectPuback(i + 1);
      };
      const open = () => backEnd.questions.filter(isHeld).length;
      let isHeld = (each: Question) => isRead(each) && `${each.fields.topic}`.startsWith(below);
      using client = await guarded.client("ann", { ...options, clientId: below });
      let hold = backEnd.hold(isHeld);
      try {
        if (retain) await publish();
        await guarded.subscribe(client, filter);
        if (!retain) await publish();
        await until(`questions about several topics of ${filter}`, () => open() >= 8);
        assert.ok(open() <= 32, filter);
        // The topics that found no place among the first questions are asked together too.
        const [first, earlier] = [hold, new Set(backEnd.questions)];
        const matches = isHeld;
        isHeld = (each) => matches(each) && !earlier.has(each);
        hold = backEnd.hold(isHeld);
        first[Symbol.dispose]();
        await until(`further questions about ${filter}`, () => open() >= 4);
      } finally {
        hold[Symbol.dispose]();
      }
      const payloads = await received(client, names.length);
      // Current values come by topic, and a slow scan finds those that followed the SUBACK too.
      const isState = retain || below.startsWith("state/");
      assert.deepEqual(isState ? payloads.sort((a, b) => +a - +b) : payloads, names, filter);
    }
  });

  await t.step("questions asked early leave room for those of other clients", async () => {
    using clients = new DisposableStack();
    using _ = backEnd.hold(({ fields }) => fields.username === "dan" && fields.acc === READ);
    for (let i = 0; i < 10; i++) {
      const client = clients.use(await guarded.client("dan", { clientId: `dan-${i}` }));
      await guarded.subscribe(client, "many-retained/#");
      await asked({ clientid: `dan-${i}`, acc: READ });
    }
    using bob = await guarded.client("bob");
    await guarded.publish(bob, "p/in-between", "1");
  });

  await t.step("a denied message does not wait for a member that is away", async () => {
    for (const below of ["away", "log/away"]) {
      const filter = `$share/g/${below}/#`;
      using away = await guarded.client("ann", { ...DURABLE, clientId: `${below}-gone` });
      await guarded.subscribe(away, filter);
      await away.disconnect();
      await away.expectClose();
      using here = await guarded.client("ann", { ...DURABLE, clientId: `${below}-here` });
      await guarded.subscribe(here, filter);
      await publishAll(guarded, root, below, ["no", "1"]);
      assert.deepEqual(await received(here, 1), ["1"], filter);
    }
  });

  await t.step("G2.6 stored and unacknowledged messages outlast a kill and a failure", async () => {
    const durable = readers.filter(([, , options]) => options === DURABLE);
    for (const [, below] of durable) await publishAll(guarded, root, below, ["4", "no", "5"]);
    await broker.kill();
    await broker.startAgain();
    root.close();
    root = await guarded.client("root");
    for (const [, below] of durable) await publishAll(guarded, root, below, ["6"]);
    for (const [filter, below] of durable) {
      using client = await guarded.client("ann", { ...DURABLE, clientId: below });
      // The kill may have come before earlier acknowledgements were stored.
      const payloads: string[] = [];
      while (!payloads.includes("6")) payloads.push(...await received(client, 1));
      assert.deepEqual(payloads.filter((each) => each > "3"), ["4", "5", "6"], filter);
    }
    const options = { ...DURABLE, clientId: "kept" };
    {
      using client = await guarded.client("ann", options);
      await guarded.publish(root, "kept/7", "7");
      while (text(await client.expectPublish()) !== "7");
    }
    await guarded.reload({});
    backEnd.fails = isRead;
    await guarded.refused(UNAVAILABLE, "ann", options);
    backEnd.fails = undefined;
    using client = await guarded.client("ann", options);
    while (text(await client.expectPublish()) !== "7");
  });

  await t.step("G2.6 a Will is asked at CONNECT, and again when it is due", async () => {
    const will = (topic: string) => ({ clientId: topic, will: { topic, payload: topic, qos: 1 } });
    await guarded.refused(NOT_AUTHORIZED, "ann", will("will/no"));
    await guarded.subscribe(root, "will/#");
    const revoked = await guarded.client("ann", will("will/revoked"));
    const broken = await guarded.client("ann", will("will/broken"));
    const kept = await guarded.client("ann", will("will/kept"));
    await guarded.reload({});
    backEnd.decide = (each) => each.fields.topic === "will/revoked" ? status(403) : decide(each);
    revoked.close();
    await broker.line(/a Will could not be published.*will\/revoked/);
    backEnd.fails = () => true;
    broken.close();
    await broker.line(/a Will waits for the login back end.*will\/broken/);
    kept.close();
    await broker.line(/a Will waits for the login back end.*will\/kept/);
    // A question that always fails must not hold up the Wills of other clients.
    backEnd.fails = ({ fields }) => fields.topic === "will/broken";
    assert.deepEqual(await received(root, 1), ["will/kept"]);
    backEnd.fails = undefined;
    assert.deepEqual(await received(root, 1), ["will/broken"]);
  });

  await t.step("messages cross between AMQP and a user whose topics are asked", async () => {
    using peer = await AmqpClient.connected(amqp, { user: "root", password: SECRET });
    await peer.declare("crossed");
    await peer.call(frames.queueBind(1, "crossed", "amq.topic", "up.#"), "bind-ok");
    using ann = await guarded.client("ann");
    await guarded.publish(ann, "up/no", "no", NOT_AUTHORIZED);
    await guarded.publish(ann, "up/yes", "yes");
    assert.deepEqual(await peer.drain("crossed"), ["yes"]);
    await guarded.subscribe(ann, "down/#");
    for (const name of ["no", "yes"]) {
      await peer.send(frames.publish(1, "amq.topic", `down.${name}`, name));
    }
    await ann.expectPublish("down/yes");
  });

  await t.step("AMQP and HTTP are no way round the questions", async () => {
    await assert.rejects(AmqpClient.connected(amqp, { user: "ann", password: SECRET }));
    await broker.line(/acl_url of the login back end grants no AMQP/);
    using _ = await AmqpClient.connected(amqp, { user: "root", password: SECRET });
    assert.equal((await gateway.post("/v1/topics/state/h/yes", "1", "ann")).status, 200);
    assert.equal((await gateway.post("/v1/topics/state/h/no", "1", "ann")).status, 403);
    assert.equal((await gateway.get("/v1/topics/state/h/yes", "ann")).status, 200);
    assert.equal((await gateway.get("/v1/topics/state/a/no", "ann")).status, 403);
    const records = `http://127.0.0.1:${gateway.port}/v1/channels/log/records`;
    const answer = await fetch(`${records}?from=0&filter=log/a/%23`, {
      headers: basic("ann", SECRET),
    });
    const json = await answer.json();
    const payloads = json.records.map(({ payload }: { payload: string }) => payload);
    assert.deepEqual(payloads, ["1", "2", "3", "4", "5", "6"]);
  });

  await t.step("the topics of an HTTP replay are asked about together", async () => {
    const isHeld = ({ fields }: Question) => fields.username === "cay" && fields.acc === READ;
    const records = "/v1/channels/log/records?from=0&filter=log/many-a/%23";
    let answer;
    {
      using _ = backEnd.hold(isHeld);
      answer = fetch(`http://127.0.0.1:${gateway.port}${records}`, {
        headers: basic("cay", SECRET),
      });
      await until("several questions", () => backEnd.questions.filter(isHeld).length >= 8);
    }
    assert.equal((await (await answer).json()).records.length, 40);
  });

  await t.step("a stop gives up on the back end, and refuses no waiting publish", async () => {
    using ann = await guarded.client("ann", { will: { topic: "will/stop", payload: "" } });
    await guarded.reload({});
    using _ = backEnd.hold(() => true);
    await ann.publish({ topic: "stop", qos: 1 });
    const login = guarded.offer("late").then(({ client }) => client.close(), () => {});
    await Promise.all([asked({ topic: "stop" }), asked({ username: "late" })]);
    assert.equal((await within("the stop", broker.stop())).code, 0);
    // An error in a PUBACK would make the client discard its message.
    await ann.expectClose();
    await login;
  });
  root.close();
});

Deno.test("the ACL file grants and denies first, and the back end decides the rest", async () => {
  await using backEnd = new TestBackEnd(decide);
  const ann = [
    '{topic: "no/file/#", allow: [read, write]}',
    '{topic: "secret/#", deny: [read, write]}',
  ];
  const files = {
    users: ["local"],
    acl: acl({ local: EVERYTHING, ann }, "wide_filters: narrow\n"),
  };
  await using gateway = await Gateway.start(files, { broker: keysOf(backEnd) });
  const { guarded } = gateway;
  using local = await guarded.client("local");
  using client = await guarded.client("ann");
  await guarded.publish(client, "no/file/a", "1");
  await guarded.publish(client, "secret/a", "1", NOT_AUTHORIZED);
  await guarded.subscribe(client, "no/file/#");
  assert.deepEqual(backEnd.about({}, "/acl"), []);
  await guarded.subscribe(client, "no/#", NOT_AUTHORIZED);
  await guarded.subscribe(client, "+/a");
  for (const topic of ["secret/a", "no/a", "open/a"]) await guarded.publish(local, topic, topic);
  await client.expectPublish("open/a");
  assert.deepEqual(backEnd.about({ username: "local" }), []);
});
