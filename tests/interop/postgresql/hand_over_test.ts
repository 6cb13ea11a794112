/** The lease between two brokers, and the planned change from one to the other. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { SCHEMA_VERSION } from "../../../src/storage/postgresql/schema/schema.ts";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { hasHistory, releasedCommand } from "../../support/releases.ts";
import { enqueued, message, STORES, submit } from "../../storage/conformance/subject.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { published, subscribed, taken } from "../../support/clients.ts";
import { until, within } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { Cable } from "./support/cable.ts";
import { haproxy } from "./support/haproxy.ts";
import { health, Load, member, serving } from "./support/plant.ts";
import { serverOfFile, targetOf, urlOf } from "./support/server.ts";
import { openProvider, unopenedProvider } from "./support/subject.ts";

const server = await serverOfFile();

const KEPT = { clientId: "kept", cleanStart: false, properties: { sessionExpiry: 3_600 } };

Deno.test({
  name: "a rolling upgrade from release 6d4f713 behind HAProxy under load loses nothing",
  ignore: !hasHistory(),
  async fn() {
    const schema = server.schema();
    const parts = { url: server.url, providerKeys: `schema: ${schema}\nlease: 3s` };
    const released = releasedCommand("6d4f713");
    await using one = await member(parts, released);
    await serving(one);
    await using two = await member({ ...parts, providerKeys: `schema: ${schema}\nlease: 2m` });
    await using proxy = await haproxy(one, two);
    const version = async () => (await server.sql(schema, "SELECT version FROM meta"))[0][0];
    using away = await WireClient.connected(proxy.front.port, KEPT);
    await subscribed(away, "news/#");
    await away.disconnect();
    using reporter = await WireClient.connected(proxy.front.port, { clientId: "reporter" });
    await published(reporter, "news/old", "a");
    const load = new Load();
    await load.begin(proxy.front, 8);
    assert.equal(await version(), 1, "a standby changed the schema of a running owner");

    assert.equal((await one.stop()).code, 0);
    await load.end();
    await proxy.leadsTo("two");
    assert.equal(await version(), SCHEMA_VERSION);
    await load.begin(proxy.front, 8);
    // A service manager may start the old broker again.
    one.launch();
    assert.equal((await within("its end", one.ended)).code, 1);
    await one.line(/start the newer saguin/);
    one.command = undefined;
    await one.startAgain();

    // The lease is two minutes, so only its release makes this hand-over quick.
    assert.equal((await two.stop()).code, 0);
    await load.end();
    await serving(one);
    await proxy.leadsTo("one");
    await load.begin(proxy.front, 8);
    await load.end();
    await load.check(server, schema);
    using back = await WireClient.open(proxy.front.port);
    await back.connect(KEPT);
    assert.equal((await back.expectConnack()).sessionPresent, true);
    await taken(back, "news/old", "a");
  },
});

Deno.test("Q4 HAProxy keeps the clients of an owner without a database, until the other broker serves", async () => {
  using cable = new Cable(server);
  const schema = server.schema();
  await using one = await member({
    url: urlOf(cable),
    providerKeys: `schema: ${schema}\nlease: 2s`,
  });
  await serving(one);
  await using two = await member({ url: server.url, providerKeys: `schema: ${schema}\nlease: 2m` });
  await using proxy = await haproxy(one, two);
  using device = await WireClient.connected(proxy.front.port, { clientId: "device" });
  using confirmed = await AmqpClient.connected(proxy.front.amqp);
  await confirmed.call(amqp.confirmSelect(1), "select-ok");
  const unrouted = async () => {
    await confirmed.send(amqp.publish(1, "amq.fanout", "", "a"));
    return (await confirmed.next()).name;
  };
  assert.equal(await unrouted(), "ack");

  two.signal("SIGSTOP");
  cable.cutAtServer();
  await until("the lease to end", async () => await health(one) === "503 unconfirmed");
  await proxy.leadsTo("none");
  await device.publish({ topic: "nobody/a", payload: "a", qos: 1, packetId: 1 });
  await device.expectPuback(1, 0x83);
  assert.equal(await unrouted(), "nack");

  two.signal("SIGCONT");
  await proxy.leadsTo("two");
  await assert.rejects(device.next(), /ended|closed|reset/i);
  using moved = await WireClient.connected(proxy.front.port, { clientId: "device" });
  await published(moved, "crash/a", "a");
});

Deno.test("a stop acknowledges what it stores, and no Will fires for a client that returns", async () => {
  const schema = server.schema();
  const parts = { url: server.url, providerKeys: `schema: ${schema}\nlease: 2m` };
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { ...parts, channels: "events: {type: append}" })
  );
  const device = {
    clientId: "device",
    will: { topic: "events/will", payload: "gone", qos: 1 },
  } as const;
  using first = await WireClient.connected(broker.port, device);
  const admin = await server.session(schema);
  await admin.run([["BEGIN"], ["LOCK records"]]);
  await first.publish({ topic: "events/a", payload: "a", qos: 1, packetId: 1 });
  const waiting = "SELECT FROM pg_stat_activity WHERE wait_event = 'relation' AND query ~ 'INSERT'";
  await until("the commit to wait", async () => (await server.sql(schema, waiting)).length > 0);
  const stopped = broker.stop();
  await broker.line(/the broker is stopping/);
  await admin.run([["COMMIT"]]).finally(() => admin.end());
  await first.expectPuback(1);
  await first.expectClose();
  assert.equal((await stopped).code, 0);
  assert.deepEqual(await server.sql(schema, "SELECT lease_ms FROM saguin_lease"), [[0]]);
  await broker.startAgain();
  using second = await WireClient.connected(broker.port, device);
  await published(second, "events/b", "b");
  const topics = await server.sql(schema, "SELECT topic FROM records ORDER BY 1");
  assert.deepEqual(topics, [["events/a"], ["events/b"]]);

  // A lone broker waits for the lease of a killed broker, if no file proves that broker's end.
  await broker.kill();
  const [[holder]] = await server.sql(schema, "SELECT holder FROM saguin_lease");
  const file = Deno.makeTempFileSync();
  Deno.removeSync(file);
  Deno.removeSync(`${dirname(file)}/${holder.split(" ").at(-1)}`);
  broker.launch();
  await broker.line(/waits until the lease of the previous owner has ended/);
  assert.equal((await broker.stop()).code, 0);
});

Deno.test("a waiting standby finds what would fail its takeover, and keeps connections ready", async () => {
  await using owner = await openProvider(server);
  const { schema } = owner;
  const { url } = targetOf(`${server.url}?application_name=${schema}`);
  const stop = new AbortController();
  const standing = () => unopenedProvider(server, { schema, url });
  await assert.rejects(
    standing().standBy(stop.signal, [{ channel: "events", kind: "queue" }]),
    /channel "events" is stored as type append and configured as queue/,
  );
  await owner.sql("REVOKE DELETE ON sessions FROM saguin");
  await assert.rejects(standing().standBy(stop.signal, []), /permission denied for table sessions/);
  await owner.sql("GRANT DELETE ON sessions TO saguin");
  const sessions = () =>
    owner.sql("SELECT pid FROM pg_stat_activity WHERE application_name = $1 ORDER BY 1", schema);
  await until("the refused standbys to go", async () => (await sessions()).length === 0);
  const standby = standing();
  const waiting = standby.standBy(stop.signal, STORES);
  const spares = "SELECT FROM pg_stat_activity WHERE application_name = $1 AND query = 'SELECT 1'";
  await until("two spares", async () => (await owner.sql(spares, schema)).length === 2);
  const before = await sessions();
  await owner.provider.close();
  await waiting;
  await standby.open(STORES);
  assert.deepEqual(await sessions(), before);
  await standby.close();
});

Deno.test("Q4 a replaced owner can stop while the outcome of a write is unknown", async () => {
  using cable = new Cable(server);
  const replaced = Promise.withResolvers<void>();
  await using opened = await openProvider(server, {
    url: targetOf(urlOf(cable)).url,
    onFatal: () => replaced.resolve(),
  });
  const { provider } = opened;
  await submit(provider, [enqueued(provider.queue("jobs"), message("t", "x"))]);
  // The write's attempts to reconnect sleep, so the heartbeat finds the takeover first.
  cable.dead = true;
  const write = provider.queue("jobs")
    .deadLetter(1, undefined, message("t", "x"), provider.append("jobs__dlq"));
  const failed = assert.rejects(write);
  await opened.sql("UPDATE saguin_owner SET owner = owner + 1");
  cable.reset();
  await replaced.promise;
  await within("the provider to close", provider.close());
  await failed;
});
