import assert from "node:assert/strict";
import { Buckets, Zone } from "../../src/platform/time/buckets.ts";

const MINUTE = 60_000;
const DAY = 1440 * MINUTE;
const STEP = 5 * MINUTE;
const WIDTHS = [15, 25, 40, 45, 60, 70, 90, 120, 150, 360, 1440];

/** Days on which clocks changed: by half an hour, by two, at midnight, at a quarter to, by a whole day. */
const CHANGES = {
  "America/New_York": ["2026-11-01", "2026-03-08"],
  "Europe/Berlin": ["2026-10-25", "2026-03-29"],
  "Europe/London": ["2026-10-25", "2026-03-29"],
  "Australia/Lord_Howe": ["2024-04-07", "2024-10-06"],
  "Antarctica/Troll": ["2024-10-27", "2024-03-31"],
  "America/Havana": ["2024-11-03", "2024-03-10"],
  "America/Santiago": ["2024-04-07", "2024-09-08"],
  "Pacific/Chatham": ["2024-04-07", "2024-09-29"],
  "Pacific/Apia": ["2011-12-30"],
};

/** What the zone's clocks show, step by step through the days around `day`. */
function watched(timeZone: string, day: string): { at: number; shows: number }[] {
  const clock = new Intl.DateTimeFormat("sv", { timeZone, dateStyle: "short", timeStyle: "short" });
  return Array.from({ length: 4 * DAY / STEP }, (_, i) => {
    const at = Date.parse(day) - 2 * DAY + i * STEP;
    return { at, shows: Date.parse(`${clock.format(at).replace(" ", "T")}Z`) };
  });
}

/** Where the clocks show or leap over a multiple of `width`; above an hour, for the first time only. */
function edgesOf(steps: ReturnType<typeof watched>, width: number): number[] {
  let highest = steps[0].shows;
  return steps.filter(({ shows }) => {
    const isNew = Math.floor(shows / width) > Math.floor(highest / width);
    highest = Math.max(highest, shows);
    return isNew || (width <= 60 * MINUTE && shows % width === 0);
  }).map(({ at }) => at);
}

for (const [name, days] of Object.entries(CHANGES)) {
  Deno.test(`buckets of any width follow the clocks of ${name} through their changes`, () => {
    for (const steps of days.map((day) => watched(name, day))) {
      assert.equal(new Set(steps.map(({ at, shows }) => shows - at)).size, 2);
      for (const minutes of WIDTHS) {
        const buckets = new Buckets(`${minutes}m`, new Zone(name));
        const edges = edgesOf(steps, minutes * MINUTE);
        edges.slice(1).forEach((end, i) => {
          for (let step = edges[i]; step < end; step += STEP) {
            for (const at of [step, step + STEP - 1]) {
              if (buckets.start(at) === edges[i] && buckets.end(at) === end) continue;
              assert.fail(`the bucket of ${minutes}m at ${new Date(at).toISOString()}`);
            }
          }
        });
      }
    }
  });
}
