/** The broker's own alerts name what is wrong, and blame nothing else. */
import assert from "node:assert/strict";
import { FailingGateway } from "../bridge/failing_gateway.ts";
import { published, subscribed } from "../support/clients.ts";
import { InProcessServer, SECOND } from "../support/server.ts";
import { WireClient } from "../support/wire.ts";

const firing = async (server: InProcessServer, topic: string) =>
  (await server.answer("alerts")).alerts.find((each) => each.topic === topic)?.value;

Deno.test("the alert disk adds that publishes are refused, and a refused alert is no client's", async () => {
  await using server = await InProcessServer.start({
    providerKeys: "max_bytes: 4MiB",
    limits: "max_message_size: 256KiB",
    channels: "log: {type: append, retention_period: none}\n" +
      "told: {type: append, filter: $SYS/alerts/#}",
    alerts: "broker: true",
  });
  using device = await WireClient.connected(server.port, { clientId: "device" });
  const stores = async (bytes: number) => {
    await device.publish({ topic: "log/a", payload: "x".repeat(bytes), qos: 1, packetId: 1 });
    return (await device.expect("puback")).reasonCode !== 0x97;
  };
  while ((await server.problems("storage")).length === 0) assert.ok(await stores(50_000));
  await server.time.pass(70 * SECOND);
  assert.match(await firing(server, "disk/store"), /^Storage store is 8\d% full$/);

  for (const bytes of [50_000, 2_000, 100, 1]) while (await stores(bytes));
  using phone = await WireClient.connected(server.port, { clientId: "phone" });
  await subscribed(phone, "$SYS/alerts/broker/disk/store");
  await server.time.pass(10 * SECOND);
  const refusing = /is 9\d% full, so publishes are refused/;
  assert.match(await firing(server, "disk/store"), refusing);
  while (!refusing.test(new TextDecoder().decode((await phone.expectPublish()).payload)));
  await server.time.pass(70 * SECOND);
  assert.match(`${await server.problems("storage")}`, refusing);

  assert.match(JSON.stringify(server.log), /alerts wait for their storage/);
  const { refusedPublishers, publishRefused } = server.broker.context.counters;
  assert.deepEqual([...refusedPublishers.values()].map(({ clientId }) => clientId), ["device"]);
  assert.equal(publishRefused.get("quota exceeded"), 4);
});

Deno.test("a bridge that is back from an outage blames the peer's permissions only if it stays stuck", async () => {
  await using gateway = await FailingGateway.start({ alerts: "broker: true" });
  const { server, peer } = gateway;
  const device = await gateway.client();
  const reconnectUnanswered = async (awayMs: number) => {
    await gateway.cutLink();
    await published(device, "up/a", "1");
    await server.time.pass(awayMs);
    const count = peer.all("publish").length;
    peer.onPublish = () => undefined;
    await gateway.restoreLink();
    await gateway.eventually("the publish", () => peer.all("publish").length > count);
    await server.time.pass(6 * SECOND);
    return count;
  };
  gateway.answer(await reconnectUnanswered(75 * SECOND));
  await gateway.eventually("the end", async () => !await firing(server, "bridge/up"), SECOND);
  assert.match(JSON.stringify(server.log), /no longer reports: Bridge up has yet to resume/);

  await reconnectUnanswered(20 * SECOND);
  await server.time.pass(10 * SECOND);
  assert.match(`${await server.problems("bridge")}`, /Check the peer's permissions/);
});
