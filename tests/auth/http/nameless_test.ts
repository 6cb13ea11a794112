/** Clients without a user name, and a back end of EMQX. */
import assert from "node:assert/strict";
import * as bytes from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { askAt } from "../../http/gateway.ts";
import { Guarded } from "../../support/guarded.ts";
import type { ConnectOptions } from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { TestBackEnd } from "./back_end.ts";

Deno.test("a client without a user name is put to a back end of EMQX", async () => {
  await using backEnd = new TestBackEnd(({ fields: { clientid, password } }) => {
    const known = String(clientid).startsWith("meter-") || password === "key";
    return Response.json({ result: known ? "allow" : "ignore", acl: { all: ["log/#"] } });
  });
  const [amqp, http, open] = [freePort(), freePort(), freePort()];
  const at = (port: number) => `address: "127.0.0.1:${port}"`;
  await using guarded = await Guarded.start(
    { users: ["local"] },
    {
      provider: "sqlite",
      broker: `auth: {http: {dialect: emqx, url: "${backEnd.origin}"}}\n` +
        `amqp: {listen: {tcp: {${at(amqp)}}}}\n` +
        `http: {listen: {tcp: [{name: a, ${at(http)}}, {name: b, ${
          at(open)
        }, allow_anonymous: true}]}}`,
    },
  );
  await guarded.broker.line(/the broker is running/);
  const code = async (clientId: string, options: ConnectOptions = {}) => {
    const nameless = { userName: undefined, password: undefined, clientId, ...options };
    const { client, connack } = await guarded.offer("", nameless);
    using _ = client;
    if (connack.reasonCode === 0) await guarded.publish(client, "state/a", "x", 0x87);
    return connack.reasonCode;
  };
  const kept = { cleanStart: false, properties: { sessionExpiry: 3_600 } };
  assert.equal(await code("meter-1", kept), 0);
  assert.equal(await code("a", { userName: "", password: "key" }), 0);
  assert.equal(await code("b", { password: "key" }), 0);
  assert.equal(await code("stranger"), 0x86);
  assert.equal((await guarded.offer("local", { clientId: "meter-1" })).connack.reasonCode, 0x85);

  using rabbit = await AmqpClient.connected(amqp, { user: "", password: "key" });
  await guarded.reload({});
  await rabbit.declare("still-open");

  const post = async (port: number, query: string, headers = {}) =>
    (await askAt(port, "POST", `/v1/topics/log/a${query}`, { body: "x", headers })).status;
  assert.equal(await post(http, "?client_id=meter-2"), 200);
  assert.equal(await post(http, "", { Authorization: "Bearer key" }), 200);
  assert.equal(await post(http, "?client_id=meter-2", { Host: "rebound.example" }), 403);
  backEnd.questions.length = 0;
  assert.equal(await post(http, ""), 401);
  assert.equal(await post(open, "?client_id=stranger"), 200);
  assert.deepEqual(backEnd.questions, []);
});

Deno.test("what waits for a nameless client of the back end is not for others", async (t) => {
  await using backEnd = new TestBackEnd(({ fields: { password } }) =>
    Response.json({ result: password ? "allow" : "ignore", acl: { all: [`${password}/#`] } })
  );
  const http = freePort();
  const open = (port: number) =>
    `{listen: {tcp: {address: "127.0.0.1:${port}", allow_anonymous: true}}}`;
  await using guarded = await Guarded.start(
    { listener: "allow_anonymous: true" },
    {
      provider: "sqlite",
      broker: `auth: {http: {dialect: emqx, url: "${backEnd.origin}"}}\n` +
        `http: ${open(http)}`,
    },
  );
  await guarded.broker.line(/the broker is running/);
  const kept = { cleanStart: false, properties: { sessionExpiry: 3_600 } };
  const publish = async (topic: string) => {
    using writer = await guarded.client("writer", { password: topic.split("/")[0] });
    await guarded.publish(writer, topic, "x");
  };
  const leave = async (clientId: string) => {
    using meter = await guarded.client("", { password: "a", clientId, ...kept });
    await guarded.subscribe(meter, "a/#");
    await meter.disconnect();
    await publish(`a/${clientId}`);
  };

  await t.step("an anonymous client cannot have the session, also after a kill", async () => {
    await leave("one");
    for (const kills of [false, true]) {
      if (kills) {
        await guarded.broker.kill();
        guarded.broker.lines.length = 0;
        await guarded.broker.startAgain();
        await guarded.broker.line(/the broker is running/);
      }
      await guarded.refused(0x85, undefined, { clientId: "one", ...kept });
      await guarded.refused(0x85, undefined, { clientId: "one" });
      const asked = await askAt(http, "POST", "/v1/topics/a/b?client_id=one", { body: "x" });
      assert.equal(asked.status, 403);
    }
    using back = await guarded.client("", { password: "a", clientId: "one", ...kept });
    await back.expectPublish("a/one");
  });

  await t.step("a nameless client with other rights gets none of its messages", async () => {
    await leave("two");
    using other = await guarded.client("", { password: "b", clientId: "two", ...kept });
    await guarded.subscribe(other, "b/#");
    await publish("b/own");
    await other.expectPublish("b/own");
  });
});

Deno.test("a queue of a nameless client of the back end is not an anonymous client's own", async () => {
  await using backEnd = new TestBackEnd(() => Response.json({ result: "allow" }));
  const [closed, open] = [freePort(), freePort()];
  const acl =
    `roles: {r: [{topic: "a/#", allow: [read, write]}, {broker: amqp, allow: [connect]}]}\n` +
    "anonymous: [r]\n";
  await using guarded = await Guarded.start(
    { acl },
    {
      provider: "sqlite",
      broker: `auth: {http: {dialect: emqx, url: "${backEnd.origin}"}}\n` +
        `amqp: {listen: {tcp: [{name: a, address: "127.0.0.1:${closed}"}, ` +
        `{name: b, address: "127.0.0.1:${open}", allow_anonymous: true}]}}`,
    },
  );
  await guarded.broker.line(/the broker is running/);
  using meter = await AmqpClient.connected(closed, { user: "", password: "key" });
  const { queue: inbox } = await meter.declare("");
  using anonymous = await AmqpClient.connected(open, { user: "", password: "" });
  const { queue: own } = await anonymous.declare("");
  assert.deepEqual([await meter.drain(inbox), await anonymous.drain(own)], [[], []]);
  await anonymous.send(bytes.get(1, inbox));
  await anonymous.expectChannelClose(403);
});
