/** Hundreds of tests rely on `nothingMore`, so it has tests of its own. */
import assert from "node:assert/strict";
import { durable, left, nothingMore, published, subscribed } from "../support/clients.ts";
import { overBoth } from "../support/house.ts";

const ROUNDS = 20;
const channels = "log: {type: append}\nstate: {type: latest}";

for (const topic of ["log/a", "state/a", "retained/a"]) {
  overBoth(`nothingMore fails while ${topic} is read from storage`, { channels }, async (house) => {
    using writer = await house.client();
    await published(writer, topic, "stored", { retain: true });
    for (let round = 0; round < ROUNDS; round++) {
      using client = round % 2 === 0
        ? await house.client()
        : (await durable(house, `reader-${round}`)).client;
      await subscribed(client, topic.replace("/a", "/+"));
      await assert.rejects(nothingMore(client), /got .*publish/);
      await left(client);
    }
  });
}
