/** `publish_commit_interval`, from the configuration to the wire. */
import assert from "node:assert/strict";
import { nothingMore, published, publishedTwice, subscribed } from "../support/clients.ts";
import { House } from "../support/house.ts";
import { encodeDisconnect, encodePublish, join } from "../support/mqtt_bytes.ts";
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

const ONE_SECOND = { providerKeys: "publish_commit_interval: 1s\npublish_commit_max_records: 100" };

Deno.test("retained messages at QoS 2, one upon the answer to the other, do not wait an interval each", async () => {
  await using house = await House.open(ONE_SECOND);
  using client = await house.client();
  const announce = async () => {
    for (let i = 0; i < 60; i++) {
      await publishedTwice(client, `entity/${i}`, "{}", { retain: true });
    }
  };
  await within("sixty answers", announce());
});

Deno.test("a SUBSCRIBE does not wait an interval for what its own client has published", async () => {
  await using house = await House.open(ONE_SECOND);
  using client = await house.client();
  const announce = async () => {
    for (let i = 0; i < 60; i++) {
      await published(client, `entity/${i}/state`, "on", { qos: 0, retain: true });
      await subscribed(client, `entity/${i}/set`);
    }
  };
  await within("sixty subscriptions", announce());
});

Deno.test("a DISCONNECT withdraws the Will though a publish before it still waits for its commit", async () => {
  await using house = await House.open(ONE_SECOND);
  using watcher = await house.client();
  await subscribed(watcher, "sensor/#", 0);
  const options = { clientId: "sensor", will: { topic: "sensor/status", payload: "failed" } };
  using sensor = await house.client(options);
  const commit = house.faults.hold("submit");
  const reading = encodePublish({ topic: "sensor/value", payload: "21", retain: true });
  await sensor.send(join(reading, encodeDisconnect()));
  await watcher.expectPublish("sensor/value");
  using again = await house.client(options);
  commit.open();
  await nothingMore(again);
  await house.settled();
  await nothingMore(watcher);
});
