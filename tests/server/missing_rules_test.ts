import assert from "node:assert/strict";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { askAt } from "../http/gateway.ts";
import { SECRET } from "../support/guarded.ts";
import { freePort } from "../support/ports.ts";
import { InProcessServer, MINUTE, rulesOf } from "../support/server.ts";
import { WireClient } from "../support/wire.ts";
import { ownAlerts } from "./own_alerts.ts";

const KIND = "missing_channel_rule";
const ALL = "{topic: '#', allow: [read, write]}";
const ROLES = {
  hub: `${ALL}, {broker: amqp, allow: [connect]}`,
  press: "{topic: '+/{in,out}/%u', allow: [write]}",
  viewer: `${ALL}, {channel: plant, allow: [read]}`,
  barred: `${ALL}, {topic: 'plant/#', deny: [write]}`,
};
const WAYS = ["amqp", "http", "qos0", "qos2", "will"];

Deno.test("publishes that a channel has taken from a topic rule", async (t) => {
  const rule = rulesOf(t);
  await using server = new InProcessServer();
  const { directory } = server.place;
  const write = (name: string, lines: string[], append = false) =>
    Deno.writeTextFileSync(`${directory}/${name}`, lines.join("\n"), { mode: 0o600, append });
  const users = Object.keys(ROLES);
  const writeAcl = (roles: typeof ROLES) =>
    write("acl", [
      `roles: {${users.map((user) => `${user}: [${roles[user]}]`)}}`,
      `users: {${users.map((user) => `${user}: [${user}]`)}}`,
    ]);
  writeAcl(ROLES);
  write("users", users.map((user) => `${user}:${cheapHash(SECRET)}`));
  write("operators", [`guest:${cheapHash("secret")}:/v1/operations/overview`], true);
  const [amqpPort, httpPort] = [freePort(), freePort()];
  const listen = (port: number) => `{listen: {tcp: {address: "127.0.0.1:${port}"}}}`;
  server.configure({
    mqtt: `password_file: ${directory}/users\nacl_file: ${directory}/acl`,
    broker: `amqp: ${listen(amqpPort)}\nhttp: ${listen(httpPort)}`,
    channels: ["plant", ...WAYS].map((name) => `${name}: {type: append}`).join("\n"),
    alerts: "broker: true",
  });
  await server.start();
  const connect = (userName: string, more = {}) =>
    WireClient.connected(server.port, { userName, password: SECRET, ...more });
  const isRefused = async (user: string, topic: string) => {
    using client = await connect(user);
    await client.publish({ topic, payload: "1", qos: 1 });
    return (await client.expect("puback")).reasonCode === 0x87;
  };
  const firing = async () => Object.keys(await ownAlerts(server, KIND)).sort();

  await rule("a refusal that the file intends is no such problem", async () => {
    for (const user of ["viewer", "barred", "press"]) {
      assert.ok(await isRefused(user, "plant/in/other"));
    }
    assert.ok(await isRefused("press", "elsewhere"));
    assert.deepEqual(await server.problems(KIND), []);
  });

  await rule("the page names a rule that gives back what was taken, and no more", async () => {
    assert.ok(await isRefused("press", "plant/out/press"));
    const [, missing] = /need (.*) in role press$/.exec(`${await server.problems(KIND)}`)!;
    assert.equal(missing, "{channel: 'plant', filter: '+/out/%u', allow: [write]}");
    writeAcl({ ...ROLES, press: `${ROLES.press}, ${missing}` });
    assert.ok(await server.reload({}));
    assert.ok(!await isRefused("press", "plant/out/press"));
  });

  await rule(
    "the alert, and an operator who may not read the ACL, get no role or filter",
    async () => {
      assert.doesNotMatch((await ownAlerts(server, KIND)).plant, /press|%u/);
      const { body } = await server.request("overview/status", "GET", "guest");
      assert.match(body, /Channel plant has refused/);
      assert.doesNotMatch(body, /\bpress\b|%u/);
    },
  );

  await rule("a channel has one alert, until an hour after its last refusal", async () => {
    const first = await ownAlerts(server, KIND);
    await server.time.leap(30 * MINUTE);
    assert.ok(await isRefused("hub", "plant/a"));
    assert.match(`${await server.problems(KIND)}`, /'plant', allow: \[read, write\]\} in role hub/);
    await server.time.leap(59 * MINUTE);
    assert.deepEqual(await ownAlerts(server, KIND), first);
    await server.time.leap(MINUTE);
    assert.deepEqual([await firing(), await server.problems(KIND)], [[], []]);
  });

  await rule("every protocol and QoS raises it, and so does a Will", async () => {
    using client = await connect("hub");
    await client.publish({ topic: "qos2/a", payload: "1", qos: 2 });
    await client.expect("pubrec");
    await client.publish({ topic: "qos0/a", payload: "1", qos: 0 });
    await client.publish({ topic: "elsewhere", payload: "1", qos: 1 });
    await client.expect("puback");
    await assert.rejects(connect("hub", { will: { topic: "will/a", payload: "gone" } }));
    const posted = await askAt(httpPort, "POST", "/v1/topics/http/a", { user: "hub", body: "1" });
    assert.equal(posted.status, 403);
    using sender = await AmqpClient.connected(amqpPort, { user: "hub", password: SECRET });
    await sender.send(amqp.publish(1, "amq.topic", "amqp.a", "1"));
    assert.equal((await sender.next()).code, 403);
    assert.deepEqual(await firing(), WAYS);
  });

  await rule("a restart does not resolve the alerts early", async () => {
    await server.restart();
    assert.deepEqual(await firing(), WAYS);
    await server.time.leap(60 * MINUTE);
    assert.deepEqual(await firing(), []);
  });
});
