/** A reload applies a first ACL file to everybody who is there, or it applies nothing. */
import assert from "node:assert/strict";
import { SignJWT } from "jose";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { askAt } from "../http/gateway.ts";
import { BrokerProcess, configurationText, type Place } from "../support/broker_process.ts";
import { acl, configuration, EVERYTHING, Guarded, SECRET, write } from "../support/guarded.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";

const WEATHER = '{topic: "weather/#", allow: [read]}';
const CONNECT = "{broker: amqp, allow: [connect]}";
const listen = (port: number) => `{listen: {tcp: {address: "127.0.0.1:${port}"}}}`;

Deno.test("a first ACL file limits connected clients, stored sessions, Wills and new users", async () => {
  const [amqpPort, httpPort] = [freePort(), freePort()];
  const config = {
    provider: "sqlite",
    broker: `amqp: ${listen(amqpPort)}\nhttp: ${listen(httpPort)}`,
  } as const;
  const users = ["office", "guest"];
  await using site = await Guarded.start({ users }, config);
  const { broker } = site;
  const durable = (clientId: string) => ({
    clientId,
    cleanStart: false,
    properties: { sessionExpiry: 3_600 },
  });
  const reader = async (clientId: string) => {
    const client = await site.client("guest", durable(clientId));
    for (const filter of ["door/#", "log/#", "state/#", `$share/${clientId}/lock/#`, "weather/#"]) {
      await site.subscribe(client, filter);
    }
    return client;
  };
  (await reader("restored"))[Symbol.dispose]();
  await broker.restart("stop", { awaited: /listening for AMQP/ });
  (await reader("away"))[Symbol.dispose]();
  using online = await reader("online");
  using dying = await site.client("guest", { will: { topic: "door/open", payload: "will" } });
  using rabbit = await AmqpClient.connected(amqpPort, { user: "guest", password: SECRET });
  await rabbit.declare("mine");
  using office = await site.client("office");
  const overHttp = async () =>
    (await askAt(httpPort, "POST", "/v1/topics/other", { user: "guest", body: "x" })).status;
  assert.ok(await overHttp() < 300);

  const files = {
    users: [...users, "new"],
    acl: acl({ office: EVERYTHING, guest: [WEATHER, CONNECT], new: [WEATHER] }),
  };
  broker.configure((place) => configuration(place, files, config));
  await site.reload(files);
  assert.doesNotMatch(broker.lines.join("\n"), /waits for a restart/);

  using watcher = await site.client("office", { clientId: "watcher" });
  await site.subscribe(watcher, "door/#");
  dying[Symbol.dispose]();
  await site.publish(online, "door/open", "by guest", 0x87);
  for (const topic of ["door/code", "log/a", "state/a", "lock/a", "weather/today"]) {
    await site.publish(office, topic, "4711");
  }
  assert.equal((await watcher.expect("publish")).topic, "door/code");
  using away = await site.client("guest", durable("away"));
  using restored = await site.client("guest", durable("restored"));
  for (const client of [online, away, restored]) {
    assert.equal((await client.expect("publish")).topic, "weather/today");
    // Any further message would come before this answer.
    await site.subscribe(client, "door/code", 0x87);
  }
  using newcomer = await site.client("new");
  await site.subscribe(newcomer, "door/#", 0x87);
  await rabbit.send(amqp.get(1, "mine"));
  assert.equal((await rabbit.expect("channel.close")).code, 403);
  assert.equal(await overHttp(), 403);
});

Deno.test("a token's user whom a first ACL file forgets keeps its waiting messages", async () => {
  const secret = "0123456789abcdef0123456789abcdef";
  const config = { provider: "sqlite", broker: `auth: {jwt: {secret: "${secret}"}}` } as const;
  const users = ["office"];
  await using site = await Guarded.start({ users }, config);
  const password = await new SignJWT({ sub: "valve" }).setProtectedHeader({ alg: "HS256" })
    .setExpirationTime("1h").sign(new TextEncoder().encode(secret));
  const login = {
    clientId: "valve",
    user: "valve",
    password,
    cleanStart: false,
    properties: { sessionExpiry: 3_600 },
  };
  using online = await WireClient.connected(site.broker.port, { ...login, clientId: "online" });
  {
    using valve = await WireClient.connected(site.broker.port, login);
    await site.subscribe(valve, "valve/#");
  }
  await site.broker.line(/a client disconnected.*valve/);
  using office = await site.client("office");
  await site.publish(office, "valve/set", "close");

  const forgetful = { users, acl: acl({ office: EVERYTHING }) };
  site.broker.configure((place) => configuration(place, forgetful, config));
  await site.reload(forgetful);
  assert.doesNotMatch(site.broker.lines.join("\n"), /rights that were taken away/);
  await site.reload({ users, acl: acl({ office: EVERYTHING, valve: EVERYTHING }) });
  using valve = await WireClient.connected(site.broker.port, login);
  assert.equal((await valve.expect("publish")).topic, "valve/set");
  await site.subscribe(online, "valve/#");
});

