/** `max_session_expiry` applies to the sessions that were stored under a higher one. */
import assert from "node:assert/strict";
import { sessionReader } from "../../../src/storage/contract.ts";
import { durable, durableOn, left, published, taken } from "../../support/clients.ts";
import { type House, overBoth } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

const config = { channels: "log: {type: append}", snapshots: true };

const hasPosition = async (house: House) =>
  await house.providers.get("store")!.append("log").position(sessionReader("old")) !== undefined;

async function leaveSession(house: House): Promise<void> {
  const client = await durableOn(house, "old", "log/#", { expiry: 86_400 });
  await published(client, "log/a", "x");
  await taken(client, "log/a");
  await left(client);
  await house.away("old");
  house.change({ limits: "max_session_expiry: 10s" });
}

overBoth("a stored session ends when a lowered limit has passed", config, async (house) => {
  await leaveSession(house);
  await house.restart(4_000);
  await house.time.pass(5_000);
  assert.ok(house.broker.sessions.get("old") !== undefined && await hasPosition(house));
  await house.time.pass(1_000);
  await until("the position to go", async () => !await hasPosition(house));
  const { client, present } = await durable(house, "old");
  client.close();
  assert.equal(present, false);
});

overBoth("a start ends the sessions that a lowered limit has passed", config, async (house) => {
  await leaveSession(house);
  await house.restart(11_000);
  assert.deepEqual(
    [house.broker.sessions.get("old"), await hasPosition(house)],
    [undefined, false],
  );
});

overBoth(
  "a lowered limit also applies to a position without a session",
  config,
  async (house) => {
    await leaveSession(house);
    await house.providers.get("store")!.sessions().end("old", "departed");
    await house.restart(11_000);
    assert.equal(await hasPosition(house), false);
  },
);
