/** Taking an import back, on either database. */
import assert from "node:assert/strict";
import { IngestPlant, readings } from "../ingest/plant.ts";
import { runToEnd } from "../support/broker_process.ts";
import { patient, until } from "../support/wait.ts";
import { daysAgo } from "./scenario.ts";

const day = (ago: number) => new Date(daysAgo(ago)).toISOString();

export async function undoScenario(url?: string): Promise<void> {
  const rollups = "rollups: [{table: days, every: 1d, by: [device], values: [value]}]";
  await using plant = await IngestPlant.start({ url, ingest: readings("retention_period: 30d") });
  const { broker } = plant;
  const imports = async (days: number[], value: number, ...flags: string[]) => {
    const file = `${broker.directory}/history`;
    const lines = days.map((ago) => `${day(ago).slice(0, 10)} 12:00,plant/a/d,${value}\n`);
    Deno.writeTextFileSync(file, `time,topic,value\n${lines.join("")}`);
    const args = ["--import", file, "--table=readings", "--config", broker.configurationPath];
    const { code, stdout, stderr } = await runToEnd([...args, ...flags], patient(120_000));
    return { code, said: stdout + stderr };
  };
  const undo = async (path: string) => JSON.parse((await plant.request(path, "DELETE")).body);
  const sums = async () =>
    (await plant.ask("series?every=1d&figures=sum&values=value")).rows.map((row) => row.value_sum);
  const WRONG = [80, 70, 60, 50, 2, -9];

  await broker.stop();
  await imports([90, 80], 1, "--time-zone=UTC");
  await imports(WRONG, 10, "--time-zone=UTC");
  const alike = await imports(WRONG, 10, "--time-zone=UTC", "--decimal=point", "--topic=plant/x");
  assert.match(alike.said, /this file has stored: 5\.[^]*other topics, such as "plant\/a\/d"/);
  assert.equal((await imports(WRONG, 10, "--time-zone=UTC", "--column=note=value")).code, 1);
  const { code, said } = await imports(WRONG, 10, "--time-zone=Asia/Tokyo");
  assert.equal(code, 1);
  assert.match(said, /has stored 5 of its lines, and read them otherwise, with --time-zone UTC/);

  // The rollup is added after the imports, and a late reading joins one of their buckets.
  plant.configure({ url, ingest: readings(`retention_period: 30d, ${rollups}`) });
  await broker.startAgain();
  await broker.line(/retention removed rows.*table=readings removed=6/);
  await plant.publish([["plant/a/d", { ts: day(60), value: 100 }]]);
  await until("the late reading", async () => `${await sums()}` === "1,11,10,110,10,10");

  const all = "ingest/readings?_message_id=import";
  assert.deepEqual(await undo(`${all}&device=other`), { done: true, rows: 0, figures: 0 });
  await undo(`${all}&ts.gte=${day(55)}&ts.lt=${day(40)}`);
  assert.deepEqual(await sums(), [1, 11, 10, 110, 10]);
  const { kept } = await undo(said.match(/DELETE ([^\s,]+)/)![1]);
  assert.deepEqual(kept, [{ rollup: "days", group: ["d"], from: day(80), to: day(79) }]);
  assert.deepEqual(await sums(), [1, 11, 100]);
  assert.deepEqual(await undo(all), { done: true, rows: 0, figures: 2 });
  assert.deepEqual(await sums(), [100]);

  await broker.stop();
  assert.match((await imports(WRONG, 10, "--time-zone=Asia/Tokyo")).said, /Imported 5 rows/);
}
