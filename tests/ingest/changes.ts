/** Random changes to a table with history, each checked before it applies, on either database. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { CAMPAIGN } from "../support/campaign.ts";
import { assertRefused, check, reasonOf } from "../support/forecast.ts";
import { seeded } from "../support/random.ts";
import { insert, reloaded, settled, type Site } from "./growing.ts";
import { IngestPlant } from "./plant.ts";

const DAY = 86_400_000;
const STEPS = 8 * CAMPAIGN;

/** What each part of the file can be. The first choice is that of the history. */
const CHOICES = {
  table: ["readings", "others"],
  filter: ["plant/#", "plant/+/+"],
  keys: ["", "index: [p]", "unique: [device, t]", "payload: text"],
  retention: ["none", "30d"],
  p: ["REAL", "INTEGER", "{type: REAL, from: q}"],
  columns: ["", "q: REAL", "ts: TIMESTAMP", "at: TIMESTAMP"],
  rollup: ["hourly", "renamed"],
  values: ["t, p", "t", "p"],
  shape: [
    "by: [device]",
    "by: [device], every: 1d",
    "by: [device], time_zone: Asia/Kolkata",
    "by: [device], time: received_at",
    "by: [device], retention_period: 60d",
    "",
  ],
  second: ["", "{table: daily, every: 1d, values: [p]}", "{table: mine, values: [t]}"],
};

type File = Record<keyof typeof CHOICES, string>;

const FIRST = Object.fromEntries(Object.entries(CHOICES).map(([key, [one]]) => [key, one])) as File;

const change = fc.constantFrom(
  ...Object.entries(CHOICES).flatMap(([key, all]) => all.map((one) => ({ [key]: one }))),
);
const step = fc.record({
  changes: fc.array(change, { minLength: 2, maxLength: 3 }),
  reloads: fc.boolean(),
  kills: fc.boolean(),
});

function ingestOf(file: File): string {
  return `routes:\n- {filter: ${file.filter}, table: ${file.table}, levels: {device: 3}, ` +
    `columns: {t: REAL, p: ${file.p}, ${file.columns}}, retention_period: ${file.retention}, ` +
    `rollups: [{table: ${file.rollup}, values: [${file.values}], ${file.shape}}, ${file.second}], ` +
    `${file.keys}}`;
}

/** Returns each daily sum that a query reaches. */
async function figures(plant: IngestPlant): Promise<Set<string>> {
  const { status, body } = await plant.request("ingest/readings/series?every=1d&figures=sum");
  assert.ok(status === 200 || status === 404, body);
  const rows: Record<string, unknown>[] = JSON.parse(body).rows ?? [];
  return new Set(
    rows.flatMap((row) =>
      ["t_sum", "p_sum"].filter((sum) => row[sum]).map((sum) => `${row.time} ${sum} ${row[sum]}`)
    ),
  );
}

export async function assertChangesAreForetold(site: Site): Promise<void> {
  const { url } = site;
  const { seed } = seeded(`changes to a table in ${url ? "PostgreSQL" : "SQLite"}`);
  await using plant = await IngestPlant.start({
    url,
    ingest: "routes: [{filter: plant/#, table: readings}]",
  });
  const { broker } = plant;
  const configure = (file: File) => plant.configure({ url, ingest: ingestOf(file) });
  await site.sql(plant, "CREATE TABLE mine (n integer)");
  for (const days of [100, 50, 40, 3]) {
    const at = Date.now() - days * DAY;
    await site.sql(plant, insert(at, JSON.stringify({ t: days, p: days + 0.5, at })));
  }
  configure(FIRST);
  await reloaded(plant);
  await settled(site, plant);
  await site.sql(plant, "DELETE FROM readings WHERE _id <= 2");
  assert.equal((await figures(plant)).size, 8);

  let [file, known] = [FIRST, new Set<string>()];
  const seen = new Set<string>();
  for (const { changes, reloads, kills } of await fc.sample(step, { seed, numRuns: STEPS })) {
    // The other parts return to their first choice, or the table would soon have nothing to lose.
    const next: File = Object.assign({ ...FIRST }, ...changes);
    const before = await figures(plant);
    configure(next);
    const checked = await check(broker, "--strict");
    const story = `from\n${ingestOf(file)}\nto\n${ingestOf(next)}\n${checked.stderr}`;
    assert.doesNotMatch(checked.stdout, /not read/, story);
    if (checked.code !== 0 && reasonOf(checked) === undefined) continue;
    const logged = reloads ? await reloaded(plant) : "";
    await (kills ? broker.kill() : broker.stop());
    if (checked.code !== 0) {
      if (reloads) assert.match(logged, /will not start|nothing was reloaded/, story);
      await assertRefused(broker, checked);
      seen.add("refused");
      configure(file);
      await broker.startAgain();
      continue;
    }
    assert.doesNotMatch(logged, /will not start|nothing was reloaded/, story);
    await broker.startAgain().catch((error) => assert.fail(`${story}\n${error}`));
    const warnings = new Set(checked.stderr.match(/^warning: .*(queries|deletes).*/gm));
    // Retention works in the background, so what the last check warned of may go only now.
    const expires = /retention_period: \d/.test(ingestOf(file));
    const lost = [...before.difference(await figures(plant))]
      .filter((figure) => !expires || Date.parse(figure.split(" ")[0]) > Date.now() - 30 * DAY);
    if (warnings.isSubsetOf(known)) assert.deepEqual(lost, [], story);
    seen.add(lost.length > 0 ? "lost" : "kept");
    [file, known] = [next, warnings];
  }
  if (!Deno.env.has("SAGUIN_SEED")) assert.deepEqual(seen, new Set(["refused", "lost", "kept"]));
}
