/** What happens to a message that a bridge's default buffer cannot store. */
import assert from "node:assert/strict";
import { StorageFailure } from "../../src/storage/contract.ts";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { askAt } from "../http/gateway.ts";
import { held, pinged, published, publishedTwice, subscribed, taken } from "../support/clients.ts";
import { SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { ConnectionEnded, type WireClient } from "../support/wire.ts";
import { FailingGateway } from "./failing_gateway.ts";
import { ScriptedPeer } from "./peers.ts";
import { Receiver } from "./receiver.ts";
import { lineOf, numbered, rule, to } from "./sites.ts";

const REFUSED = 0x83;
const DURABLE = { clientId: "device", cleanStart: false, properties: { sessionExpiry: 3_600 } };

/** The peer leaves each publish unanswered. */
async function readOnly(...options: Parameters<typeof FailingGateway.start>) {
  const gateway = await FailingGateway.start(...options);
  gateway.turnReadOnly();
  gateway.peer.onPublish = () => undefined;
  return gateway;
}

function send(client: WireClient, packetId: number, qos = 1, topic = "up/a") {
  return client.publish({ topic, payload: `${packetId}`, qos, packetId });
}

async function codeOf(client: WireClient, qos = 1): Promise<[number, number]> {
  const { packetId, reasonCode = 0 } = await client.expect(qos === 1 ? "puback" : "pubrec");
  return [packetId, reasonCode];
}

function idOf({ properties }): string {
  return properties.userProperties["saguin-id"];
}

for (const qos of [1, 2]) {
  Deno.test(`D18.95 unstored messages at QoS ${qos} get the peer's verdicts, in their own order`, async () => {
    await using gateway = await readOnly();
    const device = await gateway.client();
    for (const n of [1, 2, 3]) await send(device, n, qos, `up/${n}`);
    assert.deepEqual(await gateway.heardUpTo("up/3=3"), ["up/1=1", "up/2=2", "up/3=3"]);
    gateway.answer(2);
    gateway.answer(1, 0x87);
    await until("two answers", async () => (await gateway.report()).lag_records === 1);
    await pinged(device);
    gateway.answer(0);
    for (const answer of [[1, 0], [2, REFUSED], [3, 0]]) {
      assert.deepEqual(await codeOf(device, qos), answer);
    }
    assert.deepEqual(await gateway.server.problems("bridge_loss"), []);
  });

  Deno.test(`D18.95 a link that drops or is down refuses an unstored message at QoS ${qos} for good`, async () => {
    await using gateway = await readOnly();
    const device = await gateway.client();
    await send(device, 1, qos);
    await gateway.heardUpTo("up/a=1");
    await gateway.cutLink();
    assert.deepEqual(await codeOf(device, qos), [1, REFUSED]);
    await send(device, 2, qos);
    assert.deepEqual(await codeOf(device, qos), [2, REFUSED]);
    gateway.peer.onPublish = () => 0;
    await gateway.restoreLink();
    await send(device, 3, qos);
    assert.deepEqual(await codeOf(device, qos), [3, 0]);
    assert.deepEqual(await gateway.heardUpTo("up/a=3"), ["up/a=1", "up/a=3"]);
  });

  Deno.test(`D18.95 a client that got no answer at QoS ${qos} sends again when the link is back`, async () => {
    await using gateway = await FailingGateway.start();
    const device = await gateway.client(DURABLE);
    await gateway.cutLink();
    gateway.turnReadOnly();
    await send(device, 1, qos);
    await until("the refusal", () => JSON.stringify(gateway.server.log).includes("get no answer"));
    await gateway.restoreLink();
    await gateway.server.time.pass(SECOND);
    await assert.rejects(device.next(), ConnectionEnded);
    const again = await gateway.client(DURABLE);
    await send(again, 1, qos);
    assert.deepEqual(await codeOf(again, qos), [1, 0]);
  });

  Deno.test(`D18.95 a client that waits for storage is still heard at QoS ${qos} on other topics`, async () => {
    await using gateway = await FailingGateway.start();
    const device = await gateway.client(DURABLE);
    gateway.turnReadOnly();
    await device.publish({ topic: "up/state", payload: "1", qos: 1, packetId: 1, retain: true });
    await until("the refusal", () => JSON.stringify(gateway.server.log).includes("get no answer"));
    await send(device, 2, qos, "up/state");
    await send(device, 3, qos);
    assert.deepEqual(await codeOf(device, qos), [3, 0]);
    assert.deepEqual(await gateway.heardUpTo("up/a=3"), ["up/a=3"]);
  });
}

Deno.test("D18.95 a bridge that cannot send refuses after publish_timeout, and local readers do not wait", async () => {
  await using gateway = await readOnly({}, (peer) => {
    peer.connack = { properties: { receiveMaximum: 1 } };
    const more = { keep_alive: "1h", publish_timeout: "2s", max_publish_rate: 1 };
    return { up: to(peer, [rule("out", "up/#"), rule("out", "flood/#")], more) };
  });
  const [device, panel] = [await gateway.client(), await gateway.client()];
  await subscribed(panel, "up/#");
  // These stay in front of the message, since the rule's QoS 0 messages share its queue.
  for (let n = 0; n < 20; n++) await published(device, "up/noise", "", { qos: 0 });
  for (let n = 0; n < 20; n++) await panel.expectPublish();
  await send(device, 1);
  await taken(panel, "up/a", "1");
  await gateway.server.time.pass(4 * SECOND);
  assert.deepEqual(await codeOf(device), [1, REFUSED]);
  await published(device, "up/last", "1", { qos: 0 });
  await gateway.server.time.pass(20 * SECOND);
  assert.ok(!(await gateway.heardUpTo("up/last=1")).includes("up/a=1"));
});

Deno.test("D18.95 an unstored message never overtakes the buffer, nor a stored one the bypass", async () => {
  await using gateway = await FailingGateway.start();
  gateway.peer.onPublish = () => undefined;
  const device = await gateway.client();
  await published(device, "up/a", "stored");
  await gateway.heardUpTo("up/a=stored");
  gateway.turnReadOnly();
  const waitsBehind = async (n: number) => {
    await send(device, n);
    await until("the message to wait", () => gateway.failures === n);
  };
  await waitsBehind(1);
  await gateway.server.time.pass(3 * SECOND);
  assert.deepEqual(await codeOf(device), [1, REFUSED]);
  await waitsBehind(2);
  assert.equal(gateway.peer.all("publish").length, 1);
  gateway.answer(0);
  assert.deepEqual(await gateway.heardUpTo("up/a=2"), ["up/a=stored", "up/a=2"]);
  gateway.fails = () => false;
  const other = await gateway.client();
  await published(other, "up/a", "later");
  await published(other, "up/mark", "1", { qos: 0 });
  assert.ok(!(await gateway.heardUpTo("up/mark=1")).includes("up/a=later"));
  gateway.answer(1);
  assert.deepEqual(await codeOf(device), [2, 0]);
  await gateway.heardUpTo("up/a=later");
});

Deno.test("D18.95 a message that needs other storage too is refused, and not forwarded", async () => {
  await using gateway = await FailingGateway.start({
    ingest: "routes: [{filter: up/row, table: t}]",
  });
  const away = await gateway.client(DURABLE);
  await subscribed(away, "up/away", 2);
  await away.disconnect();
  gateway.turnReadOnly();
  const device = await gateway.client();
  for (const qos of [1, 2]) {
    for (const topic of ["up/row", "up/away", "up/retained"]) {
      const retain = topic === "up/retained";
      await device.publish({ topic, payload: "1", qos, packetId: 1, retain });
      assert.deepEqual(await codeOf(device, qos), [1, REFUSED]);
    }
  }
  await published(device, "up/a", "1");
  assert.deepEqual(await gateway.heardUpTo("up/a=1"), ["up/a=1"]);
});

Deno.test("D18.95 a publish that another provider refuses leaves nothing in the default buffer", async () => {
  await using gateway = await FailingGateway.start({
    otherProviders: ({ directory }) => `other: {type: sqlite, file_path: ${directory}/other.db}`,
    ingest: "storage: other\nroutes: [{filter: up/row, table: t}]",
  });
  await gateway.cutLink();
  gateway.fails = (_, provider) => provider === "other";
  const device = await gateway.client();
  await send(device, 1, 1, "up/row");
  assert.deepEqual(await codeOf(device), [1, REFUSED]);
  await published(device, "up/a", "1");
  await gateway.server.restart();
  await gateway.restoreLink();
  assert.deepEqual(await gateway.heardUpTo("up/a=1"), ["up/a=1"]);
});

Deno.test("D18.95 an unheld QoS 2 message reaches the peer and local readers once, whatever is repeated", async () => {
  await using gateway = await FailingGateway.start();
  const [device, panel] = [await gateway.client(DURABLE), await gateway.client()];
  await subscribed(panel, "up/#");
  gateway.turnReadOnly();
  gateway.peer.onPublish = () => undefined;
  const publish = { topic: "up/a", payload: "1", qos: 2, packetId: 7 };
  await device.publish(publish);
  await gateway.heardUpTo("up/a=1");
  const again = await gateway.client(DURABLE);
  await again.publish({ ...publish, dup: true });
  await pinged(again);
  gateway.answer(0);
  await again.expectPubrec(7);
  await again.publish({ ...publish, dup: true });
  await again.expectPubrec(7);
  await again.pubrel(7);
  await again.expectPubcomp(7);
  gateway.peer.onPublish = () => 0;
  await publishedTwice(again, "up/a", "2");
  assert.deepEqual(await gateway.heardUpTo("up/a=2"), ["up/a=1", "up/a=2"]);
  for (const payload of ["1", "2"]) await taken(panel, "up/a", payload);
});

for (const storage of ["still fails", "works again"]) {
  Deno.test(`D18.95 an unheld QoS 2 message keeps its id through a cut link, if storage ${storage}`, async () => {
    await using gateway = await readOnly();
    const publish = { topic: "up/a", payload: "1", qos: 2, packetId: 7 };
    const device = await gateway.client(DURABLE);
    await device.publish(publish);
    await gateway.heardUpTo("up/a=1");
    await gateway.cutLink();
    gateway.peer.onPublish = () => 0;
    await gateway.restoreLink();
    if (storage === "works again") gateway.fails = () => false;
    const again = await gateway.client(DURABLE);
    for (const dup of [true, false]) {
      await again.publish({ ...publish, dup });
      await again.expectPubrec(7);
      await again.pubrel(7);
      await again.expectPubcomp(7);
    }
    await gateway.eventually("three publishes", () => gateway.peer.all("publish").length === 3);
    const [first, repeated, next] = gateway.peer.all("publish").map(idOf);
    assert.match(first, /./);
    assert.equal(repeated, first);
    assert.notEqual(next, first);
  });
}

Deno.test("D18.95 a refused QoS 2 message does not lend its id to an equal new one", async () => {
  await using gateway = await readOnly();
  const device = await gateway.client();
  await send(device, 1, 2);
  await gateway.heardUpTo("up/a=1");
  await gateway.cutLink();
  assert.deepEqual(await codeOf(device, 2), [1, REFUSED]);
  await gateway.restoreLink();
  await send(device, 1, 2);
  await gateway.eventually("two publishes", () => gateway.peer.all("publish").length === 2);
  assert.notEqual(...gateway.peer.all("publish").map(idOf));
});

Deno.test("D18.95 a held message whose PUBREL cannot be stored reaches the peer once", async () => {
  await using gateway = await FailingGateway.start();
  const device = await gateway.client({ ...DURABLE, level: 4 });
  await held(device, "up/a", "1");
  gateway.turnReadOnly();
  await device.pubrel(1);
  await assert.rejects(device.next(), ConnectionEnded);
  await gateway.heardUpTo("up/a=1");
  gateway.fails = () => false;
  const again = await gateway.client({ ...DURABLE, level: 4 });
  await again.pubrel(1);
  await again.expectPubcomp(1);
  await published(again, "up/a", "2");
  assert.deepEqual(await gateway.heardUpTo("up/a=2"), ["up/a=1", "up/a=2"]);
});

Deno.test("D18.95 HTTP and AMQP are answered by the peer's verdict, and refused while the link is down", async () => {
  await using gateway = await readOnly();
  gateway.failure = new StorageFailure("full", "the provider is at max_bytes");
  const post = async (body: string) =>
    (await askAt(gateway.ports.http, "POST", "/v1/topics/up/a?qos=1", { body })).status;
  const confirm = async (body: string) => {
    using client = await AmqpClient.connected(gateway.ports.amqp, { properties: {} });
    await client.call(amqp.confirmSelect(1), "select-ok");
    await client.send(
      amqp.publish(1, "amq.topic", "up.a", body, { properties: { deliveryMode: 2 } }),
    );
    return (await client.next()).name;
  };
  gateway.peer.onPublish = ({ payload }) => String(payload) === "bad" ? 0x87 : 0;
  assert.deepEqual([await post("http"), await confirm("amqp")], [200, "ack"]);
  assert.equal(await post("bad"), 507);
  await gateway.cutLink();
  assert.deepEqual([await post("down"), await confirm("down")], [507, "nack"]);
  assert.deepEqual(await gateway.heardUpTo("up/a=bad"), ["up/a=http", "up/a=amqp", "up/a=bad"]);
});

Deno.test("D18.95 a Will waits for the link, and no peer gets it twice", async () => {
  using second = new ScriptedPeer();
  await using gateway = await FailingGateway.start({}, () => ({
    second: to(second, [rule("out", "up/#")]),
  }));
  const device = await gateway.client({ will: { topic: "up/gone", payload: "1", qos: 1 } });
  await gateway.cutLink();
  gateway.turnReadOnly();
  device.close();
  await until("the first try", () => JSON.stringify(gateway.server.log).includes("a Will waits"));
  let tries = 0;
  second.onPublish = () => ++tries < 3 ? 0x97 : 0;
  await gateway.restoreLink();
  await gateway.eventually("the third try", () => tries === 3);
  await published(await gateway.client(), "up/a", "1");
  assert.deepEqual(await gateway.heardUpTo("up/a=1"), ["up/gone=1", "up/a=1"]);
});

Deno.test("D18.95 a relay acknowledges what comes over a bridge when the next broker has it", async () => {
  using source = new ScriptedPeer();
  await using gateway = await readOnly({}, (peer) => ({
    up: to(peer, [rule("out", "up/#", { relay: true })]),
    source: to(source, [rule("in", "up/#")]),
  }));
  await gateway.eventually("the subscription", () => source.all("subscribe").length > 0);
  for (const n of [1, 2, 3]) source.deliver(n, "up/a", `${n}`);
  await gateway.heardUpTo("up/a=1");
  assert.deepEqual(source.all("puback"), []);
  gateway.peer.onPublish = () => 0;
  gateway.answer(0);
  await gateway.eventually("the acknowledgements", () => source.all("puback").length === 3);
  assert.deepEqual(await gateway.heardUpTo("up/a=3"), ["up/a=1", "up/a=2", "up/a=3"]);
});

Deno.test("D18.95 a centre without storage relays a gateway's records, which have receipts and a chain", async () => {
  await using centre = await FailingGateway.start({}, (peer) => ({
    up: to(peer, [rule("out", "up/#", { relay: true })]),
  }));
  centre.turnReadOnly();
  await using edge = await FailingGateway.start({}, () => ({
    up: to(centre.server, [rule("out", "up/#")]),
  }));
  const lines = numbered(20, (n) => `up/a=${n}`);
  await edge.server.publish(...lines.map((line) => line.split("=") as [string, string]));
  await edge.eventually("an empty buffer", async () => (await edge.report()).lag_records === 0);
  assert.deepEqual(centre.peer.all("publish").map(lineOf), lines);
});

Deno.test("D18.95 a webhook answers by its receiver, and finds it again after a failure", async () => {
  using receiver = new Receiver();
  await using gateway = await FailingGateway.start({}, () => ({ up: receiver.webhook(["up/#"]) }));
  gateway.turnReadOnly();
  const device = await gateway.client();
  await published(device, "up/a", "first");
  receiver.answer = () => 503;
  await send(device, 1);
  assert.deepEqual(await codeOf(device), [1, REFUSED]);
  receiver.answer = () => 204;
  await gateway.eventually("an accepted publish", async () => {
    await send(device, 2);
    return (await codeOf(device))[1] === 0;
  });
  assert.deepEqual(await receiver.upTo("up/a=2"), ["up/a=first", "up/a=2"]);
});

Deno.test("D18.95 a message whose flush fails is answered when the peer has it, and sent once", async () => {
  await using gateway = await FailingGateway.start();
  const device = await gateway.client();
  gateway.flushFails = true;
  let answer;
  await send(device, 1);
  void codeOf(device).then((code) => answer = code);
  await gateway.eventually("the answer", () => answer);
  assert.deepEqual(answer, [1, 0]);
  gateway.flushFails = false;
  await gateway.server.publish(["up/a", "2"]);
  assert.deepEqual(await gateway.heardUpTo("up/a=2"), ["up/a=1", "up/a=2"]);
});

Deno.test("D18.95 unstored Sparkplug messages keep their order, also with certificates", async () => {
  await using gateway = await FailingGateway.start({ mqtt: "sparkplug: {certificates: true}" });
  gateway.turnReadOnly();
  const topics = ["NBIRTH/n", "NDATA/n", "DBIRTH/n/d", "DDATA/n/d", "NDEATH/n"]
    .map((topic) => `spBv1.0/g/${topic}`);
  const node = await gateway.client();
  await Promise.all(topics.map((topic, n) => send(node, n + 1, n === 4 ? 1 : 0, topic)));
  const lines = topics.map((topic, n) => `${topic}=${n + 1}`);
  assert.deepEqual(await gateway.heardUpTo(lines[4]), lines);
});
