/** `publish_commit_interval`, from the configuration to the wire. */
import assert from "node:assert/strict";
import { published } from "../support/clients.ts";
import { House } from "../support/house.ts";

const INTERVAL_MS = 300;

Deno.test("every transaction waits for publish_commit_interval, not the first alone", async () => {
  await using house = await House.open({
    providerKeys: `publish_commit_interval: ${INTERVAL_MS}ms\npublish_commit_max_records: 100`,
    channels: "log: {type: append, filter: log/#}",
  });
  using client = await house.client();
  for (const payload of ["1", "2", "3"]) {
    const from = performance.now();
    await published(client, "log/a", payload);
    const took = performance.now() - from;
    assert.ok(took > INTERVAL_MS * 0.9, `publish ${payload} was committed after ${took} ms`);
  }
});
