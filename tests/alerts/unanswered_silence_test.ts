import assert from "node:assert/strict";
import { DiskFull } from "../../src/storage/contract.ts";
import { published } from "../support/clients.ts";
import { InProcessServer, SECOND } from "../support/server.ts";
import { WireClient } from "../support/wire.ts";

Deno.test("unanswered publishes excuse only the silence of a client that they may have stalled", async () => {
  await using server = await InProcessServer.start({
    ingest: "routes: [{filter: meter/#, table: meter}]",
    alerts: "rules: {silent: {table: meter, silent_for: 1m}}",
  });
  const connect = (clientId: string) =>
    WireClient.connected(server.port, { clientId, cleanStart: false, keepAlive: 0 });
  using stalled = await connect("stalled");
  using hub = await connect("hub");
  await server.publish(["meter/dead", {}]);
  await published(hub, "meter/behind_hub", "{}");

  const [provider] = server.broker.providers.values();
  const submit = provider.submit.bind(provider);
  const full = () => (provider.refusedWrites++, new DiskFull("the disk is full"));
  provider.probe = () => Promise.reject(full());
  provider.submit = (entry) =>
    entry.rows.some(({ kind }) => kind === "ingest")
      ? queueMicrotask(() => entry.settled(full()))
      : submit(entry);
  let packetId = 0;
  const report = async (client: WireClient, topic: string) => {
    await client.publish({ topic, payload: "{}", qos: 1, packetId: ++packetId });
    await client.pingreq();
    await client.expect("pingresp");
  };
  const firingLater = async () => {
    for (let n = 0; n < 4; n++) {
      await report(hub, "meter/alive");
      await server.time.pass(25 * SECOND);
    }
    const { alerts = [] } = await server.answer("overview/status");
    return alerts.filter(({ rule }) => rule === "silent").map(({ topic }) => topic).sort();
  };
  await report(stalled, "meter/stalled");
  assert.deepEqual(await firingLater(), ["meter/behind_hub", "meter/dead"]);
  stalled.close();
  assert.deepEqual(await firingLater(), ["meter/behind_hub", "meter/dead", "meter/stalled"]);
});
