/** Messages of every odd but legal kind, and the proof that they cross unchanged. */
import assert from "node:assert/strict";
import type { PublishOptions } from "../support/mqtt_bytes.ts";
import { Ear, lineOf, publish } from "./sites.ts";

const TAILS = ["", "/", "//x/", "/ ", "/$x", "/$1", "/\u{1f321}é", "/__proto__", "/x".repeat(90)];

const PROPERTIES: PublishOptions["properties"] = {
  userProperties: [["b", "1"], ["2", ""], ["b", "0"], ["", "é"]],
  contentType: "text/plain",
  responseTopic: "answers/here",
  correlationData: Uint8Array.of(0, 255),
};

/**
 * Publishes below `root` at one broker and hears each message once at the other.
 * @param whole false for a link of MQTT 3.1.1, which carries topic and payload only
 */
export async function crosses(
  from: { port: number },
  into: { port: number },
  root: string,
  whole = true,
): Promise<void> {
  const messages: (PublishOptions & { payload: string })[] = [
    ...TAILS.map((tail) => ({ topic: root + tail, payload: "odd", qos: 1 })),
    ...[0, 1, 2].flatMap((qos) => [
      { topic: `${root}/${qos}/labelled`, payload: "x", qos, properties: PROPERTIES },
      { topic: `${root}/${qos}/retained`, payload: "x", qos, retain: true },
      { topic: `${root}/${qos}/empty`, payload: "", qos },
    ]),
    { topic: `${root}/large`, payload: "0123456".repeat(30_000), qos: 1 },
  ];
  using near = await Ear.at(from, `${root}/#`);
  using far = await Ear.at(into, `${root}/#`);
  // What a latest channel finds while it still reads its state comes with RETAIN. A deletion follows the state.
  const begin = `${root}/begin=`;
  await publish(from, begin);
  for (const ear of [near, far]) await ear.upTo([begin]);
  const lines = [begin, ...messages.map(lineOf)];
  await publish(from, ...messages);
  assert.equal((await far.upTo(lines)).length, lines.length);
  for (const { topic, qos, retain = false, properties } of whole ? messages : []) {
    const got = far.heard.find((each) => each.topic === topic)!;
    // What is stored crosses at QoS 1 at least.
    assert.deepEqual([got.qos || 1, got.retain], [qos || 1, retain], topic);
    const userProperties = got.properties.userProperties?.filter(([name]) =>
      !/^saguin-/.test(name)
    );
    if (properties) assert.deepEqual({ ...got.properties, userProperties }, properties);
  }
  // An echo would come before this.
  await publish(into, `${root}/end=x`);
  assert.equal((await near.upTo([...lines, `${root}/end=x`])).length, lines.length + 1);
}
