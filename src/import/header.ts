/** Says which cells of a CSV file's header give the time, the tags and the fields. */
import { bracketsOf, type Documents, keyOf } from "./documents.ts";
import {
  cited,
  type FileHeading,
  type ImportFlags,
  ImportStopped,
  MIDNIGHT,
  NO_HEADING,
} from "./reading.ts";
import { tagName } from "./topics.ts";

/** The usual names of the column with the time. The earliest one that a header has counts. */
const TIME_NAMES = ["_time", "time", "timestamp", "datetime", "date", "last_changed"];

/** The columns with which InfluxDB 2 numbers its results, and the one with the value of `_field`. */
const FLUX_NAMES = ["result", "table", "_value"];

const TIME_OF_DAY = /^\d\d?:\d\d/;

export interface CsvHeader {
  readonly names: readonly string[];
  /** The names in lower case. They lack their brackets, unless those tell them apart. */
  readonly keys: readonly string[];
  /** The position of the time, or those of the date and the time of day. */
  readonly time: readonly number[];
  readonly tags: readonly number[];
  readonly fields: readonly number[];
}

export class HeaderReader {
  /** The heading of the time of day, if the file has its dates in another column. */
  #clock: string | undefined;
  /** The two `--time-column` flags name the time of day first. */
  #isClockFirst = false;
  readonly #timeNames: readonly string[];
  #firstNames: readonly string[] | undefined;

  constructor(
    private readonly flags: ImportFlags,
    private readonly documents: Documents,
    private readonly topicNames: readonly string[],
  ) {
    const own = documents.timeColumns.map(({ name }) => name);
    const names = flags.timeColumn ? [flags.timeColumn] : [...TIME_NAMES, ...own, "_received_at"];
    this.#timeNames = names.map(keyOf);
  }

  /** Returns undefined if the cells are no header. */
  read(written: readonly string[]): CsvHeader | undefined {
    const cells = this.#withEmptyNamed(written);
    const names = numbered(cells.slice(0, cells.findLastIndex(Boolean) + 1));
    const short = names.map((it) =>
      this.topicNames.includes(it.toLowerCase()) ? it.toLowerCase() : keyOf(it)
    );
    const time = this.#timeOf(names, short);
    if (time === undefined || names.filter(Boolean).length < 2) return undefined;
    this.#firstNames ??= names;
    if (names[time[0]] === NO_HEADING && !this.#isLikeHeader(names)) return undefined;
    const keys = names.map((name, i) =>
      !time.includes(i) && this.#needsBrackets(name, short[i], name === cells[i] ? short : [])
        ? name.toLowerCase()
        : short[i]
    );
    // InfluxDB 1 begins each line with the measurement, and may follow it with all tags in one cell.
    if (keys[0] === "name" && /^(time|tags)$/.test(keys[1]) && !this.documents.columnOf("name")) {
      keys[0] = this.topicNames.includes("name") ? "name" : "measurement";
    }
    const isTag = (i: number) =>
      /^_(?!value$)/.test(keys[i]) || this.topicNames.includes(keys[i]) ||
      keys.includes("_field") ||
      ["measurement", "tags", "topic"].includes(keys[i]);
    const others = [...keys.keys()].filter((i) =>
      keys[i] !== "" && !time.includes(i) &&
      !(keys.includes("_field") && FLUX_NAMES.includes(keys[i]))
    );
    // Each of several times may belong to other cells of the line.
    const twice = time.find((i) => cells.lastIndexOf(names[i]) > i);
    if (twice !== undefined && this.flags.timeColumn === undefined) {
      throw new ImportStopped(
        `the header has ${cited(names[twice])} twice; choose with --time-column`,
      );
    }
    const { true: tags = [], false: fields = [] } = Object.groupBy(others, (i) => `${isTag(i)}`);
    return { names, keys, time, tags, fields };
  }

  /**
   * Looks for the time of day of bare dates. It is under their own heading with other brackets. If
   * several dates have a time of their name, such as "End date" and "End time", it is that one. Or else
   * it is in the next cell, since a lone "Run time" may be a duration.
   */
  learnClock({ names, time: [date], fields }: CsvHeader, rows: readonly string[][]): void {
    const { documents } = this;
    const dated = rows.filter((cells) => /^\d/.test(cells[date] ?? ""));
    if (this.flags.clockColumn !== undefined) {
      this.#isClockFirst =
        2 * dated.filter((it) => TIME_OF_DAY.test(it[date])).length > dated.length;
      return;
    }
    if (dated.some((cells) => cells[date].includes(":"))) return;
    // "Start [time]" fits the same column as "Start [date]", and is no value for it.
    const columnsOfTime = [undefined, documents.columnOf(names[date]), ...documents.timeColumns];
    const isClock = (i: number) =>
      columnsOfTime.includes(documents.columnOf(names[i])) &&
      dated.some((cells) => !/^\d{9}/.test(cells[date]) && TIME_OF_DAY.test(cells[i]));
    const clocksUnder = (key: string | undefined) =>
      fields.filter((i) => keyOf(names[i]) === key && isClock(i));
    const own = clocksUnder(keyOf(names[date]));
    const clockKeys = new Set(names.map(keyOf).map(clockKeyFor));
    const paired = fields.filter((i) => clockKeys.has(keyOf(names[i])) && isClock(i));
    const hasPairs = new Set(paired.map((i) => keyOf(names[i]))).size > 1;
    const alike = hasPairs ? clocksUnder(clockKeyFor(keyOf(names[date]))) : [];
    const next = clocksUnder(keyOf(names[date + 1] ?? ""));
    const ofNext = next.includes(date + 1) ? partnerOf(date, next, names) ?? date + 1 : undefined;
    const clock = own.find((i) => i > date) ?? own[0] ??
      partnerOf(date, alike, names) ?? alike.find((i) => i === date + 1) ?? alike[0] ?? ofNext;
    this.#clock = clock === undefined ? undefined : names[clock];
  }

  /** Names the first empty heading if a flag asks for it, or two for the date and the time of day. */
  #withEmptyNamed(cells: readonly string[]): readonly string[] {
    const { timeColumn, clockColumn, columns = [] } = this.flags;
    let left = [timeColumn, clockColumn].filter((it) => it === NO_HEADING).length ||
      columns.filter(([heading]) => heading === NO_HEADING).length;
    if (left === 0 || cells.includes(NO_HEADING)) return cells;
    return cells.map((cell) => cell === "" && left-- > 0 ? NO_HEADING : cell);
  }

