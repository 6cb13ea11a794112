/** The samples behind the page's charts: one a minute, kept for a day, also over a restart. */
import assert from "node:assert/strict";
import { History } from "../../src/operations/history/history.ts";
import { House } from "../support/house.ts";

const [MINUTE, HOUR] = [60_000, 3_600_000];

/** The history has a store only beside an operations listener, which a house does not bind. */
const OPTIONS = {
  provider: "memory",
  broker: "operations: {listen: {tcp: {address: 127.0.0.1:1}}}",
} as const;

/** The broker has counted two messages a second, and its gauge shows the minute. */
function recording({ broker, providers, time }: House): History {
  const history = new History(broker.context, providers.get("store")!, () => {
    const takenAt = time.monotonic();
    return Promise.resolve({
      takenAt,
      counters: { sent: takenAt / 500 },
      gauges: { minute: takenAt / MINUTE },
    });
  });
  history.start();
  return history;
}

const seriesOf = async (history: History, hours = 24) =>
  (await history.body(hours, () => true)).series;

Deno.test("a counter is shown as its rate a second, and a gauge as it was", async () => {
  await using house = await House.open(OPTIONS);
  const history = recording(house);
  await house.time.pass(2.5 * MINUTE);
  assert.deepEqual(await seriesOf(history), { minute: [0, 1, 2, 2.5], sent: [0, 2, 2, 2] });
});

Deno.test("the next run has the samples of the last one, until they are a day old", async () => {
  await using house = await House.open(OPTIONS);
  const first = recording(house);
  await house.time.pass(1.5 * MINUTE);
  await first.stop();

  await house.time.leap(2 * HOUR);
  const second = recording(house);
  await house.time.pass(0);
  const older = async (hours: number) =>
    (await seriesOf(second, hours)).minute.filter((n) => n < 60);
  assert.deepEqual([await older(24), await older(1)], [[0, 1, 1.5], []]);
  await house.time.leap(23 * HOUR);
  assert.deepEqual(await older(48), []);
});
