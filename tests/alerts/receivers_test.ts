/** What the page says of the rules in force and of their receivers, and the test that it sends. */
import assert from "node:assert/strict";
import { cheapHash } from "../auth/cheap_hash.ts";
import { Receiver } from "../bridge/receiver.ts";
import { subscribed, taken } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { HOUR, InProcessServer, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const ALL = ["$SYS/alerts/#"];
const ALERTS = `alerts:
  rules:
    hot: {table: t, value: v, above: 80}
    left: {table: t, topic: t/renamed, value: v, above: 80}
`;

async function start(bridges?: object, options = {}): Promise<InProcessServer> {
  const more = ALERTS + (bridges ? `bridges: ${JSON.stringify(bridges)}` : "");
  const server = new InProcessServer({
    ingest: "routes: [{filter: t/+, table: t}]",
    more,
    ...options,
  });
  const lines = ["sessions", "bridges"].map((name) =>
    `${name}:${cheapHash("secret")}:/v1/operations/${name}\n`
  );
  Deno.writeTextFileSync(`${server.place.directory}/operators`, lines.join(""), { append: true });
  await server.start();
  return server;
}

function statusWhen(server: InProcessServer, holds) {
  return until(`${holds}`, async () => {
    await server.time.pass(100);
    const status = await server.answer("alerts/status");
    return holds(status) && status;
  });
}

Deno.test("a rule's devices and its last reading are known, also after a restart", async () => {
  await using server = await start();
  await server.publish(["t/a", { v: 99 }], ["t/b", { v: 1 }], ["t/c", { other: 1 }]);
  const last_reading = new Date(server.now).toISOString();
  for (let starts = 0; starts < 2; starts++) {
    const { rules } = await statusWhen(server, ({ rules }) => rules[0].devices !== null);
    assert.deepEqual(rules, [
      { name: "hot", devices: 2, firing: 1, last_reading, is_received: false },
      { name: "left", devices: 0, firing: 0, last_reading: null, is_received: false },
    ]);
    await server.restart(HOUR);
  }
});

Deno.test("receivers are named only with the scopes of their lists, and a test needs those of Save", async () => {
  using receiver = new Receiver();
  await using server = await start({
    phone: receiver.webhook(["$SYS/alerts/hot/#"]),
    data: receiver.webhook(["#"]),
  });
  using all = await WireClient.connected(server.port, { clientId: "all" });
  await subscribed(all, "#");
  using panel = await WireClient.connected(server.port, { clientId: "panel" });
  await subscribed(panel, "$share/g/$SYS/alerts/hot/#");
  const seenBy = async (operator: string) => {
    const { receivers, rules } = JSON.parse(
      (await server.request("alerts/status", "GET", operator)).body,
    );
    return [
      ...receivers.map(({ kind, name }) => `${kind} ${name}`),
      ...rules.map((rule) => rule.is_received),
    ];
  };
  assert.deepEqual(await seenBy("operator"), ["webhook phone", "subscriber panel", true, false]);
  assert.deepEqual(await seenBy("bridges"), ["webhook phone", "subscriber null"]);
  assert.deepEqual(await seenBy("sessions"), ["webhook null", "subscriber panel"]);
  assert.equal((await server.answer("alerts/status")).is_forwarded, false);
  assert.equal((await server.request("alerts/test", "POST", "bridges")).status, 403);
});

for (const type of [undefined, "append", "latest"]) {
  Deno.test(`K24 a test shows which webhook took it, and leaves no value: ${type ?? "no"} channel`, async () => {
    using good = new Receiver();
    using refusing = Object.assign(new Receiver(), { answer: () => 400 });
    await using centre = await InProcessServer.start();
    const closedPort = freePort();
    const bridges = {
      good: good.webhook(ALL),
      refusing: refusing.webhook(ALL),
      down: good.webhook(ALL, { peer: `http://127.0.0.1:${closedPort}/SECRET` }),
      narrow: good.webhook(["$SYS/alerts/hot/#"]),
      centre: {
        peer: `tcp://127.0.0.1:${centre.port}`,
        client_id: "north",
        topics: [{ direction: "out", filter: ALL[0], topic: "north/$#" }],
      },
    };
    await using server = await start(
      bridges,
      type && { channels: `told: {type: ${type}, filter: "${ALL}"}` },
    );
    using subscriber = await WireClient.connected(server.port);
    await subscribed(subscriber, ALL[0]);
    await server.answer("alerts/test", "POST");
    await taken(subscriber, "$SYS/alerts/_test");
    const { receivers } = await statusWhen(
      server,
      ({ receivers }) => receivers.every(({ test }) => test?.outcome !== "waiting" || test.reason),
    );
    const tests = Object.fromEntries(receivers.map(({ name, test }) => [name, test]));
    assert.deepEqual(Object.keys(bridges).map((name) => tests[name].outcome), [
      "taken",
      "waiting",
      "waiting",
      "unmatched",
      "taken",
    ]);
    assert.match(tests.refusing.reason, /answered 400/);
    assert.doesNotMatch(JSON.stringify(receivers), /SECRET|127\.0/);
    assert.deepEqual(good.accepted.map(({ payload }) => JSON.parse(payload).state), ["test"]);
    assert.deepEqual((await server.answer("alerts")).alerts, []);

    using _back = new Receiver(closedPort);
    refusing.answer = () => 204;
    await until("no value", async () => {
      await server.time.pass(SECOND);
      return !(await server.answer("messages/last?topic=$SYS/alerts/_test")).has_retained;
    });
    assert.equal((await centre.answer("messages/last?topic=north/_test")).has_retained, false);
  });
}

Deno.test("K24 like an alert, a test reaches a webhook while storage refuses it", async () => {
  using receiver = new Receiver();
  await using server = await start({ phone: receiver.webhook(ALL, { keep: "16MiB" }) });
  server.sql(
    "CREATE TRIGGER broken BEFORE INSERT ON records BEGIN SELECT RAISE(ABORT, 'broken'); END",
  );
  await server.answer("alerts/test", "POST");
  await statusWhen(server, ({ receivers }) => receivers[0].test.outcome === "taken");
  assert.equal(receiver.accepted.length, 1);
});

Deno.test("K24 a refused test expires, also in a channel", async () => {
  using receiver = Object.assign(new Receiver(), { answer: () => 400 });
  await using server = await start(
    { phone: receiver.webhook(ALL) },
    { channels: `told: {type: append, filter: "${ALL}"}` },
  );
  await server.answer("alerts/test", "POST");
  await statusWhen(server, ({ receivers }) => receivers[0].test.reason);
  await until("its end", async () => {
    await server.time.leap(HOUR);
    const [{ unsent, parked_topics }] = (await server.answer("bridges")).bridges;
    return unsent.expired === 1 && parked_topics === 0;
  });
});

Deno.test("a subscriber whom the ACL denies the alerts is no receiver, and none forwards them", async () => {
  await using server = new InProcessServer({
    ingest: "routes: [{filter: t/+, table: t}]",
    more: ALERTS,
  });
  const file = `${server.place.directory}/acl.yaml`;
  const allow = (topic: string) =>
    Deno.writeTextFileSync(
      file,
      `roles: {viewer: [{topic: "${topic}", allow: [read]}]}\nanonymous: [viewer]\n`,
    );
  allow("$SYS/#");
  const users = `${server.place.directory}/users`;
  Deno.writeTextFileSync(users, `guard:${cheapHash("secret")}\n`, { mode: 0o600 });
  server.configure({ mqtt: `acl_file: ${file}\npassword_file: ${users}\nallow_anonymous: true` });
  await server.start();
  using explorer = await WireClient.connected(server.port);
  await subscribed(explorer, "$SYS/#");
  for (
    const [topic, total, received] of [
      ["$SYS/#", 1, [true, true]],
      ["$SYS/alerts/hot/#", 1, [
        true,
        false,
      ]],
      ["$SYS/broker/#", 0, [false, false]],
    ]
  ) {
    allow(topic);
    await server.reload({});
    const { receivers_total, rules, is_forwarded } = await server.answer("alerts/status");
    assert.deepEqual(
      [receivers_total, rules.map(({ is_received }) => is_received), is_forwarded],
      [total, received, false],
    );
  }
});
