import assert from "node:assert/strict";
import { BrokerProcess, configurationText, type Place } from "../support/broker_process.ts";
import { published, subscribed, taken } from "../support/clients.ts";
import { WireClient } from "../support/wire.ts";

Deno.test("Q5 a standby waits for a SQLite file, and takes over its records and its port", async () => {
  const text = (place: Place) =>
    configurationText(place, { broker: "standby: true", channels: "events: {type: append}" });
  await using owner = await BrokerProcess.start(text);
  await using standby = await BrokerProcess.start(
    () => text(owner.place),
    undefined,
    undefined,
    () => Promise.resolve(true),
  );
  await standby.line(/the broker stands by/);
  using writer = await WireClient.connected(owner.port);
  await published(writer, "events/a", "kept");
  assert.doesNotMatch(standby.lines.join(), /takes over/);
  assert.equal((await owner.stop()).code, 0);
  await standby.line(/the broker is running/);
  using reader = await WireClient.connected(owner.port, {
    clientId: "reader",
    properties: { sessionExpiry: 60 },
  });
  await subscribed(reader, "events/#");
  await taken(reader, "events/a", "kept");
});
