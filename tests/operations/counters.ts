/** The figure `increase`, the routes `changes` and `devices`, and CSV for spreadsheets. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { AlertSite, type SiteOptions } from "../alerts/site.ts";
import { SIMULATED_METER } from "../ingest/meters.ts";
import { until } from "../support/wait.ts";

const [MINUTE, HOUR] = [60_000, 3_600_000];
const ZONE = "Europe/Berlin";

/** Each begins two days before the clocks change in `ZONE`. */
const STARTS = [Date.parse("2025-03-28T00:00Z"), Date.parse("2025-10-24T00:00Z")];

type Reading = readonly [at: number, value: number];

const route = (table: string, ...rollups: object[]) => ({
  filter: `${table}/+/+`,
  table,
  levels: { site: 2, device: 3 },
  columns: { ts: "TIMESTAMP", kwh: "REAL", open: "INTEGER", mode: "TEXT" },
  ...rollups.length > 0 && { rollups },
});
const hourly = (table: string, ...by: string[]) => ({ table, every: "1h", by, values: ["kwh"] });
const ROUTES = [
  route("plain"),
  route("rolled", hourly("rolled_hourly", "site", "device")),
  route("mixed", hourly("mixed_hourly", "site")),
];

/** The rule for restarts and failed reads, applied to all readings of one counter at once. */
function usesOf(readings: readonly Reading[]): Reading[] {
  let base = readings[0][1];
  return readings.map(([at, value], i) => {
    const hasFallen = (each: number) => each < base && each <= 0.9 * base;
    if (hasFallen(value) && i + 1 < readings.length && !hasFallen(readings[i + 1][1])) {
      return [at, 0];
    }
    const use = hasFallen(value) ? value : Math.max(0, value - base);
    base = value;
    return [at, use];
  });
}

function firstAndLastOfEachHour(readings: readonly Reading[]): Reading[] {
  const hours = Map.groupBy(readings, ([at]) => Math.floor(at / HOUR));
  return [...hours.values()].flatMap((all) => [...new Set([all[0], all.at(-1)!])]);
}

const localDay = new Intl.DateTimeFormat("sv", { timeZone: ZONE });

const STEP = fc.record({
  minutes: fc.oneof({ weight: 20, arbitrary: fc.integer({ min: 1, max: 90 }) }, fc.constant(900)),
  event: fc.constantFrom(...Array(12).fill("rise"), "power cut", "restart", "failed read"),
  amount: fc.integer({ min: 0, max: 40 }),
});
const METER = fc.array(STEP, { minLength: 70, maxLength: 90 });

function readingsOf(start: number, steps: { minutes: number; event: string; amount: number }[]) {
  let [at, value] = [start + 1, 1_000];
  return steps.map(({ minutes, event, amount }, i): Reading => {
    if (event === "rise") value += amount;
    if (event === "power cut") value = Math.ceil(0.97 * value);
    if (event === "restart") value = amount;
    // Two zeros in a row could be a dropout, which the simulated meters cover.
    const failed = steps[i - 1]?.event === event ? 1 : 0;
    return [at += minutes * MINUTE, event === "failed read" ? failed : value];
  });
}

