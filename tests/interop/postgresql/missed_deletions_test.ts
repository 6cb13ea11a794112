import assert from "node:assert/strict";
import { left, nothingBeforeMarker, subscribed, takenAll } from "../../support/clients.ts";
import { text } from "../../support/house.ts";
import { DAY, InProcessServer } from "../../support/server.ts";
import { WireClient } from "../../support/wire.ts";
import { serverOfFile } from "./support/server.ts";

const database = await serverOfFile();
const DOOR = { clientId: "door", cleanStart: false, properties: { sessionExpiry: 30 * 86_400 } };

Deno.test("D13.19 restarts keep the deletions that a reader has missed, on PostgreSQL", async () => {
  await using server = await InProcessServer.start({
    url: database.url,
    providerKeys: `schema: ${database.schema()}`,
    channels: "badges: {type: latest}",
  });
  await server.publish(["badges/16", "admit"], ["badges/16", ""], ["badges/17", "admit"]);
  const door = await WireClient.connected(server.port, DOOR);
  await subscribed(door, "badges/#");
  await takenAll(door, 1);
  await left(door);
  await server.restart();
  await server.publish(["badges/17", ""]);
  await server.restart(3 * DAY);
  assert.equal(server.broker.routes.channel("badges")!.store.size(), 1);
  using back = await WireClient.connected(server.port, DOOR);
  const [got] = await takenAll(back, 1);
  assert.deepEqual([got.topic, text(got)], ["badges/17", ""]);
  using writer = await WireClient.connected(server.port);
  await nothingBeforeMarker(back, writer, "badges/18");
});
