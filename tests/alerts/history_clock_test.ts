/** The history of alerts on a machine whose clock is set while the broker runs. */
import assert from "node:assert/strict";
import { HOUR } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { MuteSite, ROUTES, rules } from "./mute_site.ts";
import { AlertSite } from "./site.ts";

const DAY = 86_400_000;

Deno.test("the times of this run's alerts move with the clock, and those of an earlier run stay", async () => {
  const rules = { wet: { table: "plant", value: "leak", above: 0 } };
  await using site = await AlertSite.start({ rules }, { clock: true });
  const read = (...all) => site.publish(...all.map(([name, leak]) => [`plant/${name}`, { leak }]));
  const days = async () => {
    const { rows } = await site.get("alerts/history?sort=topic");
    const dayOf = (time) => Math.round((Date.parse(time) - Date.now()) / DAY) + 0;
    return rows.map(({ topic, since, until }) => `${topic} ${dayOf(since)} ${dayOf(until)}`).join();
  };
  await read(["a", 1], ["a", 0], ["b", 1]);
  await site.restart("stop");
  await read(["b", 0], ["c", 1], ["c", 0], ["d", 1]);
  await site.setClock(3);
  await read(["d", 0]);
  const right = "plant/a 0 0,plant/b 0 3,plant/c 3 3,plant/d 3 3";
  await until("the moved times", async () => await days() === right);
  await site.restart("stop");
  assert.equal(await days(), right);
});

Deno.test("K32 an entry has the times of a backlog's readings beside those of their receipt", async () => {
  await using site = await MuteSite.open({
    ingest: `${ROUTES}\n  - {filter: logger/+, table: logger, columns: {ts: TIMESTAMP, t: REAL}}`,
    alerts: rules("hot: {table: logger, value: t, above: 30}"),
  });
  await site.rulesHaveRead();
  await site.time.leap(9 * HOUR);
  const now = site.now;
  const iso = (hoursAgo) => new Date(now - hoursAgo * HOUR).toISOString();
  const send = (...all) =>
    site.publish(...all.map(([hoursAgo, t]) => ["logger/a", { ts: iso(hoursAgo), t }]));
  await send([8, 20], [7, 40], [6, 41]);
  await site.restart();
  await site.rulesHaveRead();
  await send([5, 20], [0.01, 40], [0, 20]);
  const { rows } = await site.answer("alerts/history");
  assert(rows.every(({ since }) => since >= iso(0)));
  assert.deepEqual(
    rows.map((row) => [row.dated_since, row.dated_until]).sort(),
    [[undefined, undefined], [iso(7), iso(5)]],
  );
});
