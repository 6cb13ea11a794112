/** An increase over a range whose oldest rows and hours retention has deleted. */
import assert from "node:assert/strict";
import { DAY, HOUR, InProcessServer, MINUTE, rulesOf, type Sent } from "../../support/server.ts";
import { until } from "../../support/wait.ts";

const INGEST = `routes:
- filter: plant/+
  table: plant
  columns: {ts: TIMESTAMP, kwh: REAL}
  retention_period: 1h
  rollups:
  - {table: hours, every: 1h, by: [_topic], values: [kwh], retention_period: 160h}
  - {table: days, every: 1d, by: [_topic], values: [kwh]}`;

const YIELDS = [20, 34, 48, 28, 42, 22, 36, 50, 30];

Deno.test("an increase that reaches back to a daily rollup", async (context) => {
  await using server = await InProcessServer.start({ ingest: INGEST });
  const rule = rulesOf(context);
  const start = server.now - server.now % DAY - YIELDS.length * DAY;
  await server.publish(
    ...YIELDS.flatMap((all, day) =>
      [0, 0, all / 4, all / 2, all, day % 3 === 0 ? 0 : all].map((
        kwh,
        i,
      ): Sent => ["plant/roof", { ts: start + day * DAY + (4 * i + 1) * HOUR, kwh }])
    ),
  );
  await server.rolledUp("plant");
  await server.restart(2 * HOUR);
  await until("retention", async () => {
    await server.time.pass(MINUTE);
    return server.sql("SELECT 1 FROM plant").length === 0;
  });
  const ask = () => server.answer("ingest/plant/series?values=kwh&every=1d&figures=increase");

  await rule("has the newer days from the hours", async () => {
    const { source, rows, notes_on } = await ask();
    assert.deepEqual(rows.slice(3).map((row) => row.kwh_increase), YIELDS.slice(3));
    assert.equal(source, "days");
    assert.match(notes_on.increase[1], new RegExp(`to ${rows[2].time.slice(0, 10)}\\.$`));
  });

  await rule("is answered from the days if the hours are too slow", async () => {
    const { time } = server;
    const monotonic = time.monotonic.bind(time);
    let late = 0;
    time.monotonic = () => monotonic() + (late += 3_000);
    const { rows, notes_on } = await ask().finally(() => time.monotonic = monotonic);
    assert.equal(rows.length, YIELDS.length);
    assert.match(notes_on.increase[0], new RegExp(`to ${rows.at(-1).time.slice(0, 10)}\\.$`));
  });
});
