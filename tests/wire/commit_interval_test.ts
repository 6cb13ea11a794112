/** `publish_commit_interval`, from the configuration to the wire. */
import assert from "node:assert/strict";
import { published } from "../support/clients.ts";
import { House } from "../support/house.ts";
import { within } from "../support/wait.ts";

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

Deno.test("retained messages that are sent one upon the answer to the other do not wait an interval each", async () => {
  await using house = await House.open({
    providerKeys: "publish_commit_interval: 1s\npublish_commit_max_records: 100",
  });
  using client = await house.client();
  const announce = async () => {
    for (let i = 0; i < 100; i++) await published(client, `entity/${i}`, "{}", { retain: true });
  };
  await within("a hundred answers", announce());
});
