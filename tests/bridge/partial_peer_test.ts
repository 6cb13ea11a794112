/** A peer that calls itself a saguin, but lacks one of the extensions. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { BRIDGE_GREETING } from "../../src/broker/peers/features.ts";
import { BATCH_TOPIC, BatchMode, TopicCode } from "../../src/mqtt/peers/batch_format.ts";
import { subscribed } from "../support/clients.ts";
import { WireClient } from "../support/wire.ts";
import { LIST } from "./gateways.ts";
import { ScriptedPeer } from "./peers.ts";
import { BridgeSite, Ear, publish, rule, to } from "./sites.ts";

const PARTIAL = [BRIDGE_GREETING, [
  "bridge-features",
  "batch,values,received,progress,chains,wills",
]];

Deno.test("D18.90 a bridge that lacks an extension is served as any other client", async () => {
  await using centre = await BridgeSite.start();
  using bridge = await WireClient.open(centre.port);
  await bridge.connect({ clientId: "north", properties: { userProperties: PARTIAL } });
  assert.equal((await bridge.expect("connack")).properties.userProperties, undefined);
  await subscribed(bridge, "plain/#", 1);
  await publish(centre, "plain/a=1");
  assert.equal((await bridge.expectPublish()).topic, "plain/a");
  assert.deepEqual(JSON.parse(await centre.get(`/v1/operations/${LIST}`)).rows, []);
});

Deno.test("D18.90 a peer that lacks an extension gets plain MQTT, and its batches are read", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { properties: { userProperties: Object.fromEntries(PARTIAL) } };
  await using gateway = await BridgeSite.start({
    bridges: { up: to(peer, [rule("out", "log/#"), rule("in", "a/#"), rule("in", "b/#")]) },
  });
  const [{ subscriptions }] = await peer.got("subscribe", 1);
  assert.deepEqual(subscriptions.map(({ topic }) => topic), ["a/#", "b/#"]);
  await publish(gateway, "log/a=1");
  assert.deepEqual(await peer.upTo(["log/a=1"]), ["log/a=1"]);

  using ear = await Ear.at(gateway, "a/#");
  const bytes = (text: string) => [text.length, ...new TextEncoder().encode(text)];
  const record = [0, 0, TopicCode.Once, 0, ...bytes("a/x"), ...bytes("1")];
  const payload = Buffer.from([BatchMode.Plain, 0, ...record]);
  peer.send({ cmd: "publish", qos: 0, topic: BATCH_TOPIC, payload });
  await ear.upTo(["a/x=1"]);
});
