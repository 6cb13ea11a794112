/** What a reload ends when it takes a right away, and whose a client id is. */
import assert from "node:assert/strict";
import { AmqpClient } from "../amqp/support/client.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { BrokerProcess, configurationText, temporaryPlace } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { pinged, publishedTwice, subscribed, taken } from "../support/clients.ts";
import { Guarded, SECRET } from "../support/guarded.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";
import { openDatabase } from "../support/database.ts";

const ROLES = `roles:
  all: [{topic: "#", allow: [read, write]}]
  amqp: [{broker: amqp, allow: [connect]}, {amqp: q, allow: [configure]}]
  plain: [{broker: features, deny: [share, will]}]
  brief: [{broker: features, deny: [persistent]}]
`;
const KEPT = { cleanStart: false, properties: { sessionExpiry: 600 } };

function users(entries: string): string {
  return `${ROLES}users: {${entries}}\n`;
}

function will(willDelay = 0) {
  return { will: { topic: "wills/x", payload: "gone", qos: 1, properties: { willDelay } } };
}

function changePassword({ broker }: Guarded, user: string): void {
  const file = `${broker.directory}/passwords`;
  const line = new RegExp(`^${user}:.*`, "m");
  const changed = Deno.readTextFileSync(file).replace(line, () => `${user}:${cheapHash("new")}`);
  Deno.writeTextFileSync(file, changed);
}

/** What the watcher publishes itself is the first thing that it gets. */
async function noWill(guarded: Guarded, watcher: WireClient): Promise<void> {
  using other = await guarded.client("boss", { clientId: "other" });
  await guarded.publish(other, "wills/end", "end");
  await taken(watcher, "wills/end");
}

Deno.test("a reload ends the connections and Wills of whoever it would no longer let in", async () => {
  const gone = ["removed", "changed", "narrowed", "unlisted"];
  const stay = "boss: [all], removed: [all], changed: [all]";
  await using guarded = await Guarded.start({
    users: [...gone, "boss"],
    acl: users(`${stay}, narrowed: [all], unlisted: [all]`),
  });
  using boss = await guarded.client("boss");
  await guarded.subscribe(boss, "wills/#");
  (await guarded.client("removed", { clientId: "away", ...KEPT, ...will(500) })).close();
  await guarded.broker.line(/a client disconnected.* client=away/);
  using allowed = await guarded.client("narrowed", { clientId: "n-1" });
  const clients = await Promise.all(gone.map((user) => guarded.client(user, will())));
  await guarded.reload({
    users: [...gone.slice(1), "boss"],
    acl: users(`${stay}, narrowed: {roles: [all], client_ids: "n-*"}`),
  });
  await guarded.broker.line(/taken away.* connections=3 .*wills=4/);
  await pinged(clients[1]);
  changePassword(guarded, "changed");
  await guarded.reload({});
  for (const client of clients) await client.expectClose(0x87);
  await pinged(allowed);
  await noWill(guarded, boss);
  guarded.assertDiscreet();
});

Deno.test("a denied feature ends shared subscriptions, Wills and kept sessions for good", async () => {
  const before = { users: ["u", "k", "boss"], acl: users('"*": [all]') };
  await using guarded = await Guarded.start(before);
  using boss = await guarded.client("boss");
  await guarded.subscribe(boss, "wills/#");
  using member = await guarded.client("u", { ...KEPT, ...will() });
  await guarded.subscribe(member, "$share/g/a/#");
  await guarded.subscribe(member, "b");
  using kept = await guarded.client("k", KEPT);
  await guarded.reload({ acl: users("boss: [all], u: [all, plain], k: [all, brief]") });
  await guarded.broker.line(/connections=1 sessions=1 shared_subscriptions=1 wills=1/);
  await kept.expectClose(0x87);
  await guarded.reload(before);
  await guarded.publish(boss, "a/1", "shared");
  await guarded.publish(boss, "b", "plain");
  await taken(member, "b");
  member.close();
  await guarded.broker.line(/a client disconnected.* client=u /);
  await noWill(guarded, boss);
  const again = await guarded.offer("k", KEPT);
  assert.equal(again.connack.sessionPresent, false);
  again.client.close();
});

