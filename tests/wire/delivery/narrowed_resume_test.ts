/** With `wide_filters: narrow`, a record in flight that the ACL now denies does not stop its reader. */
import assert from "node:assert/strict";
import { acl } from "../../auth/support.ts";
import {
  durable,
  left,
  nothingMore,
  published,
  publishedTwice,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { type House, overBoth } from "../../support/house.ts";

const CHANNELS = { channels: "events: {type: append}" };
const DENIAL = "{topic: +/secret, deny: [read]}";

function loadAcl(house: House, wideFilters: string, ...denials: string[]): void {
  const rules = ["{channel: events, allow: [write, read]}", ...denials];
  const text = `roles: {r: [${rules}]}\nanonymous: [r]\nwide_filters: ${wideFilters}`;
  house.broker.access.replace(acl(text, house.configuration));
}

for (const narrowed of ["before", "after"]) {
  const name = `a denied record in flight is skipped if filters narrow ${narrowed} the resume`;
  overBoth(name, CHANNELS, async (house) => {
    loadAcl(house, "refuse");
    using writer = await house.client({ clientId: "w" });
    using first = (await durable(house, "r")).client;
    await subscribed(first, "events/#", 2);
    await published(writer, "events/secret", "1");
    await publishedTwice(writer, "events/secret", "2");
    await publishedTwice(writer, "events/open", "3");
    await first.expectPublish("events/secret", "1");
    const { packetId } = await first.expectPublish("events/secret", "2");
    await first.expectPublish("events/open", "3");
    await left(first);

    loadAcl(house, narrowed === "before" ? "narrow" : "refuse", DENIAL);
    using reader = (await durable(house, "r")).client;
    if (narrowed === "after") {
      await nothingMore(reader);
      loadAcl(house, "narrow", DENIAL);
    }
    // The PUBREL waits for storage, so it may come after the repeated PUBLISH.
    const packets = [await reader.next(), await reader.next()];
    const release = packets.find((packet) => packet.type === "pubrel");
    const repeat = packets.find((packet) => packet.type === "publish");
    assert.deepEqual([release?.packetId, repeat?.topic], [packetId, "events/open"]);
    await reader.pubcomp(packetId);
    await reader.pubrec(repeat!.packetId);
    await reader.expectPubrel(repeat!.packetId);
    await reader.pubcomp(repeat!.packetId);
    await published(writer, "events/open", "4");
    await taken(reader, "events/open", "4");

    // The records stay skipped when the permission returns.
    await left(reader);
    loadAcl(house, "narrow");
    using last = (await durable(house, "r")).client;
    await nothingMore(last);
  });
}
