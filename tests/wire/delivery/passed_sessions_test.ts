import assert from "node:assert/strict";
import { temporaryPlace } from "../../support/broker_process.ts";
import { connecting, published, subscribed, taken } from "../../support/clients.ts";
import { House } from "../../support/house.ts";
import { MINUTE } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import {
  CHANNELS,
  checkInFlight,
  checkReturns,
  connect,
  expire,
  RESUMED,
  subscribeAndLeave,
} from "./passed_sessions.ts";

function storageOf(provider: "sqlite" | "memory") {
  const { directory } = temporaryPlace();
  const remove = () => Deno.removeSync(directory, { recursive: true });
  return { provider, snapshotDir: directory, [Symbol.dispose]: remove };
}

for (const provider of ["sqlite", "memory"] as const) {
  for (const restarts of [false, true]) {
    const where = `on ${provider}${restarts ? ", across restarts" : ""}`;
    Deno.test(`D11.40 a session that retention has passed resumes at the floor, ${where}`, async (test) => {
      using storage = storageOf(provider);
      await checkReturns(test, storage, restarts);
    });
    Deno.test(`D11.41 deleted records in flight end no session and double nothing, ${where}`, async () => {
      using storage = storageOf(provider);
      await checkInFlight(storage, restarts);
    });
  }
}

/** Publishes the records 1 to 3, of which retention leaves only the last. */
async function passTwo(house: House): Promise<void> {
  using writer = await house.client({ keepAlive: 0 });
  for (const payload of "12") await published(writer, "log/a", payload);
  await house.time.leap(40 * MINUTE);
  await published(writer, "log/a", "3");
  await expire(house, 30, { log: 3 });
}

Deno.test("D11.40 a connection that takes a stalled session over is told of the gap", async () => {
  await using house = await House.open({ channels: CHANNELS });
  using stalled = await connect(house, "reader", { properties: { receiveMaximum: 1 } });
  await subscribed(stalled.client, "log/a");
  await passTwo(house);
  using back = await connect(house, "reader");
  assert.deepEqual([back.present, back.gaps], [true, ["log"]]);
  for (const payload of "13") await taken(back.client, "log/a", payload);
  assert.deepEqual([...house.counters.positionLosses.values()].map((each) => each.recordsMissed), [
    1,
  ]);
});

Deno.test("D11.40 a failed write or a kill before the CONNACK leaves the gap to the next one", async () => {
  await using house = await House.open({ channels: CHANNELS });
  await subscribeAndLeave(house, "reader", "log/a");
  await passTwo(house);
  house.faults.refuse("sessions.save", "failed", 1);
  using _refused = await connect(house, "reader", {}, 0x83);
  const gate = house.faults.hold("sessions.save");
  using _waiting = await connecting(house, { clientId: "reader", cleanStart: false, level: 4 });
  await until("the CONNECT's write", () => gate.waiting > 0);
  await house.broker.context.drain.flush("connected");
  assert.deepEqual(house.lines(RESUMED), []);

  await using after = await house.killed();
  using back = await connect(after, "reader");
  assert.deepEqual([back.present, back.gaps], [true, ["log"]]);
  await taken(back.client, "log/a", "3");
  assert.deepEqual(after.lines(RESUMED).map(({ fields }) => fields), [
    { client: "reader", channel: "log", position: 1, floor: 3 },
  ]);
});
