/** A day's increase when the rows, an hourly rollup and a daily one reach back differently far. */
import assert from "node:assert/strict";
import { AlertSite, type SiteOptions } from "../alerts/site.ts";
import { until } from "../support/wait.ts";

const HOUR = 3_600_000;
const DAYS = 12;
const [BERLIN, KOLKATA] = ["Europe/Berlin", "Asia/Kolkata"];

/** The clocks of Berlin change on day 7. */
const date = (day: number) => Temporal.PlainDate.from("2025-03-23").add({ days: day });
const midnight = (day: number, zone = BERLIN) => date(day).toZonedDateTime(zone).epochMilliseconds;
const daysFrom = (first: number) => Array.from({ length: DAYS - first }, (_, i) => first + i);

/** The hours of `shifted` do not add up to its days. */
const ZONES = { two: BERLIN, one: BERLIN, shifted: KOLKATA };
const KEPT = { by: ["device"], values: ["today", "total", "sleepy"] };
const ROUTES = Object.entries(ZONES).map(([table, time_zone]) => ({
  filter: `${table}/+`,
  table,
  levels: { device: 2 },
  columns: { ts: "TIMESTAMP", today: "REAL", total: "REAL", sleepy: "REAL" },
  rollups: [
    { table: `${table}_daily`, every: "1d", time_zone, ...KEPT },
    ...table === "one" ? [] : [{ table: `${table}_hourly`, every: "1h", ...KEPT }],
  ],
}));

const yieldOf = (day: number) => 12 * (10 + day * 7 % 17);

/** `today` keeps its yield until midnight on most days. `sleepy` is a total that reads 0 at night. */
function readings(zone: string, delay: number) {
  return daysFrom(0).flatMap((day) =>
    [0, 2, 4, 6, 8, 10, 12, 14, 16, 18, 20, 22].map((hour) => {
      const sun = Math.min(12, Math.max(0, hour - 6));
      return {
        ts: midnight(day, zone) + hour * HOUR + delay,
        today: hour >= 20 && day % 3 === 0 ? 0 : yieldOf(day) * sun / 12,
        total: 5_000 + 24 * day + hour,
        sleepy: hour < 8 || hour > 18 ? 0 : 5_000 + 12 * day + sun,
      };
    })
  );
}

/** @param run runs one statement in the site's database, and returns its rows as lists */
export async function assertFinerSources(
  t: Deno.TestContext,
  options: SiteOptions,
  run: (site: AlertSite, sql: string) => Promise<readonly (readonly unknown[])[]>,
) {
  await using site = await AlertSite.start(undefined, {
    ...options,
    edit: ({ ingest }) => ingest.routes = ROUTES,
  });
  for (const [table, zone] of Object.entries(ZONES)) {
    for (const [device, delay] of [["punctual", 0], ["late", 300_000]] as const) {
      await site.publish(...readings(zone, delay).map((it) => [`${table}/${device}`, it] as const));
    }
  }
  for (const { table } of ROUTES.flatMap(({ rollups }) => rollups)) {
    const count = async () => (await run(site, `SELECT sum(total_count) FROM ${table}`))[0][0];
    await until(table, async () => Number(await count()) === 24 * DAYS, undefined, 100);
  }

  const ask = (table: string, query: string) =>
    site.get(
      `ingest/${table}/series?values=${KEPT.values}&time_zone=${ZONES[table]}&${query}` +
        "&figures=count,increase,increase_resetting,increase_total",
    );
  /** The yields must be right from the day `first` on, and the totals on all days, in any range. */
  const assertUses = async (table: string, first: number) => {
    for (const [from, to] of [[1, DAYS - 1], [first, DAYS - 1], [first, first + 1]]) {
      const query = `every=1d&from=${date(from)}&to=${date(to)}`;
      const { rows } = await ask(table, query);
      assert.equal(rows.length, to - from);
      rows.forEach((row, i) => {
        const used = 2 * yieldOf(from + i);
        const right = {
          ...{ total_count: 24, total_increase: 48, total_increase_total: 48 },
          ...{ sleepy_increase: 24, sleepy_increase_total: 24, today_increase_resetting: used },
          ...from + i >= first && { today_increase: used },
        };
        assert.deepEqual({ query, ...row }, { query, ...row, ...right });
      });
    }
  };
  const coarseDays = async (table: string) =>
    /_daily has .* these days: (.*)\.$/.exec(
      (await ask(table, "every=1d")).notes_on?.increase.at(-1),
    )?.[1];

  await t.step("rows take the place of a daily rollup", async () => {
    await assertUses("one", 1);
    assert.equal(await coarseDays("one"), undefined);
  });

  await t.step("the newest days get the rows, if all would be too many", async () => {
    const change = (by: number) =>
      run(
        site,
        `UPDATE one_daily SET total_count = total_count + ${by} WHERE _bucket = ${midnight(4)}`,
      );
    await change(1e6);
    const days = await coarseDays("one");
    await change(-1e6);
    assert.match(
      `${days}`,
      /2025-03-23 to 2025-03-27 \([^)]*total/,
    );
  });

  await t.step("the days around one that has lost its rows count each rise once", async () => {
    await run(site, `DELETE FROM one WHERE ts >= ${midnight(2)} AND ts < ${midnight(3)}`);
    await assertUses("one", 3);
    assert.equal(await coarseDays("one"), "2025-03-25");
  });

  await t.step("an hourly rollup gives its whole days, wherever it begins", async () => {
    await run(site, `DELETE FROM two WHERE ts < ${midnight(10)}`);
    for (const hour of [11, 19, 24]) {
      await run(site, `DELETE FROM two_hourly WHERE _bucket < ${midnight(3) + hour * HOUR}`);
      await assertUses("two", 4);
      assert.equal(await coarseDays("two"), "2025-03-23 to 2025-03-26");
    }
  });

  await t.step("a value that the hourly rollup got later has its own days", async () => {
    await run(site, `UPDATE two_hourly SET sleepy_count = 0 WHERE _bucket < ${midnight(6)}`);
    await assertUses("two", 4);
    assert.equal(
      await coarseDays("two"),
      "2025-03-23 to 2025-03-26 (today, total), 2025-03-23 to 2025-03-28 (sleepy)",
    );
  });

  await t.step("each device's days add up to its year", async () => {
    const { rows: days } = await ask("two", "every=1d&device=late");
    assert.deepEqual(days.slice(4).map((row) => row.today_increase), daysFrom(4).map(yieldOf));
    const sum = days.reduce((sum, row) => sum + row.today_increase, 0);
    const { rows, source } = await ask("two", "every=1y&by=device");
    assert.deepEqual([source, rows[0].today_increase], ["two_daily", sum]);
    assert.deepEqual(rows.map((row) => row.total_increase), [24 * DAYS - 2, 24 * DAYS - 2]);
  });

  await t.step("rows give the days that the hours do not fit", async () => {
    await run(site, `DELETE FROM shifted WHERE ts < ${midnight(3, KOLKATA) + 11 * HOUR}`);
    await assertUses("shifted", 4);
    assert.equal(await coarseDays("shifted"), "2025-03-23 to 2025-03-26");
  });
}
