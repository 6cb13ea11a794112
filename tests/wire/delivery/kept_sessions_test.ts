/** What a kept session leaves in storage, and what must not cost a client its session. */
import assert from "node:assert/strict";
import {
  connecting,
  durable,
  durableOn,
  left,
  nothingMore,
  published,
  readerOn,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { overBoth } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

const SQLITE = ["sqlite"] as const;

overBoth("a lone PUBACK is stored while its client stays", {}, async (house) => {
  using reader = (await durable(house, "reader")).client;
  using writer = await house.client();
  await subscribed(reader, "t");
  await published(writer, "t", "once");
  const { packetId } = await reader.expectPublish("t");
  await house.time.pass(5_000);
  await house.settled();
  await reader.puback(packetId);
  await nothingMore(reader);
  await house.time.pass(5_000);
  await house.settled();
  assert.deepEqual(house.rows("SELECT * FROM session_inflight"), []);
}, SQLITE);

overBoth("a session that ends frees the broadcasts that it had in flight", {}, async (house) => {
  using reader = (await durable(house, "reader", { expiry: 10 })).client;
  using writer = await house.client();
  await subscribed(reader, "t");
  await published(writer, "t", "unanswered");
  await reader.expectPublish("t");
  await left(reader);
  await house.away("reader");
  assert.equal(house.logLength(), 1);
  await house.time.pass(20_000);
  await until("the log to be empty", () => house.logLength() === 0);
});

overBoth(
  "a subscription to the answers of a seek outlasts a restart",
  { snapshots: true, channels: "log: {type: append}" },
  async (house) => {
    const client = await durableOn(house, "reader", "$saguin/consumer/log/seek/reply");
    await left(client);
    await house.restart();
    const again = await durable(house, "reader");
    again.client.close();
    assert.ok(again.present);
  },
);

overBoth(
  "D8.70 an abandoned queue makes room for new sessions",
  { providerKeys: "max_bytes: 600KiB", limits: "max_message_size: 16KiB" },
  async (house) => {
    const away = await durableOn(house, "away", "t");
    await left(away);
    using writer = await house.client();
    for (let i = 0; i < 80; i++) await published(writer, "t", "x".repeat(10_000));
    const will = { topic: "gone", payload: "x".repeat(10_000), qos: 1 };
    for (let i = 0; i < 12; i++) {
      const options = { will: { ...will, properties: { willDelay: 3_600 } } };
      (await durable(house, `new${i}`, options)).client.close();
    }
    await house.settled();
    assert.equal(house.rows("SELECT count(*) AS n FROM sessions")[0].n, 13);
  },
  SQLITE,
);

overBoth(
  "D8.15 a value whose copy for a shared subscription finds no room is refused",
  { channels: "values: {type: latest}" },
  async (house) => {
    const member = await durableOn(house, "member", "$share/g/values/#");
    await left(member);
    using reader = await readerOn(house, "reader", "values/#");
    using writer = await house.client();
    house.faults.refuse("submit", "full", 1);
    await writer.publish({ topic: "values/t", payload: "refused", qos: 1, packetId: 1 });
    await writer.expectPuback(1, 0x97);
    await published(writer, "values/t", "kept");
    await taken(reader, "values/t", "kept");
  },
);

overBoth(
  "retention in a channel that a session has unsubscribed from does not end the session",
  { channels: "log: {type: append, retention_period: 1m}" },
  async (house) => {
    const { client } = await durable(house, "reader");
    using writer = await house.client({ keepAlive: 0 });
    await subscribed(client, "log/#");
    await published(writer, "log/t", "read");
    await taken(client);
    await client.unsubscribe({ filters: ["log/#"] });
    await client.expect("unsuback");
    await left(client);
    await published(writer, "log/t", "not owed");
    await until("retention to delete both", async () => {
      await house.time.pass(60_000);
      return house.providers.get("store")!.append("log").floor() === 3;
    });
    const again = await durable(house, "reader");
    again.client.close();
    assert.ok(again.present);
  },
);

overBoth("a session that a Clean Start is replacing writes no more rows", {}, async (house) => {
  using old = (await durable(house, "reader")).client;
  await subscribed(old, "t");
  const session = house.broker.sessions.get("reader")!;
  const begin = house.faults.hold("sessions.begin");
  using fresh = await connecting(house, { clientId: "reader", properties: { sessionExpiry: 60 } });
  await until("the new session's write", () => begin.waiting > 0);
  const changes = house.faults.calls.get("sessions.change");
  // Such a write would follow the new session's, and give it the old one's position and rows.
  session.rows!.touch();
  await session.rows!.flush();
  assert.equal(house.faults.calls.get("sessions.change"), changes);
  begin.open();
  await fresh.expectConnack();
  await nothingMore(fresh);
});
