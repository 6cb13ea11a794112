import assert from "node:assert/strict";
import { RecentCounts } from "../../src/operations/recent_counts.ts";
import { ManualTime } from "../broker/rig.ts";
import { durableOn, left, published } from "../support/clients.ts";
import { OperationsHouse } from "./house.ts";

const MINUTE_MS = 60_000;

Deno.test("a counter shows what it gained in the last hour, also after it was reset", () => {
  const time = new ManualTime();
  const counts = new RecentCounts(time);
  const totalAt = (minute: number) =>
    minute < 10 ? 0 : minute < 40 ? 5 : minute < 200 ? 7 : minute < 210 ? 0 : 1;
  const shown = [];
  for (let minute = 0; minute <= 300; minute++) {
    shown.push(counts.sample([{ key: "a", count: totalAt(minute) }])[0]?.count ?? 0);
    time.passAtOnce(MINUTE_MS);
  }
  const at = [9, 10, 40, 68, 70, 98, 100, 205, 210, 300];
  assert.deepEqual(at.map((minute) => shown[minute]), [0, 5, 7, 7, 2, 2, 0, 0, 1, 0]);
});

Deno.test("dropped deliveries need attention for an hour, whether or not anybody looks", async () => {
  await using ops = await OperationsHouse.open({
    provider: "memory",
    limits: "session_queue_bytes: 1MiB",
  });
  const { house } = ops;
  const texts = async () => (await ops.json("overview/status")).problems.map(({ text }) => text);
  const pass = async (minutes: number) => {
    for (let minute = 0; minute < minutes; minute++) await house.time.leap(MINUTE_MS);
  };
  const absent = await durableOn(house, "absent", "a", { expiry: 86_400 });
  await left(absent);
  await house.away("absent");
  const overflow = async () => {
    using sensor = await house.client();
    for (let n = 0; n < 6; n++) await published(sensor, "a", "x".repeat(300_000));
  };
  await overflow();
  await pass(62);
  assert.deepEqual(await texts(), []);
  await overflow();
  await pass(30);
  assert.deepEqual(await texts(), ["6 deliveries were dropped in the last hour"]);
  await pass(32);
  assert.deepEqual(await texts(), []);
});
