import assert from "node:assert/strict";
import { Receiver } from "../../bridge/receiver.ts";
import { subscribed, taken } from "../../support/clients.ts";
import { InProcessServer, SECOND } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { checkRemoval, REMOVALS } from "./removed_records.ts";

for (const provider of ["sqlite", "memory"] as const) {
  for (const removal of REMOVALS) {
    Deno.test(`D16.30 no reader gets what was removed by ${removal}, on ${provider}`, (test) =>
      checkRemoval(test, removal, { provider }));
  }
}

Deno.test("D16.30 a page that was read ahead ends at the floor, and a live reader of a tiny channel loses nothing", async () => {
  await using server = await InProcessServer.start({
    channels: "log: {type: append, retention_bytes: 4KiB}",
  });
  await server.publish(["log/a", "1"], ["log/a", "2"]);
  using reader = await WireClient.connected(server.port, {
    keepAlive: 0,
    properties: { receiveMaximum: 1 },
  });
  await subscribed(reader, "log/a");
  const { packetId } = await reader.expectPublish("log/a", "1");
  using live = await WireClient.connected(server.port, { clientId: "live", keepAlive: 0 });
  await subscribed(live, "log/large");
  for (const payload of ["x".repeat(5_000), "y".repeat(5_000)]) {
    await server.publish(["log/large", payload]);
    await taken(live, "log/large", payload);
    await until("retention", async () => {
      await server.time.pass(SECOND);
      const store = server.broker.providers.get("store")!.append("log");
      return store.floor() === store.next();
    });
  }
  await server.publish(["log/a", "3"]);
  await reader.puback(packetId!);
  await taken(reader, "log/a", "3");
  assert.equal((await server.answer("position-lost")).readers.length, 1);
});

Deno.test("D16.30 a webhook leaves out the existing values that were deleted while its receiver was down", async () => {
  using receiver = new Receiver();
  receiver.answer = ({ records }) => records.some(({ payload }) => payload === "gone") ? 503 : 204;
  await using server = await InProcessServer.start({ channels: "state: {type: latest}" });
  await server.publish(
    ["state/a", "gone"],
    ["kept/a", "gone", { retain: true }],
    ["state/b", "stays"],
  );
  const hook = receiver.webhook(["state/#", "kept/#"], { send_existing_values: true });
  await server.reload({ more: `bridges: ${JSON.stringify({ hook })}` });
  await until("a failed request", () => receiver.posts.some(({ body }) => body.includes("gone")));
  await server.answer("data?topic=%2B/a", "DELETE");
  await until("the backlog", async () => {
    await server.time.pass(50);
    return (await server.answer("bridges")).bridges[0].lag_records === 0;
  });
  assert.deepEqual(new Set(await receiver.upTo("state/b=stays")), new Set(["state/b=stays"]));
});