Deno.test("a reload closes AMQP connections whose login or right to connect is gone", async () => {
  const port = freePort();
  const names = ["removed", "changed", "denied", "stays"];
  await using guarded = await Guarded.start(
    { users: names, acl: users('"*": [amqp]') },
    { provider: "sqlite", broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}` },
  );
  const clients = await Promise.all(
    names.map((user) => AmqpClient.connected(port, { user, password: SECRET })),
  );
  await guarded.reload({ users: names.slice(1), acl: users('"*": [amqp], denied: []') });
  await guarded.broker.line(/ended AMQP connections.* connections=2/);
  changePassword(guarded, "changed");
  await guarded.reload({});
  for (const client of clients.slice(0, 3)) await client.expectClose(320);
  await clients[3].declare("q");
  for (const client of clients) client.cut();
});

Deno.test("a revoked certificate and a removed authority end their connections and open no new one", async () => {
  const { directory } = temporaryPlace();
  using _removed = { [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }) };
  const put = (name: string, text: string) => Deno.writeTextFileSync(`${directory}/${name}`, text);
  const [plant, supplier] = [Certified.authority("plant"), Certified.authority("supplier")];
  const server = plant.issue({ dns: ["localhost"] });
  const hall = plant.issue({ commonName: "hall", authority: true });
  const stolen = plant.issue({ commonName: "stolen" });
  const honest = hall.issue({ commonName: "honest" });
  put("server.pem", server.cert + server.key);
  put("ca.pem", plant.cert + supplier.cert);
  put("crl.pem", plant.revoke());
  const tls = `tls: {cert_file: ${directory}/server.pem, key_file: ${directory}/server.pem, ` +
    `client_ca_file: ${directory}/ca.pem, crl_file: ${directory}/crl.pem}`;
  const [mqttPort, amqpPort] = [freePort(), freePort()];
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      listen: `tcp: [{name: plain, address: "127.0.0.1:${place.port}"}, ` +
        `{name: tls, address: "127.0.0.1:${mqttPort}", ${tls}}]`,
      broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${amqpPort}", ${tls}}}}`,
    })
  );
  const dial = (port: number, { cert, key }: { cert: string; key: string }) =>
    Deno.connectTls({ hostname: "localhost", port, caCerts: [plant.cert], cert, key });
  const connect = async (clientId: string, certified: { cert: string; key: string }) => {
    const client = WireClient.over(await dial(mqttPort, certified));
    await client.connect({ clientId });
    await client.expectConnack();
    return client;
  };
  using thief = await connect("a", stolen);
  using guest = await connect("b", supplier.issue({ commonName: "guest" }));
  using stays = await connect("c", { cert: honest.cert + hall.cert, key: honest.key });
  using amqp = AmqpClient.over(await dial(amqpPort, stolen));
  await amqp.handshake();

  put("crl.pem", plant.revoke(stolen).slice(0, 100));
  broker.signal("SIGHUP");
  await broker.line(/nothing was reloaded.*crl_file/);
  put("crl.pem", plant.revoke(stolen));
  put("ca.pem", plant.cert);
  broker.signal("SIGHUP");
  await thief.expectClose(0x87);
  await guest.expectClose(0x87);
  await amqp.expectClose(320);
  await assert.rejects(connect("a", stolen));
  await broker.line(/TLS handshake.*revoked/);
  await pinged(stays);
  put("crl.pem", plant.revoke(stolen, hall));
  broker.signal("SIGHUP");
  await stays.expectClose(0x87);
});

for (const provider of ["sqlite", "memory"] as const) {
  Deno.test(`a client id is its user's, over a restart too, until it is shared or the user is gone (${provider})`, async () => {
    const { directory: snapshotDir } = temporaryPlace();
    using _removed = { [Symbol.dispose]: () => Deno.removeSync(snapshotDir, { recursive: true }) };
    const acl = users('"*": [all]') + "anonymous: [all]\n";
    await using guarded = await Guarded.start(
      { users: ["ann", "bob"], acl, mqtt: "allow_anonymous: true" },
      { provider, snapshotDir },
    );
    const present = async (user: string | undefined, clientId: string) => {
      const { client, connack } = await guarded.offer(user, { clientId, ...KEPT });
      client.close();
      assert.equal(connack.reasonCode, 0);
      return connack.sessionPresent;
    };
    using ann = await guarded.client("ann", KEPT);
    await guarded.refused(0x85, "bob", { clientId: "ann" });
    await guarded.refused(0x02, "bob", { clientId: "ann", level: 4 });
    await guarded.refused(0x85, undefined, { clientId: "ann" });
    await pinged(ann);
    await present(undefined, "panel-1");
    await guarded.broker.stop();
    await guarded.broker.startAgain();
    await guarded.refused(0x85, "bob", { clientId: "ann", ...KEPT });
    assert.equal(await present("ann", "ann"), true);
    assert.equal(await present("ann", "panel-1"), true, "nobody's goes to the first with a name");
    await guarded.refused(0x85, "bob", { clientId: "panel-1" });
    await guarded.reload({ acl: `${acl}shared_client_ids: [panel-*]\n` });
    assert.equal(await present("bob", "panel-1"), true);
    await guarded.reload({ users: ["bob"] });
    assert.equal(await present("bob", "ann"), false, "the id is free, the messages are not");
  });
}