Deno.test("an imported AMQP user does not get the roles that a first ACL file gives its name", async () => {
  const port = freePort();
  const file = (limited: boolean) => (place: Place) => {
    const users = [{ name: "office", password: "imported" }];
    const definitions = `${place.directory}/definitions.json`;
    Deno.writeTextFileSync(definitions, JSON.stringify({ users }));
    const rules = acl({ office: EVERYTHING, guest: [CONNECT] }, "anonymous: [guest]");
    const files = limited ? { acl: rules, mqtt: "allow_anonymous: true" } : {};
    write(place, files);
    const tcp = { address: `127.0.0.1:${port}`, allow_anonymous: true };
    const broker = `amqp: ${JSON.stringify({ listen: { tcp }, definitions_file: definitions })}`;
    return configuration(place, files, { provider: "sqlite", broker });
  };
  await using broker = await BrokerProcess.start(file(false));
  await broker.line(/listening for AMQP/);
  using imported = await AmqpClient.connected(port, { user: "office", password: "imported" });
  broker.configure(file(true));
  await broker.reload();
  await imported.expectClose(320);
});

Deno.test("a reload applies another ACL file, and keeps one whose key is removed", async () => {
  const files = { users: ["ann"], acl: acl({ ann: EVERYTHING }) };
  await using site = await Guarded.start(files);
  const { broker } = site;
  using ann = await site.client("ann");
  Deno.writeTextFileSync(`${broker.directory}/other.yaml`, acl({ ann: [WEATHER] }));
  broker.configure((place) => configuration(place, files, {}).replace("acl.yaml", "other.yaml"));
  await broker.reload();
  await site.publish(ann, "door", "open", 0x87);
  broker.configure((place) => configuration(place, { users: files.users }, {}));
  await broker.reload();
  await site.publish(ann, "door", "open", 0x87);
});

Deno.test("a reload is refused if the ACL file gives more to a listener that has yet to change", async () => {
  const [panel, moved] = [freePort(), freePort()];
  const file = (port: number | undefined, assigned: string) => (place: Place) => {
    const roles = `roles: {all: [{topic: "#", allow: [read]}], weather: [${WEATHER}]}`;
    write(place, { users: ["ann"], acl: `${roles}\nusers: {ann: [all]}\n${assigned}` });
    const second = `\n  - {name: panel, address: "127.0.0.1:${port}", allow_anonymous: true}`;
    return configurationText(place, {
      mqtt: `password_file: ${place.directory}/passwords\nacl_file: ${place.directory}/acl.yaml`,
      listen: `tcp:\n  - {name: main, address: "127.0.0.1:${place.port}"}${port ? second : ""}`,
    });
  };
  const own = (role: string) => `listeners: {panel: {anonymous: [${role}]}}`;
  await using broker = await BrokerProcess.start(file(panel, own("weather")));
  const reload = (text: (place: Place) => string) => {
    broker.configure(text);
    return broker.reload();
  };
  await assert.rejects(reload(file(moved, own("all"))), /anonymous clients more rights/);
  await assert.rejects(reload(file(undefined, "anonymous: [all]")), /roles of the other listeners/);
  using anonymous = await WireClient.connected(panel);
  const subscribes = async (code: number) => {
    await anonymous.subscribe({ subscriptions: [{ filter: "door", qos: 0 }] });
    await anonymous.expectSuback(1, [code]);
  };
  await subscribes(0x87);
  // A waiting change must not hold up a reload that takes rights away.
  await reload(file(moved, own("")));
  await reload(file(panel, own("all")));
  await subscribes(0);
});
