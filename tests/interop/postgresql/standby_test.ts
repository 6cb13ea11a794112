import assert from "node:assert/strict";
import { cutOff } from "../../crash/publisher.ts";
import { examples } from "../../manual/pages.ts";
import { appended, message, submit, window } from "../../storage/conformance/subject.ts";
import { BrokerProcess } from "../../support/broker_process.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { held, left, published, subscribed, taken } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { until, within } from "../../support/wait.ts";
import { ConnectionEnded, WireClient } from "../../support/wire.ts";
import { quickstart } from "../quickstart.ts";
import { haproxy } from "./support/haproxy.ts";
import { health, Load, member, serving } from "./support/plant.ts";
import { ask } from "../../support/http.ts";
import { Cable } from "./support/cable.ts";
import { PASSWORD, serverOfFile, urlOf, versions } from "./support/server.ts";
import { openProvider } from "./support/subject.ts";

const server = await serverOfFile(versions(CAMPAIGN).at(-1));

const KEPT = { clientId: "kept", cleanStart: false, properties: { sessionExpiry: 3_600 } };

function connectedThrough(port: number, options = {}): Promise<WireClient> {
  return until(
    "a CONNACK",
    () =>
      WireClient.connected(port, options).catch((error) =>
        assert.ok(cutOff(error), error) as undefined
      ),
  );
}

Deno.test("Q5 unread messages, a QoS 2 hold and the Wills of a dead broker's clients are the standby's; a stop hands over", async () => {
  const parts = { url: server.url, providerKeys: `schema: ${server.schema()}\nlease: 2m` };
  await using one = await member(parts);
  await serving(one);
  await using two = await member(parts);
  const away = await WireClient.connected(one.port, KEPT);
  await subscribed(away, "news/#");
  await held(away, "news/held", "b", 7);
  await left(away);
  using device = await WireClient.connected(one.port, {
    clientId: "device",
    will: { topic: "news/will", payload: "gone", qos: 1 },
  });
  await published(device, "news/unread", "a");
  assert.equal(await health(two), "503 standby");
  await one.kill();
  using back = await connectedThrough(two.port, KEPT);
  await taken(back, "news/unread", "a");
  await taken(back, "news/will", "gone");
  await back.pubrel(7);
  await taken(back, "news/held", "b");
  await back.expectPubcomp(7);
  await one.startAgain();
  assert.equal((await two.stop()).code, 0);
  await serving(one);
  await two.startAgain();
  assert.equal((await two.stop()).code, 0, "a standby stops when it is told to");
});

Deno.test("Q4 Q5 an owner that stood still past its lease writes and acknowledges nothing, and HAProxy moves its clients", async () => {
  const schema = server.schema();
  await using one = await member({ url: server.url, providerKeys: `schema: ${schema}\nlease: 5s` });
  await serving(one);
  await using two = await member({ url: server.url, providerKeys: `schema: ${schema}\nlease: 2m` });
  await using proxy = await haproxy(one, two);
  const { front } = proxy;
  using direct = await WireClient.connected(one.port, { clientId: "direct" });
  const load = new Load();
  await load.begin(front, 8);
  one.signal("SIGSTOP");
  await load.end();
  await proxy.leadsTo("two");
  for (const [i, topic] of ["nobody/stale", "crash/stale", "jobs/stale"].entries()) {
    await direct.publish({ topic, payload: "stale", qos: 1, packetId: i + 1 });
  }
  const counts = () =>
    server.sql(
      schema,
      "SELECT name, next, (SELECT count(*) FROM amqp_msg) FROM channels ORDER BY 1",
    );
  const before = await counts();
  one.signal("SIGCONT");
  await assert.rejects(async () => {
    for (;;) {
      const packet = await direct.next();
      assert.ok(packet.type === "puback" && packet.reasonCode === 0x83, JSON.stringify(packet));
    }
  }, ConnectionEnded);
  await one.line(/another broker has taken over/);
  assert.equal((await within("its end", one.ended)).code, 1);
  assert.deepEqual(await counts(), before);
  await load.begin(front, 8);
  await load.end();
  await load.check(server, schema);
});

