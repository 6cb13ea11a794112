/** With which stored data a webhook begins, and where it goes on after a restart. */
import assert from "node:assert/strict";
import { InProcessServer } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { Receiver } from "./receiver.ts";

const hook = (receiver: Receiver, more: object = {}) => ({
  more: `bridges: ${
    JSON.stringify({ hook: receiver.webhook(["log/#", "state/#", "kept/#"], more) })
  }`,
});

const idle = (server: InProcessServer) =>
  until("the webhook to have its answers", async () => {
    const [{ lag_records, in_flight }] = (await server.answer("bridges")).bridges;
    return lag_records + in_flight === 0;
  });

async function withStoredData(): Promise<InProcessServer> {
  const server = await InProcessServer.start({
    channels: "log: {type: append}\nstate: {type: latest}",
  });
  await server.publish(["log/a", "1"], ["state/a", "2"], ["kept/a", "3", { retain: true }]);
  return server;
}

Deno.test("a new webhook gets a log from its start, values only when they change, and nothing twice", async () => {
  using receiver = new Receiver();
  await using server = await withStoredData();
  await server.reload(hook(receiver));
  await server.publish(["state/b", "4"], ["kept/b", "5", { retain: true }]);
  await receiver.upTo("log/a=1", "state/b=4", "kept/b=5");
  await idle(server);

  await server.restart();
  await server.publish(["log/a", "6"], ["state/b", "7"], ["kept/b", "8"]);
  const all = await receiver.upTo("log/a=6", "state/b=7", "kept/b=8");
  assert.deepEqual(all.map((line) => line.at(-1)).sort().join(""), "145678");
});

Deno.test("with send_existing_values, each URL gets the stored values once, and a new one only the unsent records", async () => {
  using first = new Receiver();
  using second = new Receiver();
  await using server = await withStoredData();
  const existing = { send_existing_values: true };
  await server.reload(hook(first, existing));
  await first.upTo("log/a=1", "state/a=2", "kept/a=3");
  await idle(server);
  await server.restart();
  await server.publish(["state/b", "4"]);
  await first.upTo("state/b=4");
  await idle(server);

  await server.reload(hook(second, existing));
  await server.publish(["log/a", "5"]);
  const wanted = ["kept/a=3", "log/a=5", "state/a=2", "state/b=4"];
  assert.deepEqual((await second.upTo(...wanted)).sort(), wanted);
  assert.equal(first.accepted.length, 4);
});
