/** Today's import beside that of 0.5.0. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import * as fc from "fast-check";
import { hasHistory, releasedCommand } from "../support/releases.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { Random, seeded } from "../support/random.ts";
import { read } from "./dry_run.ts";

const DATES = ["$1-$2-$3", "$1/$2/$3", "$3.$2.$1", "$3/$2/$1", "$2/$3/$1", "$2-$3-$1"];

const FILES = fc.record({
  delimiter: fc.constantFrom(",", ";", "\t", "|"),
  mark: fc.constantFrom(".", ","),
  grouping: fc.constantFrom("", "mark", " "),
  decimals: fc.constantFrom(0, 1, 3, 3),
  /** The last line has a number that can be read in one way only. */
  endsWithProof: fc.boolean(),
  date: fc.constantFrom(...DATES),
  layout: fc.constantFrom("one cell", "two cells", "daily", "several a day"),
  others: fc.subarray(["outside", "address", "version", "duration"]),
  length: fc.nat(24).map((n) => n === 12 ? 1_010 : 30),
  seed: fc.nat(),
}).map(
  ({ delimiter, mark, grouping, decimals, endsWithProof, date, layout, others, length, seed }) => {
    const random = new Random(seed);
    const hasClock = layout.includes("cell");
    const names = random.shuffled([
      "Day",
      "temp",
      ...others,
      ...layout === "two cells" ? ["From"] : [],
    ]);
    const thousands = grouping === "mark" ? (mark === "." ? "," : ".") : grouping;
    const rows = Array.from({ length }, (_, n) => {
      const iso = new Date(Date.UTC(2021, 2, 9, n * (layout === "daily" ? 24 : 6))).toISOString();
      const [day, clock] = [iso.slice(0, 10), iso.slice(11, 16)];
      const value = (1 + random.fraction() * (decimals === 3 ? 900 : 3_000))
        .toFixed(endsWithProof && n === length - 1 ? 2 : decimals);
      const [whole, fraction] = value.split(".");
      const cells: Record<string, string> = {
        Day: day.replace(/(.+)-(.+)-(.+)/, date) + (layout === "one cell" ? ` ${clock}` : ""),
        From: clock,
        temp: whole.replace(/\B(?=\d{3}$)/, thousands) + (fraction ? mark + fraction : ""),
        outside: `${n % 30}${mark}5`,
        address: "192.168.100.200",
        version: "2.1",
        duration: `0:${10 + n % 50}`,
      };
      return {
        cells: names.map((it) => cells[it]),
        right: [Date.parse(hasClock ? iso : day), Number(value)],
      };
    });
    return {
      lines: [names, ...rows.map(({ cells }) => cells)].map((cells) =>
        cells.map((it) => it.includes(delimiter) ? `"${it}"` : it).join(delimiter)
      ),
      right: rows.map(({ right }) => right),
      decimal: `--decimal=${mark === "." ? "point" : "comma"}`,
      clock: `--time-column=${layout === "two cells" ? "From" : "midnight"}`,
      mayDoubtTime: layout === "several a day" && others.includes("duration"),
      mayDoubtMark: !endsWithProof && others.includes(mark === "." ? "address" : "version"),
    };
  },
);

Deno.test(
  "a file that 0.5.0 imported rightly gives the same rows, or stops for one of two doubts",
  {
    ignore: !hasHistory(),
  },
  async () => {
    const folder = dirname(releasedCommand("391b364c").at(-1)!);
    const released = Object.assign(
      {},
      ...await Promise.all(
        ["file", "import", "report"].map((it) => import(`${folder}/src/import/${it}.ts`)),
      ),
    );
    const flags = ["--topic=home/hall", "--time-zone=UTC", "--time-column=Day"];
    const counts = { same: 0, time: 0, mark: 0, notRightBefore: 0 };
    const valuesOf = ({ times, docs }: Awaited<ReturnType<typeof read>>) =>
      times.map((at, i) => [at, docs[i].temp]);
    const stopped = (error: Error) => {
      assert.equal(error.constructor.name, "ImportStopped", error.stack);
      return error.message;
    };
    const property = fc.asyncProperty(FILES, async ({ lines, right, ...file }) => {
      const told = await read(lines, [...flags, file.clock, file.decimal]);
      assert.deepEqual(valuesOf(told), right);
      const old = await read(lines, flags, undefined, undefined, released).catch(stopped);
      if (typeof old === "string" || `${valuesOf(old)}` !== `${right}`) {
        return void counts.notRightBefore++;
      }
      const now = await read(lines, flags).catch(stopped);
      if (typeof now === "object") {
        assert.deepEqual(now.rows, old.rows);
        return void counts.same++;
      }
      const isTime = now.includes("--time-column midnight");
      assert.ok(isTime ? file.mayDoubtTime : file.mayDoubtMark && now.includes("--decimal"), now);
      assert.deepEqual(told.rows, old.rows);
      counts[isTime ? "time" : "mark"]++;
    });
    await fc.assert(property, {
      seed: seeded("import beside 0.5.0").below(2 ** 31),
      numRuns: 300 * CAMPAIGN,
    });
    console.log(counts);
    assert.ok(counts.same > 100 && counts.time > 0 && counts.mark > 0, JSON.stringify(counts));
  },
);
