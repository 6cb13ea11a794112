/** The labels for another saguin count towards the Maximum Packet Size of a group's member. */
import assert from "node:assert/strict";
import { headersOf } from "../../src/broker/peers/relays.ts";
import { retainedText } from "../../src/storage/notes/rows.ts";
import { pinged, published, subscribed } from "../support/clients.ts";
import { WireClient } from "../support/wire.ts";
import { BridgeSite } from "./sites.ts";
import { GREETING } from "./greeting.ts";

Deno.test("a group keeps a record that only its labels make too large for a bridge", async () => {
  await using site = await BridgeSite.start();
  const [filter, topic, payload] = ["$share/g/log/#", "log/a", "x".repeat(300)];
  using small = await WireClient.connected(site.port, {
    clientId: "small",
    properties: { userProperties: GREETING, sessionExpiry: 3_600, maximumPacketSize: 600 },
  });
  await subscribed(small, filter, 1);

  using far = await WireClient.connected(site.port, {
    clientId: "far",
    properties: { userProperties: GREETING },
  });
  const trail = Array.from({ length: 30 }, (_, i) => `broker${1000 + i}`).join();
  const userProperties = headersOf(
    { id: crypto.randomUUID(), qos: 1, trail, turn: undefined, receivedMs: undefined },
    retainedText(topic, payload),
  ) as [string, string][];
  await published(far, topic, payload, { properties: { userProperties } });
  await pinged(small);

  await site.broker.stop();
  await site.broker.startAgain();
  using large = await WireClient.connected(site.port, { clientId: "large" });
  await subscribed(large, filter, 1);
  assert.equal((await large.expectPublish()).topic, topic);
});
