/** Both orders are legal, but clients may have come to rely on the one that they see. */
import assert from "node:assert/strict";
import { subscribed } from "../../support/clients.ts";
import { type House, overBoth } from "../../support/house.ts";

const channels = "log: {type: append, filter: log/#}";
const ingest = "routes:\n  - {filter: +/copied, table: readings, columns: {value: REAL}}";

async function orderOn(house: House, topic: string): Promise<string[]> {
  using client = await house.client();
  await subscribed(client, topic);
  await client.publish({ topic, payload: '{"value":1}', qos: 1, packetId: 1 });
  return [(await client.next()).type, (await client.next()).type];
}

overBoth("a publisher gets its PUBACK before its own message", { channels }, async (house) => {
  assert.deepEqual(await orderOn(house, "log/a"), ["puback", "publish"]);
  assert.deepEqual(await orderOn(house, "plain/a"), ["puback", "publish"]);
});

overBoth(
  "a record that a table copies comes before its PUBACK",
  { channels, ingest },
  async (house) => {
    assert.deepEqual(await orderOn(house, "log/copied"), ["publish", "puback"]);
    assert.deepEqual(await orderOn(house, "log/other"), ["puback", "publish"]);
    assert.deepEqual(await orderOn(house, "plain/copied"), ["publish", "puback"]);
  },
  ["sqlite"],
);