  /** An empty cell does not show a header, since a row that lacks its time has one too. */
  #isLikeHeader(names: readonly string[]): boolean {
    const first = this.#firstNames!;
    return `${names}` === `${first}` ||
      names.some((it) =>
        /\p{L}/u.test(it) && keyOf(it) !== NO_HEADING &&
        (first.includes(it) || this.documents.columnOf(it))
      );
  }

  /** @param rivals the keys of the header, with this one */
  #needsBrackets(name: string, key: string, rivals: readonly string[]): boolean {
    const { columns = [] } = this.flags;
    const isChosen = columns.some(([heading]) => heading === name);
    const hasRival = rivals.indexOf(key) !== rivals.lastIndexOf(key);
    if (!this.topicNames.includes(key)) return isChosen || hasRival;
    // Headings may take turns in a level of the topic, unless --column has chosen among them.
    return isChosen && hasRival || columns.some(([heading]) => heading.toLowerCase() === key);
  }

  #timeOf(names: readonly string[], keys: readonly string[]): number[] | undefined {
    const key = this.#timeNames.find((name) => keys.includes(name));
    if (key === undefined) return undefined;
    const { timeColumn, clockColumn } = this.flags;
    const main = positionOf(timeColumn, names) ?? keys.indexOf(key);
    const others = (key: string) => [...keys.keys()].filter((i) => i !== main && keys[i] === key);
    if (clockColumn === MIDNIGHT) return [main];
    if (clockColumn !== undefined) {
      const second = positionOf(clockColumn, names.with(main, "")) ?? others(keyOf(clockColumn))[0];
      if (second === undefined) return clockColumn === timeColumn ? [main] : undefined;
      return this.#isClockFirst ? [second, main] : [main, second];
    }
    const dates = key === "time" ? others("date") : [];
    if (dates.length > 0) return [partnerOf(main, dates, names) ?? dates[0], main];
    if (this.#clock === undefined) return [main];
    const clocks = others(keyOf(this.#clock));
    const clock = clocks.find((i) => names[i] === this.#clock) ?? clocks[0];
    return clock === undefined ? [main] : [main, clock];
  }
}

/** Ignores case only if no heading is written exactly so. */
function positionOf(heading: string | undefined, names: readonly string[]): number | undefined {
  const at = names.includes(heading!)
    ? names.indexOf(heading!)
    : names.findIndex((it) => it.toLowerCase() === heading?.toLowerCase());
  return at < 0 ? undefined : at;
}

/** Returns "end time" for "end date", and undefined for a key that names no date. */
function clockKeyFor(key: string): string | undefined {
  const clockKey = key.replace(/(?<!up)date/, "time");
  return clockKey === key ? undefined : clockKey;
}

/** "Time (UTC)" goes with "Date (UTC)", and "Time" with "Date" if there are several times. */
function partnerOf(at: number, among: number[], names: readonly string[]): number | undefined {
  const brackets = bracketsOf(names[at]);
  const isAlone = names.filter((it) => keyOf(it) === keyOf(names[at])).length === 1;
  if (brackets === "" && isAlone) return undefined;
  return among.find((i) => bracketsOf(names[i]) === brackets);
}

export function headingsOf({ names, keys, time, tags, fields }: CsvHeader): FileHeading[] {
  const plainTags = tags.filter((i) => !["_field", "tags"].includes(keys[i]));
  return [
    ...time.map((i) => ({ name: names[i], isTime: true })),
    ...plainTags.map((i) => ({ name: names[i], tag: tagName(keys[i]) })),
    ...fields.map((i) => ({ name: names[i] })),
  ];
}

/** Calls the second of two equal headings `temp (2)`, or the next name that the file lacks. */
function numbered(headings: readonly string[]): string[] {
  const written = new Set(headings);
  const lastNumbers = new Map<string, number>();
  return headings.map((heading) => {
    let n = (lastNumbers.get(heading) ?? 0) + 1;
    while (n > 1 && written.has(`${heading} (${n})`)) n++;
    lastNumbers.set(heading, n);
    return n === 1 || heading === "" ? heading : `${heading} (${n})`;
  });
}
