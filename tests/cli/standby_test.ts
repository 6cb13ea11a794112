import assert from "node:assert/strict";
import { BrokerProcess, configurationText, type Place } from "../support/broker_process.ts";
import { published, subscribed, taken } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { servedName, servers, tls, write } from "../support/tls_listeners.ts";
import { patient, until } from "../support/wait.ts";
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

Deno.test("a standby renews the watched certificate of every kind of listener while it waits", async () => {
  await using owner = await BrokerProcess.start((place) => configurationText(place));
  const ports = Array.from({ length: 5 }, () => freePort());
  const watched = tls(owner.place, "ecdsa").replace(/}$/, ", watch: true}");
  const [tcp, ws, amqp, http, page] = ports.map((port) =>
    `{address: 127.0.0.1:${port}, ${watched}}`
  );
  const text = configurationText(owner.place, {
    listen: `tcp: ${tcp}\nws: ${ws}`,
    broker: `standby: true\namqp: {listen: {tcp: ${amqp}}}\nhttp: {listen: {tcp: ${http}}}\n` +
      `operations: {listen: {tcp: ${page}}}`,
  });
  const atOnce = () => Promise.resolve(true);
  await using standby = await BrokerProcess.start(() => text, undefined, undefined, atOnce);
  await standby.line(/the broker stands by/);
  const { cert, key } = servers.issue({ commonName: "renewed", dns: ["localhost"] });
  write(owner.place, "ecdsa.crt", cert);
  write(owner.place, "ecdsa.key", key);
  const renewals = () => standby.lines.filter((line) => line.includes("a changed certificate"));
  await until("the renewals", () => renewals().length === ports.length, patient(60_000));
  await owner.stop();
  await standby.line(/the broker is running/);
  for (const port of ports) assert.equal(await servedName(port), "renewed");
  assert.equal((await standby.stop()).code, 0);
});
