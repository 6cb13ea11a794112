/** Reads the times of a file, which people and spreadsheets write in many ways. */
import type { TimeOptions } from "../config/ingest/table.ts";
import { Zone } from "../platform/time/buckets.ts";
import { MONTHS, timeOfNumber, timeOfText } from "../storage/tables/times.ts";
import { cited, type ImportFlags, ImportStopped } from "./reading.ts";

const DAY_MS = 24 * 3_600_000;

/** Limits the memory of the series that are followed through a repeated hour. */
const MOST_SERIES = 10_000;

const DATE = /^(\d{1,4}|[A-Z]{3,9})([-/. ]) ?(\d\d?|[A-Z]{3,9})[-/., ] ?(\d{1,4})(?![\d:])/;
const CLOCK = /^(?:[T, ]+(\d\d?):(\d\d)(?::(\d\d)([.,]\d+)?)? ?(?:([AP])M)?)? *(.*)$/;

/** As a Unix time, 202603011400 would be one of 1976. */
const COMPACT = /^(20\d\d)(\d\d)(\d\d)(?:(\d\d)(\d\d)(\d\d)?)?$/;

/** Reads a Unix time in any unit. Nanoseconds are cut and not rounded, so they stay in their day. */
export function timeOfDigits(digits: string): number | null {
  return timeOfNumber(Number(/^\d{19}$/.test(digits) ? digits.slice(0, -6) : digits), undefined);
}

export class TimeReader {
  readonly #zone: Zone | undefined;
  #order: ImportFlags["dateOrder"];
  #last = NaN;
  #falling = false;
  /** The last time that each series had in an hour that occurs twice. */
  readonly #repeated = new Map<string, number>();

  /** @param column the options of the table's column, if the file's times are in that column */
  constructor(private readonly flags: ImportFlags, private readonly column: TimeOptions = {}) {
    const zone = flags.timeZone ?? column.timeZone;
    this.#zone = zone === undefined ? undefined : new Zone(zone);
    this.#order = flags.dateOrder;
  }

  /** Notes the order of day and month, if `text` can be read in one way only. */
  learn(text: string): void {
    const [, first, , second] = DATE.exec(text) ?? [];
    if (!(first?.length <= 2) || Number(first) > 12 === Number(second) > 12) return;
    this.#order ??= Number(first) > 12 ? "dmy" : "mdy";
  }

  /**
   * Returns null if `text` is no time.
   * @param tags tell the series apart, for the hour that occurs twice in autumn
   * @throws ImportStopped if the time is ambiguous
   */
  read(text: string, tags: ReadonlyMap<string, string>): number | null {
    const { format, unit } = this.column;
    const timeZone = this.#zone?.name;
    const formatted = format === undefined ? null : timeOfText(text, { format, timeZone });
    if (formatted !== null) return formatted;
    const compact = unit === undefined && COMPACT.exec(text);
    if (compact) {
      const [, year, month, day, hour = "00", minute = "00", second = "00"] = compact;
      text = `${year}-${month}-${day} ${hour}:${minute}:${second}`;
    } else if (/^\d+([.,]\d+)?$/.test(text)) {
      const digits = text.replace(",", ".");
      return unit === undefined ? timeOfDigits(digits) : timeOfNumber(Number(digits), unit);
    }
    const iso = this.#iso(text.toUpperCase().replace(/\s+/g, " "));
    if (iso === undefined) return null;
    const at = timeOfText(iso, {});
    const local = at === null ? timeOfText(iso, { timeZone: "UTC" }) : null;
    if (local === null) return at;
    if (this.#zone !== undefined) return this.#moment(this.#zone, local, tags);
    throw new ImportStopped(
      `the time ${
        cited(text)
      } has no zone; add --time-zone UTC, --time-zone Europe/Berlin or the like`,
    );
  }

  #iso(text: string): string | undefined {
    const date = DATE.exec(text);
    const clock = date && CLOCK.exec(text.slice(date[0].length));
    if (!clock) return undefined;
    const [year, month, day] = this.#dateOf(date);
    const [, hours = "0", minute = "00", second = "00", fraction = "", half, zone] = clock;
    const hour = half === undefined ? hours : Number(hours) % 12 + (half === "P" ? 12 : 0);
    const two = (number: string | number) => `${number}`.padStart(2, "0");
    const named = /^\d/.test(month) ? month : MONTHS.split(" ").indexOf(month.slice(0, 3)) + 1;
    return `${year.length === 2 ? `20${year}` : year}-${two(named)}-${two(day)}` +
      `T${two(hour)}:${minute}:${second}${fraction}${zone}`;
  }

  #dateOf([date, a, mark, b, c]: RegExpExecArray): [year: string, month: string, day: string] {
    if (/^\d{4}/.test(a)) return [a, b, c];
    if (/^\D/.test(a)) return [c, a, b];
    if (/^\D/.test(b) || mark === "." && this.flags.dateOrder === undefined) return [c, b, a];
    this.learn(date);
    if (this.#order === undefined && Number(a) !== Number(b)) {
      throw new ImportStopped(
        `${
          cited(date)
        } may begin with the day or the month; add --date-order dmy or --date-order mdy`,
      );
    }
    return this.#order === "mdy" ? [c, a, b] : [c, b, a];
  }

  /** A local time that occurs twice is the one that continues its series in the file's direction. */
  #moment(zone: Zone, local: number, tags: ReadonlyMap<string, string>): number {
    const offsets = [zone.offsetAt(local - DAY_MS).ms, zone.offsetAt(local + DAY_MS).ms];
    const moments = offsets.map((ms) => local - ms)
      .filter((at) => at + zone.offsetAt(at).ms === local);
    if (moments.length < 2 || moments[0] === moments[1]) {
      if (local !== this.#last) this.#falling = local < this.#last;
      this.#last = local;
      return moments[0] ?? local - offsets[0];
    }
    const [first, second] = this.#falling ? moments.reverse() : moments;
    const series = JSON.stringify([...tags.values()]);
    const last = this.#repeated.get(series) ?? NaN;
    const passed = (this.#falling ? last <= first : last >= first) &&
      Math.abs(last - first) < DAY_MS;
    if (this.#repeated.size === MOST_SERIES) this.#repeated.clear();
    this.#repeated.set(series, passed ? second : first);
    return passed ? second : first;
  }
}