Deno.test("a broker without its database serves its other providers, refuses by code, and can be stopped", async () => {
  using cable = new Cable(server);
  await using broker = await member({
    url: urlOf(cable),
    providerKeys: `schema: ${server.schema()}\nlease: 3s\nwait_for_database: 3s`,
    channels: "crash: {type: append}\nlocal: {type: append, storage: ram}",
  });
  await serving(broker);
  using doubtful = await WireClient.connected(broker.port, KEPT);
  using other = await WireClient.connected(broker.port, { clientId: "other" });
  await published(doubtful, "crash/a", "a");
  cable.dead = true;
  await doubtful.publish({ topic: "crash/a", payload: "b", qos: 1, packetId: 1 });
  await published(other, "local/a", "c");
  await until("the lease to run out", async () => await health(broker) === "503 unconfirmed");
  for (const topic of ["crash/a", "nobody/a"]) {
    await other.publish({ topic, payload: "d", qos: 1, packetId: 1 });
    await other.expectPuback(1, 0x83);
  }
  using late = await WireClient.connected(broker.port, { clientId: "late" });
  await published(late, "local/a", "e");
  for (const path of ["/metrics", "/v1/operations/overview", "/v1/operations/config"]) {
    const { status, body } = await ask({ hostname: "127.0.0.1", port: broker.operations }, path);
    assert.deepEqual([status, body.includes(PASSWORD)], [200, false], path);
  }
  assert.equal((await broker.stop()).code, 1);
  assert.doesNotMatch(broker.lines.join("\n"), new RegExp(`${PASSWORD}|Uncaught|does not start`));
});

Deno.test("with acknowledge: replicated, nothing is acknowledged or delivered that no replica has", async () => {
  await using replica = await server.replica();
  await server.set("synchronous_standby_names", "*");
  await using opened = await openProvider(server, { acknowledge: "replicated", waitMs: 4_000 });
  const events = opened.provider.append("events");
  const publish = (text: string) => submit(opened.provider, [appended(events, message("t", text))]);
  await publish("a");
  await replica.crash();
  let outcome: unknown;
  publish("b").then((offsets) => outcome = offsets);
  // The server reports a commit whose wait was cancelled as a success.
  const cancel =
    "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = 'saguin'";
  await until("the commit to wait", async () => (await opened.sql(cancel)).length > 0);
  assert.equal(await publish("c"), "failed");
  assert.deepEqual([outcome, await window(events, 1)], [undefined, "1:a"]);
  await replica.startAgain();
  assert.deepEqual(await until("its outcome", () => outcome), [2]);
  await server.set("synchronous_standby_names", "");
  assert.equal(await publish("d"), "failed");
  assert.match(opened.lines.at(-1)!, /has no synchronous standby/);
});

Deno.test("Q5 two brokers with the manual's configuration are a pair", async () => {
  const shown = examples("rfcs/manual/more-than-one-machine.md")[0].text
    .replace(/url: .*/, `url: ${server.url}`)
    .replace(/password_file: .*/, `schema: ${server.schema()}`);
  const start = (operations: number, state: string) =>
    BrokerProcess.start(
      (place) => quickstart(place, operations, shown),
      undefined,
      undefined,
      async () => await health({ operations }) === state,
    );
  await using one = await start(freePort(), "200 ok");
  await using two = await start(freePort(), "503 standby");
  using device = await WireClient.connected(one.port);
  await published(device, "iot/hall/devices/state", "on");
  await one.stop();
  using reader = await connectedThrough(two.port);
  await subscribed(reader, "iot/hall/devices/state");
  await taken(reader, "iot/hall/devices/state", "on");
});

Deno.test("D19.19 a takeover drops the Wills of devices that are back under new ids", async () => {
  const parts = {
    url: server.url,
    providerKeys: `schema: ${server.schema()}\nlease: 2m`,
  };
  await using one = await member(parts);
  await serving(one);
  await using two = await member(parts);
  // The delay outlasts the test, so a slow machine publishes no Will.
  const will = { topic: "hub", payload: "offline", properties: { willDelay: 3_600 } };
  using clients = new DisposableStack();
  const online = async (port: number, clientId: string) => {
    const client = clients.use(await connectedThrough(port, { ...KEPT, clientId, will }));
    await published(client, will.topic, "online");
  };
  await online(one.port, "a1");
  await online(one.port, "gone");
  await one.kill();
  await online(two.port, "a2");
  await two.line(/dropped a Will.* client=a1 now=a2/);
  await one.startAgain();
  await two.stop();
  await online(one.port, "a3");
  await one.stop();
  assert.deepEqual(one.lines.join("\n").match(/(?<=dropped a Will.* client=)\w+/g), ["a2"]);
});