/** @param run runs one statement in the site's database, and returns its rows as lists */
export async function assertCounters(
  t: Deno.TestContext,
  options: SiteOptions,
  run: (site: AlertSite, sql: string) => Promise<readonly (readonly unknown[])[]>,
) {
  await using site = await AlertSite.start(undefined, {
    ...options,
    edit: ({ ingest }) => ingest.routes = ROUTES,
  });
  /** Waits until the rollup's own table has counted all readings of a site. */
  const counted = (name: string, readings: number) => {
    const sql = `SELECT CAST(sum(kwh_count) AS INTEGER) FROM rolled_hourly WHERE site = '${name}'`;
    return until(
      "the rollup",
      async () => Number((await run(site, sql))[0][0]) === readings,
      undefined,
      100,
    );
  };
  const increases = async (table: string, query: string) => {
    const answer = await site.get(`ingest/${table}/series?values=kwh&figures=increase&${query}`);
    return { ...answer, uses: answer.rows.map((row: never) => row["kwh_increase"]) };
  };
  const send = (topic: string, values: (number | null)[], step = 20 * MINUTE) =>
    site.publish(...values.map((kwh, i) => [topic, { ts: STARTS[0] + i * step, kwh }] as const));

  await t.step("increase equals a simple computation, from rows and from rollups", async () => {
    const hours = fc.integer({ min: 0, max: 45 });
    const seed = Number(Deno.env.get("SAGUIN_SEED") ?? 49);
    const runs = (await fc.sample(fc.tuple(METER, METER, hours, hours), { seed, numRuns: 10 }))
      .map(([a, b, skipped, more], i) => {
        const start = STARTS[i % 2];
        const meters = [a, b].map((steps) => readingsOf(start, steps));
        return {
          name: `s${i}`,
          meters,
          from: start + skipped * HOUR,
          to: start + (52 + more) * HOUR,
        };
      });
    for (const table of ["rolled", "plain"]) {
      for (const { name, meters } of runs) {
        // The newest reading is sent first, so that the order of the rows is of no help.
        await site.publish(
          ...meters.flatMap((readings, i) =>
            readings.toReversed().map(([ts, kwh]) =>
              [`${table}/${name}/m${i}`, { ts, kwh }] as const
            )
          ),
        );
      }
    }
    for (const { name, meters, from, to } of runs) {
      // Rows that the rollup has not counted yet are read one by one, which shows more restarts.
      await counted(name, meters.flat().length);
      for (const source of ["plain", "rolled_hourly"]) {
        const expected: Record<string, number> = {};
        for (const readings of meters) {
          const known = source === "plain" ? readings : firstAndLastOfEachHour(readings);
          for (const [at, use] of usesOf(known).filter(([at]) => at >= from && at < to)) {
            expected[localDay.format(at)] = (expected[localDay.format(at)] ?? 0) + use;
          }
        }
        const query = `site=${name}&every=1d&time_zone=${ZONE}&from=${from}&to=${to}`;
        const answer = await increases(source.split("_")[0], query);
        const days = answer.rows.map(({ time }, i) => [time.slice(0, 10), answer.uses[i]]);
        assert.deepEqual(Object.fromEntries(days), expected, `seed ${seed}, ${name}, ${source}`);
        assert.equal(answer.source, source);
        assert.equal(/first and last values/.test(`${answer.notes}`), source !== "plain");
      }
    }
  });

  await t.step("increase is the true use of simulated meters, in any range", async () => {
    const seed = Number(Deno.env.get("SAGUIN_SEED") ?? 57);
    const ranges = fc.array(fc.tuple(fc.nat(60), fc.integer({ min: 1, max: 9 })), {
      minLength: 8,
      maxLength: 8,
    });
    const runs = await fc.sample(fc.tuple(SIMULATED_METER, ranges), { seed, numRuns: 5 });
    for (const table of ["plain", "rolled"]) {
      for (const [i, [reports]] of runs.entries()) {
        await send(`${table}/true/m${i}`, reports.map(({ value }) => value), HOUR / 2);
      }
    }
    await counted(
      "true",
      runs.flatMap(([all]) => all).filter(({ value }) => value !== null).length,
    );
    for (const [i, [reports, some]] of runs.entries()) {
      for (const [first, hours] of [[0, 200], ...some]) {
        const from = STARTS[0] + first * HOUR;
        const useAt = (half: number) => reports[2 * first + half]?.use ?? 0;
        const truth = Array.from({ length: hours }, (_, n) => useAt(2 * n + 1) + useAt(2 * n + 2));
        const query = `site=true&device=m${i}&every=1h&from=${from}&to=${from + hours * HOUR}`;
        for (const table of ["plain", "rolled"]) {
          const uses = truth.map(() => 0);
          for (const { time, kwh_increase } of (await increases(table, query)).rows) {
            uses[(Date.parse(time) - from) / HOUR] = kwh_increase;
          }
          assert.deepEqual(uses, truth, `seed ${seed}, ${table}, ${query}`);
        }
      }
    }
  });

  await t.step("a reading on a boundary closes a bucket that has no other figures", async () => {
    await send("plain/gap/a", [5, 8], 2 * HOUR);
    const { rows } = await site.get(
      "ingest/plain/series?site=gap&every=1h&values=kwh&figures=count,last,increase",
    );
    assert.deepEqual(rows.map((row) => Object.values(row).slice(1)), [
      [1, 5, 0],
      [0, null, 3],
      [1, 8, 0],
    ]);
  });

  await t.step("a rollup's bucket keeps the use before a dropout", async () => {
    await send("rolled/dusk/a", [800, 804, 0, 0, 804, 805]);
    await counted("dusk", 6);
    assert.deepEqual((await increases("rolled", "site=dusk&every=1h")).uses, [4, 1]);
  });

  await t.step("a bucket between zeros counts its maximum, unless that is wild", async () => {
    const peaks = [816, 820, 825, 831, 65_535, 840, 842];
    await send("rolled/days/a", [...peaks.flatMap((peak) => [0, peak, 0]), 0, 843]);
    await counted("days", 23);
    const { uses } = await increases("rolled", "site=days&every=1h");
    assert.deepEqual(uses, [0, 4, 5, 6, 0, 9, 2, 1]);
  });

  await t.step("a figure declares the kind of counter, and a guess has a note", async () => {
    const boiler = [203, 211, 217, 196, 208, 190].flatMap((used) => [0, 0, used, used + 1]);
    const total = [800, 804, 0, 0, 804, 809, 0, 0, 810, 812];
    const spiked = [800, 801, 802, 65_535, 804, 805];
    for (const table of ["plain", "rolled"]) {
      for (const [device, values] of Object.entries({ boiler, total, spiked })) {
        await send(`${table}/kinds/${device}`, values, 6 * HOUR);
      }
    }
    await counted("kinds", boiler.length + total.length + spiked.length);
    for (const table of ["plain", "rolled"]) {
      const ask = async (device: string, figures: string, range = "") => {
        const { rows, notes_on } = await site.get(
          `ingest/${table}/series?site=kinds&device=${device}&values=kwh&every=1d&figures=${figures}&${range}`,
        );
        return {
          uses: rows.map((row) => Object.values(row).slice(1).join()),
          note: notes_on?.guesses.join() ?? "",
        };
      };
      const days = ["204", "212", "218", "197", "209", "191"];
      assert.deepEqual(await ask("boiler", "increase"), { uses: days, note: "" });
      assert.deepEqual(await ask("boiler", "increase_resetting"), { uses: days, note: "" });
      const secondDay = `from=${STARTS[0] + 24 * HOUR}&to=${STARTS[0] + 48 * HOUR}`;
      assert.deepEqual(await ask("boiler", "increase", secondDay), { uses: ["212"], note: "" });
      assert.deepEqual(await ask("total", "increase_total"), { uses: ["4", "6", "2"], note: "" });
      const all = await ask("total", "increase,increase_resetting,increase_total");
      assert.deepEqual(all.uses, ["4,808,4", "6,815,6", "2,2,2"]);
      assert.match(all.note, /skipped as a dropout.*increase_resetting.*increase_total/);
      assert.match(
        (await ask("spiked", "increase")).note,
        /outliers.*increase_resetting.*increase_total/,
      );
    }
  });

  await t.step("an averaged restart counts once, also when the clocks change", async () => {
    const localHour = new Intl.DateTimeFormat("sv", { timeZone: ZONE, timeStyle: "short" });
    for (const [season, start] of STARTS.entries()) {
      const readings = Array.from({ length: 5 * 48 }, (_, n) => {
        const ts = start + n * HOUR / 2;
        const time = localHour.format(ts);
        return { ts, kwh: time === "00:00" ? 4.5 : Math.min(12, Math.max(0, parseInt(time) - 6)) };
      });
      const name = `averaged${season}`;
      for (const table of ["plain", "rolled"]) {
        await site.publish(...readings.map((each) => [`${table}/${name}/a`, each] as const));
      }
      await counted(name, readings.length);
      for (const table of ["plain", "rolled"]) {
        const query = `site=${name}&every=1d&time_zone=${ZONE}`;
        const { uses, rows } = await increases(table, query);
        assert.deepEqual(uses, [12, 12, 12, 12, 12, 0], table);
        for (let day = 0; day < 5; day++) {
          const range = `from=${Date.parse(rows[day].time)}&to=${Date.parse(rows[day + 1].time)}`;
          const { uses, notes } = await increases(table, `${query}&${range}`);
          assert.deepEqual(uses, [12], `${table}, ${range}`);
          assert.match(`${notes}`, /on the way down to its daily restart/);
        }
      }
    }
  });

  await t.step("only an answer that lacks a reading of 1970 has a note", async () => {
    const isNoted = async (query: string) =>
      /clock was not set/.test(`${(await site.get(`ingest/rolled/${query}`)).notes}`);
    const ts = Date.now();
    await site.publish(
      ["rolled/clock/set", { ts, kwh: 1 }],
      ["rolled/clock/unset", {
        ts,
        kwh: 1,
      }],
    );
    assert.equal(await isNoted("last?by=device"), false);
    await site.publish(["rolled/clock/unset", { ts: "1970-01-01T00:00:12Z", kwh: 2 }]);
    assert.equal(await isNoted("devices"), true);
    for (
      const query of [
        "last?by=device",
        "series?from=-1h",
        "series?from=-2d&every=1h&values=kwh",
        "changes?from=-1h&values=kwh",
      ]
    ) {
      assert.equal(await isNoted(query), true, query);
      for (const other of ["topic=rolled/clock/set", "time=received_at", "to=-30m"]) {
        assert.equal(await isNoted(`${query}&${other}`), false, `${query}&${other}`);
      }
    }
    await site.publish(["rolled/clock/unset", { ts: ts + 1, kwh: 3 }]);
    for (const query of ["last?by=device", "series?site=clock", "series?from=-1h&values=open"]) {
      assert.equal(await isNoted(query), false, query);
    }
  });

  await t.step("a power cut, a failed read and a restart count as the manual says", async () => {
    await send("plain/real/plug", [100, 102, 99, 101, 0, 103, 2, 5, 6]);
    const { uses } = await increases("plain", "site=real&every=1h");
    assert.deepEqual(uses, [4, 4, 4]);
    const cut = `from=${STARTS[0] + 90 * MINUTE}&to=${STARTS[0] + 130 * MINUTE}`;
    assert.deepEqual((await increases("plain", `site=real&every=1h&${cut}`))["uses"], [4, 0]);
    const { rows } = await site.get("ingest/plain/series?site=real&every=1h");
    assert.equal("kwh_increase" in rows[0], false);
  });

  await t.step("a rollup that mixes two meters is not used for an increase", async () => {
    await send("mixed/x/a", [1, 2, 3, 4]);
    await send("mixed/x/b", [500, 510, 520, 530]);
    const { source, uses } = await increases("mixed", "every=1d");
    assert.deepEqual([source, uses], ["mixed", [33]]);
  });

  await t.step("changes begin with the state before the range", async () => {
    const modes = ["cool", "cool", "defrost", "defrost", null, "defrost", "cool", "cool"];
    await site.publish(
      ...modes.map((mode, i) => ["plain/k/Kühl", { ts: STARTS[0] + i * HOUR, mode }] as const),
    );
    const changes = async (query: string) =>
      (await site.get(`ingest/plain/changes?values=mode&${query}`)).rows
        .map(({ time, mode }: never) => `${(Date.parse(time) - STARTS[0]) / HOUR} ${mode}`);
    assert.deepEqual(await changes(""), ["0 cool", "2 defrost", "6 cool"]);
    assert.deepEqual(await changes(`from=${STARTS[0] + 5 * HOUR}`), ["3 defrost", "6 cool"]);
    assert.deepEqual(await changes("limit=1"), ["6 cool"]);
    assert.equal((await site.request("ingest/plain/changes")).status, 400);
  });

  await t.step("runs tell when a device that repeats its state was silent", async () => {
    const hours = [0, 1, 2, 3, 4, 5, 6, 7, 8, 20, 21];
    await site.publish(
      ...hours.map((i) => ["plain/k/pump", { ts: STARTS[0] + i * HOUR, mode: "on" }] as const),
    );
    const asked = "topic=plain/k/pump&_runs=1";
    const { rows } = await site.get(`ingest/plain/changes?values=mode&${asked}`);
    const silences = rows.filter((row, i) =>
      Date.parse(rows[i + 1]?.time) - row._last_ms > row._silent_after_ms
    );
    assert.deepEqual(silences.map((row) => row._last_ms), [STARTS[0] + 8 * HOUR]);
    const { row_marks } = await site.get(`ingest/plain/devices?has=mode&${asked}`);
    assert.deepEqual(row_marks[0].silent_after_ms, [["on", 5 * HOUR]]);
  });

  await t.step("devices have each column's newest value, in the order asked for", async () => {
    const ts = Date.now();
    await site.publish(
      ["plain/d/a", { ts, kwh: 7 }],
      ["plain/d/a", { ts: ts + 1, open: true }],
      ["plain/d/b", { ts, kwh: 9 }],
    );
    const devices = (query: string) => site.get(`ingest/plain/devices?topic=plain/d/%23&${query}`);
    const { rows, total, booleans } = await devices("sort=-kwh");
    const cells = rows.map(({ device, kwh, open, _silent }: never) => [device, kwh, open, _silent]);
    assert.deepEqual([cells, total, booleans], [[["b", 9, null, 0], ["a", 7, 1, 0]], 2, ["open"]]);
    assert.equal((await devices("has=open")).returned, 1);
    assert.equal((await devices("limit=1")).returned, 1);
    assert.equal((await site.request("ingest/plain/devices?sort=nothing")).status, 400);
  });

  await t.step("only a spreadsheet's CSV has a byte order mark and plain local times", async () => {
    await site.publish(["plain/csv/Büro", { ts: STARTS[0], kwh: 1.5, mode: "=1+1" }]);
    const csv = async (format: string) => {
      const response = await fetch(
        `http://127.0.0.1:${site.operations}/v1/operations/ingest/plain/series?site=csv&by=device` +
          `&values=kwh,mode&time_zone=${ZONE}&format=${format}`,
        { headers: { authorization: `Basic ${btoa("operator:secret")}` } },
      );
      return new TextDecoder("utf-8", { ignoreBOM: true }).decode(await response.bytes());
    };
    assert.match(
      await csv("csv"),
      /^time,device,kwh,mode\r\n2025-03-28T01:00:00\S*\+01:00,Büro,1.5,/,
    );
    assert.equal(
      await csv("spreadsheet-semicolon"),
      "\ufefftime;device;kwh;mode\r\n2025-03-28 01:00:00;Büro;1,5;'=1+1\r\n",
    );
  });

  await t.step("one row is deleted by its id, and leaves the rollup", async () => {
    await send("rolled/wrong/a", [1, 6553.5, 3]);
    await counted("wrong", 3);
    const [{ id }] = (await site.get("ingest/rolled?kwh=6553.5")).rows;
    const { body } = await site.request(`ingest/rolled/${id}`, { method: "DELETE" });
    assert.equal(JSON.parse(body).rows, 1, body);
    const { source, rows } = await site.get("ingest/rolled/series?site=wrong&every=1h&values=kwh");
    assert.deepEqual([source, rows[0].kwh_count, rows[0].kwh_max], ["rolled_hourly", 2, 3]);
  });

  await t.step("the manual's SQL renames a device, with its history", async () => {
    await send("rolled/north/kiln", [1, 2]);
    await counted("north", 2);
    await site.broker.stop();
    const manual = Deno.readTextFileSync(
      new URL("../../rfcs/manual/deleting-devices.md", import.meta.url),
    );
    const [rows, rollup] = manual.match(/^UPDATE .*/gm)!.map((sql) =>
      sql.replaceAll(/readings|plant/g, "rolled")
    );
    await run(site, options.url ? rows.replace("SET", "SET device = 'oven',") : rows);
    await run(site, rollup);
    await site.broker.startAgain();
    await site.publish(["rolled/north/oven", { ts: STARTS[0] + HOUR, kwh: 5 }]);
    assert.deepEqual((await increases("rolled", "site=north&by=device&every=1d")).uses, [4]);
    assert.equal((await site.get("ingest/rolled/series?device=oven")).returned, 3);
  });

  await t.step("after a restart, a topic has the last message from its table", async () => {
    await until("the topic", async () => (await site.get("topics?filter=plain/d/b")).matched === 1);
  });
}
