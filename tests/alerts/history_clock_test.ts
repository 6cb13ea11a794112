/** The history of alerts on a machine whose clock is set while the broker runs. */
import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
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
