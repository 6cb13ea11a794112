/** Acknowledgements that overtake each other are kept over a restart. */
import assert from "node:assert/strict";
import {
  durable,
  nothingMore,
  published,
  publishedTwice,
  subscribed,
  taken,
  takenAll,
} from "../../support/clients.ts";
import { overBoth, text } from "../../support/house.ts";

for (const topic of ["plain/x", "log/x"]) {
  overBoth(
    `D8.19 what was acknowledged behind an open QoS 2 delivery of ${topic} does not come again`,
    { snapshots: true, channels: "log:\n  type: append\n  filter: log/#" },
    async (house, provider) => {
      // Somebody else is owed the same, so that the broadcast log keeps it.
      using other = (await durable(house, "other")).client;
      await subscribed(other, topic, 2);
      using reader = (await durable(house, "reader")).client;
      await subscribed(reader, topic, 2);
      using writer = await house.client({ clientId: "writer" });
      for (const open of ["first", "second"]) {
        await publishedTwice(writer, topic, open);
        await reader.expectPublish(topic, open);
        await published(writer, topic, "done");
        await taken(reader, topic, "done");
      }
      await reader.disconnect();
      await published(writer, topic, "new");
      await using killed = provider === "sqlite" ? await house.killed() : undefined;
      await house.restart();
      await house.restart();
      for (const each of killed === undefined ? [house] : [house, killed]) {
        using again = (await durable(each, "reader")).client;
        assert.deepEqual((await takenAll(again, 3)).map(text), ["first", "second", "new"]);
        await nothingMore(again);
      }
    },
  );
}

overBoth(
  "an open QoS 2 delivery of a record keeps its packet identifier over a restart",
  { snapshots: true, channels: "log:\n  type: append\n  filter: log/#" },
  async (house) => {
    using reader = (await durable(house, "reader")).client;
    await subscribed(reader, "log/x", 2);
    using writer = await house.client();
    await publishedTwice(writer, "log/x", "done");
    await taken(reader, "log/x", "done");
    await publishedTwice(writer, "log/x", "open");
    const { packetId } = await reader.expectPublish("log/x", "open");
    await reader.disconnect();
    await publishedTwice(writer, "log/x", "new");
    await house.restart();
    using again = (await durable(house, "reader")).client;
    // A client takes whatever comes under an identifier that it still holds for a repeat.
    const fresh = (await takenAll(again, 2)).filter((packet) => packet.packetId !== packetId);
    assert.deepEqual(fresh.map(text), ["new"]);
  },
);
