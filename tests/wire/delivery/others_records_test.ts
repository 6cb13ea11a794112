/** Retention that deletes only records which a reader is not owed. */
import assert from "node:assert/strict";
import { durable, durableOn, left, nothingMore, subscribed, taken } from "../../support/clients.ts";
import { gets, member, written } from "../../support/groups.ts";
import { type House, overBoth } from "../../support/house.ts";
import { until } from "../../support/wait.ts";
import { connect } from "./passed_sessions.ts";

const OTHERS = Array.from({ length: 40 }, () => "x".repeat(200));
const GROUP = "$share/g/log/pump";

function log(house: House) {
  const channel = house.broker.routes.channel("log");
  assert.ok(channel?.kind === "append");
  return channel;
}

async function away(house: House, clientId: string, filter: string): Promise<void> {
  const client = await durableOn(house, clientId, filter);
  await left(client);
  await house.away(clientId);
}

/** Lets retention delete at least half of `OTHERS`. */
async function swept(house: House): Promise<void> {
  await house.time.leap(61_000);
  await until("the sweep", () => log(house).store.floor() > log(house).end - OTHERS.length / 2);
  await house.settled();
}

for (const limit of ["retention_bytes: 4KiB", "retention_period: 1m"]) {
  const config = { snapshots: true, channels: `log: {type: append, ${limit}}` };

  for (const when of ["running", "restarted", "starting"]) {
    overBoth(
      `D11.26 only a reader that was owed a record loses it (${limit}, ${when})`,
      config,
      async (house) => {
        await away(house, "pump", "log/pump");
        await away(house, "valve", "log/valve");
        await left(await member(house, "worker", GROUP));
        if (when === "restarted") await house.restart();
        await written(house, "log/fan", "first");
        await written(house, "log/valve", ...OTHERS);
        if (when === "starting") await house.restart(61_000);
        await swept(house);
        await written(house, "log/pump", "stop");
        await house.restart();
        const pump = await durable(house, "pump");
        using client = pump.client;
        assert.equal(pump.present, true);
        await gets(client, "stop");
        using worker = await member(house, "worker", GROUP);
        await gets(worker, "stop");
        assert.equal(log(house).positionsLost, 0);
        using valve = await connect(house, "valve");
        assert.deepEqual([valve.present, valve.gaps], [true, ["log"]]);
      },
    );
  }

  overBoth(
    `D11.26 positions are stored before the records go (${limit})`,
    config,
    async (house) => {
      await away(house, "pump", "log/pump");
      using connected = (await durable(house, "fan", { keepAlive: 0 })).client;
      await subscribed(connected, "log/fan");
      await written(house, "log/valve", ...OTHERS);
      await swept(house);
      await using killed = await house.killed();
      for (const id of ["pump", "fan"]) {
        const { client, present } = await durable(killed, id);
        client.close();
        assert.equal(present, true, id);
      }
    },
    ["sqlite"],
  );
}

const BY_SIZE = { channels: "log: {type: append, retention_bytes: 4KiB}" };

overBoth(
  "D11.26 a reader stops at its own record, which retention has kept",
  BY_SIZE,
  async (house) => {
    await away(house, "pump", "log/pump");
    await written(house, "log/valve", ...OTHERS);
    await written(house, "log/pump", "stop");
    await written(house, "log/valve", "after");
    await swept(house);
    using client = (await durable(house, "pump")).client;
    await gets(client, "stop");
  },
);

overBoth("D11.26 a session is not owed what it has unsubscribed from", BY_SIZE, async (house) => {
  const client = await durableOn(house, "pump", "log/#");
  await subscribed(client, "settings");
  await client.unsubscribe({ filters: ["log/#"] });
  await client.expect("unsuback");
  await left(client);
  await written(house, "settings", "kept");
  await written(house, "log/valve", ...OTHERS);
  await swept(house);
  using again = (await durable(house, "pump")).client;
  await taken(again, "settings", "kept");
});

overBoth("D11.26 a session with No Local is not owed its own Will", BY_SIZE, async (house) => {
  const { client } = await durable(house, "pump", { will: { topic: "log/pump", payload: "gone" } });
  await subscribed(client, "log/pump", 1, { noLocal: true });
  client.close();
  await until("the Will", () => log(house).end === 2);
  await written(house, "log/valve", ...OTHERS);
  await swept(house);
  const again = await durable(house, "pump");
  using resumed = again.client;
  assert.equal(again.present, true);
  await nothingMore(resumed);
});