Deno.test("a session stored without a login is its Will's user's, or else the first comer's", async () => {
  await using guarded = await Guarded.start({ users: ["ann", "bob"] }, { provider: "sqlite" });
  using _armed = await guarded.client("ann", { clientId: "armed", ...KEPT, ...will(500) });
  using _plain = await guarded.client("ann", { clientId: "plain", ...KEPT });
  await guarded.broker.stop();
  {
    using database = openDatabase(guarded.broker.database);
    database.exec("UPDATE sessions SET login = NULL");
  }
  await guarded.broker.startAgain();
  await guarded.refused(0x85, "bob", { clientId: "armed" });
  const { client, connack } = await guarded.offer("bob", { clientId: "plain", ...KEPT });
  client.close();
  assert.equal(connack.sessionPresent, true);
  await guarded.refused(0x85, "ann", { clientId: "plain" });
});

Deno.test("clients are served while a large ACL file is read, and its mistakes keep their lines", async () => {
  const many = (line: (i: number) => string) => Array.from({ length: 5_000 }, (_, i) => line(i));
  const text = [
    "roles:\n  r:",
    ...many((i) => `    - {topic: t${i}/+, allow: [read, write]}`),
    "users:\n  u: [r]",
    ...many((i) => `  "*-${10_000 + i}": [r]`),
  ].join("\n");
  await using guarded = await Guarded.start({ users: ["u", "a-14999"], acl: users("u: []") });
  using client = await guarded.client("u");
  let reading = true;
  const reloaded = guarded.reload({ acl: text }).finally(() => reading = false);
  // Only the old file refuses this, so each refusal was answered before the new one was in force.
  let refusals = 0;
  while (reading) {
    await client.publish({ topic: "t1/x", payload: "", qos: 1, packetId: 1 });
    if ((await client.expect("puback")).reasonCode === 0x87) refusals++;
  }
  await reloaded;
  assert.ok(refusals > 10, `${refusals} answers during the reload`);
  using last = await guarded.client("a-14999");
  await guarded.subscribe(last, "t4999/+");
  await guarded.subscribe(last, "t4999/#", 0x87);
  await guarded.reload({ acl: `${text}\n  v: [nope]` }, /nothing was reloaded.*:10005:7 users.v/);
});

Deno.test("under wide_filters: narrow a filter delivers what may be read, and passes the rest", async () => {
  await using guarded = await Guarded.start({
    users: ["boss", "hub"],
    acl: `wide_filters: narrow
roles:
  all: [{topic: "#", allow: [write]}, {channel: log, allow: [write]}, {channel: state, allow: [write]}]
  hub:
    - {topic: home/#, allow: [read]}
    - {channel: log, allow: [read]}
    - {channel: state, allow: [read]}
    - {topic: +/secret, deny: [read]}
users: {boss: [all], hub: [hub]}`,
  });
  using boss = await guarded.client("boss");
  using hub = await guarded.client("hub", KEPT);
  await guarded.subscribe(hub, "#");
  using member = await guarded.client("hub", { clientId: "member" });
  await guarded.subscribe(member, "$share/g/#");
  await guarded.publish(boss, "elsewhere", "no");
  for (const first of ["home", "log", "state"]) {
    await guarded.publish(boss, `${first}/secret`, "no");
    await guarded.publish(boss, `${first}/open`, "yes");
    for (const client of [hub, member]) await taken(client, `${first}/open`);
  }
});

for (const topic of ["log/a", "plain/a"]) {
  Deno.test(`what a removed user had of a group over ${topic} goes to the other members`, async () => {
    await using guarded = await Guarded.start({
      users: ["u", "boss"],
      acl: `${ROLES}  log: [{channel: log, allow: [read, write]}]\nusers: {"*": [all, log]}\n`,
    }, {
      channels: "log: {type: append, filter: log/#}",
    });
    const filter = `$share/g:ordered/${topic}`;
    using removed = await guarded.client("u", KEPT);
    await subscribed(removed, filter);
    using boss = await guarded.client("boss", KEPT);
    await publishedTwice(boss, topic, "open");
    await removed.expectPublish(topic, "open");
    await subscribed(boss, filter);
    await guarded.reload({ users: ["boss"] });
    await taken(boss, topic, "open");
  });
}

Deno.test("whoever may read nothing of a channel does not move a group past its records", async () => {
  await using guarded = await Guarded.start({
    users: ["boss", "guest"],
    acl: `wide_filters: narrow
roles: {all: [{channel: log, allow: [read, write]}], home: [{topic: home/#, allow: [read]}]}
users: {boss: [all], guest: [home]}`,
  });
  using boss = await guarded.client("boss");
  using guest = await guarded.client("guest");
  await guarded.subscribe(guest, "$share/g/#");
  await guarded.publish(boss, "log/a", "kept");
  await guarded.subscribe(boss, "$share/g/#");
  await taken(boss, "log/a", "kept");
  await pinged(guest);
});

Deno.test("a start discards the Will of a user whose password was changed meanwhile", async () => {
  await using guarded = await Guarded.start({ users: ["u"] }, { provider: "sqlite" });
  using _device = await guarded.client("u", will());
  await guarded.broker.stop();
  changePassword(guarded, "u");
  await guarded.broker.startAgain();
  await guarded.broker.line(/taken away.* wills=1/);
});
