/** Handles a time of day that has a column of its own. */
import type { CsvHeader } from "./header.ts";
import { cited, MIDNIGHT } from "./reading.ts";
import { shellWord } from "../platform/text/for_shell.ts";

/** Limits the memory. A date counts once for each topic. */
const MOST_DATES = 10_000;

/** A footer or a few other lines with a time do not make up for this many without one each. */
const DATES_FOR_A_TIME = 10;

/** A spreadsheet may write midnight after every date. */
const BARE_DATE =
  /^(20\d{6}|\w{1,9}[-/. ] ?\w{1,9}[-/., ] ?\d{1,4})(?:[T, ]+(?:0?0:00(?::00(?:[.,]0+)?)?|12:00(?::00)? ?AM) ?(?:Z|UTC|[-+]\d\d:?\d\d)?)? ?$/i;

/** This includes intervals and `18.00.00`, whose refusals then say how to write them. */
const LIKE_TIME_OF_DAY =
  /^([01]?\d|2[0-4])(:[0-5]\d(:[0-5]\d)?(?![\d:])|\.[0-5]\d\.[0-5]\d$| ?[AP]M$)/i;

export function isLikeTimeOfDay(cell: string): boolean {
  return LIKE_TIME_OF_DAY.test(cell);
}

/** Returns the time of a line as one text. */
export function writtenTime({ time }: CsvHeader, cells: readonly string[]): string {
  const date = cells[time[0]] ?? "";
  if (time.length === 1) return date;
  const clock = cells[time[1]] ?? "";
  const bare = date.includes(":") && isLikeTimeOfDay(clock) ? BARE_DATE.exec(date)?.[1] : date;
  return `${bare ?? date} ${clock}`;
}

/** A cell that is not copied keeps its whole chunk of the file in memory. */
function copyOf(cell: string): string {
  return JSON.parse(JSON.stringify(cell));
}

/** Finds out whether the rows of each day would all be stored at its midnight by mistake. */
export class RepeatedDates {
  /** For each topic, whether each of its dates has occurred again. */
  readonly #topics = new Map<string, Map<string, boolean>>();
  #dates = 0;
  #linesWithTime = 0;
  #linesWithout = 0;
  /** For each heading, how many more of its cells look like a time of day than do not. */
  readonly #leads = new Map<string, number>();
  /** For each heading, its last time of day other than midnight. */
  readonly #examples = new Map<string, string>();

  add(topic: string, time: string, { names, fields }: CsvHeader, cells: readonly string[]): void {
    const date = BARE_DATE.exec(time)?.[1];
    if (date === undefined) return void this.#linesWithTime++;
    this.#linesWithout++;
    this.#count(topic, date);
    for (const i of fields) {
      const cell = cells[i] ?? "";
      if (!/\d/.test(cell)) continue;
      const clock = cell.startsWith(date) ? cell.slice(date.length + 1) : cell;
      const isLike = isLikeTimeOfDay(clock);
      this.#leads.set(names[i], (this.#leads.get(names[i]) ?? 0) + (isLike ? 1 : -1));
      // A column that has only cells such as `1.10.12` holds versions.
      if (isLike && /[1-9]/.test(clock) && clock[1] !== ".") this.#examples.set(names[i], cell);
    }
  }

  #count(topic: string, date: string): void {
    const dates = this.#topics.get(topic) ?? new Map<string, boolean>();
    if (dates.has(date)) dates.set(date, true);
    else if (this.#dates < MOST_DATES) {
      this.#dates++;
      if (dates.size === 0) this.#topics.set(copyOf(topic), dates);
      dates.set(copyOf(date), false);
    }
  }

  /** Returns what to ask if most dates of a topic repeat, and a column may have their times */
  doubt(dateHeading: string): string | undefined {
    if (this.#linesWithout <= DATES_FOR_A_TIME * this.#linesWithTime) return;
    const clocks = [...this.#leads].filter(([name, lead]) => lead > 0 && this.#examples.has(name))
      .map(([name]) => name);
    const isRepeating = this.#topics.values().some((dates) =>
      2 * [...dates.values()].filter(Boolean).length > dates.size
    );
    this.#topics.clear();
    if (clocks.length === 0 || !isRepeating) return;
    const named = clocks.map((name) => `${cited(name)} (${this.#examples.get(name)})`);
    const flags = `--time-column ${shellWord(dateHeading)} --time-column`;
    return `its dates repeat and have no time of day, which may be in ${named.join(" or ")}; ` +
      `name its column, as in ${flags} ${shellWord(clocks[0])} or, if these are durations, ` +
      `use ${flags} ${MIDNIGHT} to store each row at the start of its day`;
  }
}
