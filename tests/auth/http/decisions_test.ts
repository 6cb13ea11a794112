/** What the answers of a login back end decide, and for how long, as login-back-ends.md says. */
import assert from "node:assert/strict";
import { InProcessServer, SECOND, type ServerOptions } from "../../support/server.ts";
import { WireClient } from "../../support/wire.ts";

const [ADMITTED, UNAVAILABLE, DENIED, FAILED] = [0, 0x88, 0x87, 0x83];

async function withBackEnd(options: ServerOptions = {}) {
  const backEnd = { users: new Set(["anna", "ben"]), isDown: false };
  const http = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const { username, password, topic } = await request.json();
    if (backEnd.isDown) return new Response(null, { status: 503 });
    const isLogin = request.url.endsWith("/user");
    const ok = isLogin
      ? backEnd.users.has(username) && password === "right"
      : topic.startsWith(`${username}/`);
    return Response.json({ ok });
  });
  const url = `http://127.0.0.1:${http.addr.port}`;
  const server = await InProcessServer.start({
    ...options,
    channels: "anna: {type: append}\nben: {type: append}",
    broker:
      `auth: {http: {dialect: go-auth, url: "${url}/user", acl_url: "${url}/acl", response: json}}`,
  });
  return {
    backEnd,
    server,
    async login(userName: string, password = "right") {
      using client = await WireClient.open(server.port);
      await client.connect({ clientId: userName, userName, password });
      return (await client.expect("connack")).reasonCode;
    },
    async [Symbol.asyncDispose]() {
      await server[Symbol.asyncDispose]();
      await http.shutdown();
    },
  };
}

Deno.test("a yes is remembered for a minute and only for its password, and a no for five seconds", async () => {
  await using site = await withBackEnd();
  const { backEnd, server, login } = site;
  assert.equal(await login("anna"), ADMITTED);
  assert.notEqual(await login("anna", "wrong"), ADMITTED);
  assert.notEqual(await login("carl"), ADMITTED);

  backEnd.users = new Set(["carl"]);
  server.time.passAtOnce(6 * SECOND);
  assert.deepEqual([await login("anna"), await login("carl")], [ADMITTED, ADMITTED]);
  server.time.passAtOnce(55 * SECOND);
  assert.notEqual(await login("anna"), ADMITTED);
});

Deno.test("acl_url decides each publish, and while the back end fails only a remembered yes counts", async () => {
  await using site = await withBackEnd();
  const { backEnd, server, login } = site;
  assert.equal(await login("anna"), ADMITTED);
  using anna = await WireClient.connected(server.port, {
    clientId: "anna",
    userName: "anna",
    password: "right",
  });
  const publish = async (topic: string) => {
    await anna.publish({ topic, payload: topic, qos: 1, packetId: 1 });
    return (await anna.expect("puback")).reasonCode;
  };
  assert.deepEqual([await publish("anna/a"), await publish("ben/a")], [0, DENIED]);

  backEnd.isDown = true;
  assert.deepEqual([await publish("anna/a"), await publish("anna/b")], [0, FAILED]);
  assert.deepEqual([await login("anna"), await login("ben")], [ADMITTED, UNAVAILABLE]);
  assert.deepEqual([server.payloads("anna"), server.payloads("ben")], [["anna/a", "anna/a"], []]);
});

Deno.test("N93 acl_url decides each subscription, except one to Sparkplug certificates", async () => {
  await using site = await withBackEnd({ mqtt: "sparkplug: {certificates: true}" });
  using anna = await WireClient.connected(site.server.port, {
    clientId: "anna",
    userName: "anna",
    password: "right",
  });
  const answers = { "anna/#": 1, "ben/#": DENIED, "$sparkplug/certificates/#": 1 };
  for (const [filter, code] of Object.entries(answers)) {
    await anna.subscribe({ subscriptions: [{ filter, qos: 1 }] });
    await anna.expectSuback(1, [code]);
  }
});
