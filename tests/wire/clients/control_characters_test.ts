/** Topics and properties on which a client may close its connection. */
import assert from "node:assert/strict";
import { amqpListener } from "../../../bench/support/traffic.ts";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { BridgeSite, rule, to } from "../../bridge/sites.ts";
import {
  nothingBeforeMarker,
  published,
  publishedTwice,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { WireClient } from "../../support/wire.ts";

const ALLOW = { mqtt: "control_characters: allow" };
const ACTIONS = { actions: true, scopes: "/v1,/v1/actions/publish,/v1/actions/delete-retained" };
const CHARACTERS = ["\x01", "\t", "\r", "\x1f", "\x7f", "\x9f", "\ufdd0", "\uffff", "\u{1fffe}"];
const WARNING = /a message has a control character/;

async function attention(site: BridgeSite): Promise<string[]> {
  const { problems } = JSON.parse(await site.get("/v1/operations/overview/status"));
  return problems.filter(({ kind }: { kind: string }) => kind === "control_character")
    .map(({ text }: { text: string }) => text);
}

Deno.test("refuse keeps control characters out of publishes and Wills, and admits other text", async () => {
  await using site = await BridgeSite.start(ACTIONS);
  using reader = await WireClient.connected(site.port);
  await subscribed(reader, "#");
  using writer = await WireClient.connected(site.port);
  for (const odd of CHARACTERS) {
    for (const topic of [`plain/${odd}`, `log/${odd}`, `state/${odd}`]) {
      await writer.publish({ topic, payload: "x", qos: 1, packetId: 1 });
      await writer.expectPuback(1, 0x90);
      await writer.publish({ topic, payload: "x", qos: 2, packetId: 1 });
      await writer.expectPubrec(1, 0x90);
    }
    const all = [
      { contentType: odd },
      { responseTopic: odd },
      { userProperties: [[odd, "a"]] },
      { userProperties: [["a", odd]] },
    ] as const;
    for (const properties of all) {
      await writer.publish({ topic: "plain", payload: "x", qos: 1, packetId: 1, properties });
      await writer.expectPuback(1, 0x83);
    }
  }
  // In a log, an empty payload is a record and no deletion.
  await writer.publish({ topic: "log/\r", payload: "", retain: true, qos: 1, packetId: 1 });
  await writer.expectPuback(1, 0x90);
  using leaving = await WireClient.open(site.port);
  await leaving.connect({ will: { topic: "gone\n", payload: "x" } });
  await leaving.expectConnack(0x90);
  assert.equal(await site.act("publish", { topic: "plain/\n", payload: "x" }), 409);
  const properties = { correlationData: Uint8Array.of(1, 2) };
  await published(writer, "plain/\u00a0ü\ufffd😀", "\x01\n", { properties });
  await taken(reader, "plain/\u00a0ü\ufffd😀", "\x01\n");
});

Deno.test("refuse holds for AMQP's routing keys and for bridges, and leaves AMQP's headers alone", async () => {
  await using peer = await BridgeSite.start(ALLOW);
  const port = freePort();
  await using site = await BridgeSite.start({
    broker: amqpListener(port),
    bridges: { up: to(peer, [rule("in", "log/#")]) },
  });
  using reader = await WireClient.connected(site.port);
  await subscribed(reader, "#");
  using client = await AmqpClient.connected(port);
  await client.declare("all", { durable: true });
  await client.call(amqp.queueBind(1, "all", "amq.topic", "plain.#"), "bind-ok");
  await client.call(amqp.confirmSelect(1), "select-ok");
  await client.send(amqp.publish(1, "amq.topic", "plain.a\r", "odd"));
  await client.expect("nack");
  const headers = { trace: "one\ntwo" };
  await client.send(amqp.publish(1, "amq.topic", "plain.a", "good", { properties: { headers } }));
  await client.expect("ack");
  assert.equal((await taken(reader, "plain/a", "good")).properties.userProperties, undefined);
  assert.deepEqual((await client.get("all")).properties, amqp.properties({ headers }));

  using writer = await WireClient.connected(peer.port);
  await published(writer, "log/a\r", "odd");
  await published(writer, "log/a", "good");
  await taken(reader, "log/a", "good");
});

Deno.test("refuse escapes the noncharacters of a client id in the topics of presence", async () => {
  await using site = await BridgeSite.start({ broker: "presence: {node: n}" });
  using reader = await WireClient.connected(site.port);
  const id = "a%EF%BF%BF%F0%9F%BF%BE";
  const [event, state] = [`$SYS/brokers/n/clients/${id}/connected`, `$SYS/presence/clients/${id}`];
  for (const topic of [event, state]) await subscribed(reader, topic);
  using _device = await WireClient.connected(site.port, { clientId: decodeURIComponent(id) });
  for (const topic of [event, state]) await taken(reader, topic);
});

Deno.test("refuse answers an HTTP publish with 400, because a repeat cannot succeed", async () => {
  const address = `127.0.0.1:${freePort()}`;
  await using _site = await BridgeSite.start({
    broker: `http: {listen: {tcp: {address: "${address}"}}}`,
  });
  const emqx = { topic: "a", payload: "x", properties: { content_type: "a\n" } };
  for (const path of ["v1/topics/a%0A", "v1/topics/a?user_property=a:%0A", "api/v5/publish"]) {
    const response = await fetch(`http://${address}/${path}`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(emqx),
    });
    assert.match(await response.text(), /has a control character/);
    assert.equal(response.status, 400, path);
  }
});

Deno.test("allow names the topic and its publisher, and under refuse the value can be deleted", async () => {
  await using site = await BridgeSite.start({ ...ALLOW, ...ACTIONS });
  {
    using writer = await WireClient.connected(site.port, { clientId: "meter" });
    for (let n = 0; n < 3; n++) await published(writer, "home/\x10", "odd", { retain: true });
    await publishedTwice(writer, "state/\r", "odd");
    await published(writer, "home/\n", "odd", { retain: true });
    await published(writer, "typed", "odd", { properties: { contentType: "a\n" } });
  }
  await site.broker.line(
    /a message has a control character.* topic="home\/\\u0010" in=topic client=meter/,
  );
  assert.equal(await site.said(/control character.* topic=typed in=property/), 1);
  assert.equal(await site.said(WARNING), 4);
  assert.match(
    (await attention(site))[0],
    /from “meter” on “home\/\\u0010” has a control character/,
  );

  await site.crash(ACTIONS);
  using reader = await WireClient.connected(site.port);
  for (const topic of ["home/\x10", "home/\n", "state/\r"]) {
    await subscribed(reader, topic);
    await taken(reader, topic, "odd");
  }
  assert.equal((await attention(site)).length, 3);
  await subscribed(reader, "marker");
  using writer = await WireClient.connected(site.port);
  await publishedTwice(writer, "home/\x10", "", { retain: true });
  await published(writer, "state/\r", "");
  assert.equal(await site.act("delete-retained", { topic: "home/\n" }), 200);
  await nothingBeforeMarker(reader, writer, "marker");
  await subscribed(reader, "#");
  await nothingBeforeMarker(reader, writer, "state/marker");
  assert.deepEqual(await attention(site), []);
});
