import assert from "node:assert/strict";
import { published, readerOn, taken } from "../../support/clients.ts";
import { House } from "../../support/house.ts";

Deno.test("a subscriber at QoS 0 answers nothing, so what it takes shows that it still reads a burst", async () => {
  await using house = await House.open({ provider: "memory" });
  using client = await readerOn(house, "reader", "t", 0);
  const { outbox } = house.broker.sessions.get("reader")!;
  const before = outbox.progress;
  await published(client, "t", "x", { qos: 0 });
  await taken(client, "t", "x");
  assert.ok(outbox.progress > before);
});
