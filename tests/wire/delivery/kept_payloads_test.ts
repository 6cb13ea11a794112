/** The read buffer is reused after a publish that nothing keeps. It must not be after any other. */
import assert from "node:assert/strict";
import { Decoder } from "../../../src/mqtt/codec/decoder.ts";
import { pinged, published, subscribed } from "../../support/clients.ts";
import { type House, rules } from "../../support/house.ts";
import { encodeConnect, encodePublish, join } from "../../support/mqtt_bytes.ts";
import type { WireClient } from "../../support/wire.ts";
import { CHANNELS, type Sender, SENDERS } from "./senders.ts";

/** Each of these is read alone, into the bytes that the reads before it have left free. */
async function overwrite(writer: WireClient): Promise<void> {
  for (const size of [20, 60, 90]) {
    await writer.publish({ topic: "nobody", payload: "!".repeat(size) });
    await pinged(writer);
  }
}

async function receives(reader: WireClient, payloads: readonly string[]): Promise<void> {
  for (const expected of payloads) {
    const { payload, qos, packetId } = await reader.expectPublish();
    assert.ok(new TextDecoder().decode(payload) === expected, `${expected.slice(0, 20)} changed`);
    if (qos > 0) await reader.puback(packetId);
  }
}

let names = 0;

async function waitsBehindAFullWindow(house: House, sender: Sender): Promise<void> {
  const name = `kept${++names}`;
  const filter = `${sender.shared ? `$share/${name}/` : ""}${sender.root}/${name}/#`;
  const properties = { receiveMaximum: 1, sessionExpiry: sender.durable ? 3_600 : undefined };
  using reader = await house.client({ clientId: name, properties });
  using writer = await house.client({ clientId: `${name}-writer` });
  if (!sender.retained) await subscribed(reader, filter);
  const payloads = ["first", "second", "third"];
  for (const payload of payloads) {
    const topic = `${sender.root}/${name}/${payloads.indexOf(payload)}`;
    // A publish that frees its own bytes shares the read with the one that is kept.
    const free = encodePublish({ topic: "nobody", payload: "!" });
    const kept = encodePublish({ topic, payload, qos: 1, retain: sender.retained });
    await writer.send(join(free, kept, free));
    await writer.expectPuback(1);
    await overwrite(writer);
  }
  if (sender.retained) await subscribed(reader, filter);
  await receives(reader, payloads);
}

rules(
  "a kept payload is not overwritten by the next read",
  { channels: CHANNELS },
  {
    ...Object.fromEntries(
      Object.entries(SENDERS).map(([name, sender]) => [
        `when it waits in ${name}`,
        (house: House) => waitsBehindAFullWindow(house, sender),
      ]),
    ),

    async "when one session gets it at once at QoS 0, and the next queues it"(house) {
      using quick = await house.client({ clientId: "quick" });
      using slow = await house.client({ clientId: "slow", properties: { receiveMaximum: 1 } });
      using writer = await house.client({ clientId: "two-writer" });
      await subscribed(quick, "two", 0);
      await subscribed(slow, "two");
      const payloads = ["in flight", "queued", "behind it", "last"];
      for (const [i, payload] of payloads.entries()) {
        await published(writer, "two", payload, { qos: i < 2 ? 1 : 0 });
        await pinged(writer);
        await overwrite(writer);
      }
      await receives(quick, payloads);
      await receives(slow, payloads);
    },

    async "when it is too large to be copied to the output, and the socket is full"(house) {
      using reader = await house.client({ clientId: "large" });
      using writer = await house.client({ clientId: "large-writer" });
      await subscribed(reader, "large", 0);
      const link = house.broker.sessions.get("large")!.link!;
      const payloads: string[] = [];
      while (link.buffered < 120_000) {
        payloads.push(`${payloads.length} `.repeat(20_000).slice(0, 40_000));
        await writer.publish({ topic: "large", payload: payloads.at(-1) });
        await pinged(writer);
      }
      await receives(reader, payloads);
    },
  },
);

Deno.test("a read is held until each of its payloads is released during its own packet", () => {
  const decoder = new Decoder({ maximumPacketSize: 1_000, maximumConnectSize: 1_000 });
  decoder.decode(encodeConnect(), () => true);
  const publish = encodePublish({ topic: "t", payload: "p" });
  const holdsAfter = (...releases: number[][]) => {
    const payloads: Uint8Array[] = [];
    decoder.decode(join(publish, publish), (packet) => {
      for (const i of releases[payloads.push(packet.payload) - 1]) decoder.release(payloads[i]);
      return true;
    });
    return decoder.holdsInput;
  };
  assert.equal(holdsAfter([0], [1]), false);
  assert.equal(holdsAfter([], [1]), true);
  assert.equal(holdsAfter([0], []), true);
  assert.equal(holdsAfter([], [1, 1]), true);
  assert.equal(holdsAfter([], [0, 1]), true);
});
