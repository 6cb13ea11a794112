/** Reads the times of a file, which people and spreadsheets write in many ways. */
import type { TimeOptions } from "../config/ingest/table.ts";
import { Zone } from "../platform/time/buckets.ts";
import { MONTHS, timeOfNumber, timeOfText } from "../storage/tables/times.ts";
import { isAbbreviation, splitAbbreviation, ZoneAbbreviations } from "./abbreviations.ts";
import { DottedOrder, Steadiness } from "./date_order.ts";
import { cited, DATE_ORDERS, ImportStopped } from "./reading.ts";
import type { DateOrder, ImportFlags, ImportRemark } from "./reading.ts";
import { DAY_MS, RepeatedHour } from "./repeated_hour.ts";
import { offsetIn } from "./heading_offset.ts";
import { IntervalChain } from "./intervals.ts";

const DATE = /^(\d{1,4}|[A-Z]{3,9})([-/. ]) ?(\d\d?|[A-Z]{3,9})[-/., ] ?(\d{1,4})(?![\d:])/;
const CLOCK = /^(?:[T, ]+(\d\d?):(\d\d)(?::(\d\d)([.,]\d+)?)? ?(?:([AP])M)?)? *(.*)$/;
const WITHOUT_ZONE = /^[\d-]{10}T[\d:]{8}$/;

/** As a Unix time, 202603011400 would be one of 1976. */
const COMPACT = /^(20\d\d)(\d\d)(\d\d)(?:(\d\d)(\d\d)(\d\d)?)?$/;

/** 2020010100 is also a Unix time of 2034, so it needs `--date-order ymd`. */
export const COMPACT_HOUR = /^(19\d\d|20\d\d)(0\d|1[0-2])([0-3]\d)([0-2]\d)$/;

/** The hour of `24:00`, also as a column's format or a compact time writes it. */
const END_OF_DAY =
  /(?<=^(?=24:)|[T\s_]|,(?=24:)|^20\d{6}(?=\d+$))24(?=[:.]?00([:.]?00([.,]0+)?)?(?![\d:.,]| ?[AP]M\b))/i;

const HOUR_MS = 3_600_000;

/** Reads a Unix time in any unit. Nanoseconds are cut and not rounded, so they stay in their day. */
export function timeOfDigits(digits: string): number | null {
  return timeOfNumber(Number(/^\d{19}$/.test(digits) ? digits.slice(0, -6) : digits), undefined);
}

export class TimeReader {
  /** The zone of the flag, or else of the column. */
  readonly #zone: Zone | undefined;
  #abbreviations: ZoneAbbreviations | undefined;
  #heading = "";
  /** The offset that the heading names, in milliseconds. */
  #offset: number | undefined;
  #order: ImportFlags["dateOrder"];
  #last = NaN;
  #falling = false;
  #isLearning = true;
  readonly #repeated = new RepeatedHour();
  readonly #orders = DATE_ORDERS.map((order) => new Steadiness(order));
  /** The last date that `learn` has seen, and its midnight under each order. */
  #date: RegExpExecArray | undefined;
  #midnights: number[] = [];
  /** The last of the dates on which the orders differ most. A warning quotes it. */
  #example: RegExpExecArray | undefined;
  readonly #dotted = new DottedOrder();
  readonly #intervals = new IntervalChain();
  /** The first time that is plainly an interval. */
  #interval: string | undefined;

  /** @param column the options of the table's column, if the file's times are in that column */
  constructor(
    private readonly flags: ImportFlags,
    private readonly remark: ImportRemark,
    private readonly column: TimeOptions = {},
  ) {
    const zone = flags.timeZone ?? column.timeZone;
    this.#zone = zone === undefined ? undefined : new Zone(zone);
    this.#order = flags.dateOrder;
  }

  /** The heading of the times that follow. Its offset counts if nothing else gives a zone. */
  get heading(): string {
    return this.#heading;
  }

  set heading(text: string) {
    if (text === this.#heading) return;
    const zone = offsetIn(text);
    this.#heading = text;
    this.#offset = zone === undefined ? undefined : new Zone(zone).offsetAt(0).ms;
  }

  /** Takes each time of the file in turn, to find the order of its dates and of its lines. */
  learn(text: string, tags: ReadonlyMap<string, string>): void {
    if (this.#intervals.add(text) && this.#looksLikeTime(text)) this.#interval ??= text;
    const split = splitAbbreviation(text);
    try {
      if (this.#zone && this.#zone.name !== "UTC" && !split) this.read(text, tags);
    } catch (error) {
      // A later line may show the order of the dates. If none does, the next pass stops here.
      if (!(error instanceof ImportStopped)) throw error;
    }
    if (this.flags.dateOrder || /^\d{4}/.test(text)) return;
    if (this.#fitsFormat(text) || split && this.#fitsFormat(split[0])) return;
    const { date, clock } = partsOf(text) ?? {};
    if (date === undefined || /^\D/.test(text)) return;
    const isNew = date[0] !== this.#date?.[0];
    if (isNew) this.#learnDate(date);
    const ms = Date.parse(`1970-01-01T${clock!.slice(0, 8)}Z`) || 0;
    this.#orders.forEach((order, i) => order.add(this.#midnights[i] + ms, isNew));
  }

  #learnDate(date: RegExpExecArray): void {
    this.#date = date;
    this.#learnOrder(date);
    this.#midnights = DATE_ORDERS.map((it) =>
      timeOfText(`${dayOf(date, it)}T00:00:00Z`, {}) ?? NaN
    );
    if (DottedOrder.covers(date)) {
      this.#dotted.add(date[0], (it) => !Number.isNaN(this.#midnights[DATE_ORDERS.indexOf(it)]));
    }
    if (readingsOf(date) >= readingsOf(this.#example ?? date)) this.#example = date;
  }

  /** @throws ImportStopped if what `learn` has seen speaks against the guessed order, or shows intervals */
  endLearning(): void {
    if (this.#interval !== undefined) {
      throw new ImportStopped(
        `its times are intervals, such as ${cited(this.#interval)}; ` +
          `keep only their starts or their ends, as in ${cited(this.#interval.slice(0, -6))}`,
      );
    }
    this.#isLearning = false;
    this.#last = NaN;
    this.#falling = false;
    this.#repeated.rewind();
    const date = this.#example;
    const guess = date && this.#orders.find(({ order }) => order === this.#orderOf(date));
    if (!date || !guess) return;
    const isDotted = DottedOrder.covers(date);
    if (isDotted && guess.order === "mdy") {
      const what = "Headings whose dates are read month first, as with --date-order mdy";
      const advice = "if that date is a slip, use --date-order dmy";
      return this.remark(what, `that of ${cited(this.#dotted.proof!)}; ${advice}`);
    }
    const rivals = guess.rivals(this.#orders);
    const steadier = rivals.find((rival) => rival.isSteadierThan(guess));
    if (steadier !== undefined && !isDotted) {
      throw new ImportStopped(
        `its dates run steadily as ${steadier.order}, and jump as ${guess.order}; add ` +
          `--date-order ${steadier.order}, or --date-order ${guess.order} if the jumps are right`,
      );
    }
    const day = dayOf(date, guess.order);
    const others = rivals.map(({ order }) => order).filter((order) => dayOf(date, order) !== day);
    if (others.length === 0) return;
    const what = `Headings whose dates also fit --date-order ${others.join(" or ")}`;
    this.remark(what, `that of ${cited(date[0])}, which is read as ${day}`);
  }

  /**
   * Returns null if `text` is no time.
   * @param tags tell the series apart, for the hour that occurs twice in autumn
   * @throws ImportStopped if the time is ambiguous
   */
  read(text: string, tags: ReadonlyMap<string, string>): number | null {
    const at = this.#read(text, (local) => this.#placed(local, text, tags));
    if (at !== null || this.#zone === undefined) return at;
    const [time, abbreviation] = splitAbbreviation(text) ?? [];
    if (time === undefined || !isAbbreviation(abbreviation!)) return null;
    return this.#read(time, (local) => this.#abbreviated(this.#zone!, local, abbreviation!, text));
  }

  /**
   * @param texts the ways to take one time from its cells, which all end alike
   * @throws ImportStopped if it needs a zone for its abbreviation, and none is given
   */
  requireZoneFor(texts: readonly string[]): void {
    if (this.#zone || !isAbbreviation(splitAbbreviation(texts[0])?.[1] ?? "")) return;
    if (texts.some((text) => this.#read(text, () => 0) !== null)) return;
    const fault = texts.map((text) => this.zoneFault(text)).findLast(Boolean);
    if (fault) throw new ImportStopped(fault);
  }

  /** Says what to do if `text` is unreadable because of the letters that end it. */
  zoneFault(text: string): string | undefined {
    const [time, letters] = splitAbbreviation(text) ?? [];
    if (time === undefined || !this.#looksLikeTime(time)) return undefined;
    const start = `the time ${cited(text)} ends in ${letters}`;
    if (!isAbbreviation(letters!)) {
      if (!time.includes(":")) return undefined;
      return `${start}, which is no known zone; remove that, and name the zone with --time-zone`;
    }
    if (this.#zone === undefined) {
      return `${start}; add --time-zone with a zone that uses it, in the form Europe/Berlin`;
    }
    // With a zone that uses it, the fault lies in the rest of the time.
    if (this.#read(time, () => 0) === null) return undefined;
    return `${start}, which ${this.#zone.name} does not use; give --time-zone a zone that does`;
  }

  /** Returns true if `text` is a time, even if it still needs a zone or an order for its date. */
  isTime(text: string): boolean {
    try {
      return this.#read(splitAbbreviation(text)?.[0] ?? text, () => 0) !== null;
    } catch (error) {
      if (error instanceof ImportStopped) return true;
      throw error;
    }
  }

  /** The hour's end counts too, since a meter that stamps the ends of intervals writes it twice. */
  isInRepeatedHour(at: number): boolean {
    const zone = this.#zone;
    return zone !== undefined &&
      zone.offsetAt(at - HOUR_MS - 1).ms > zone.offsetAt(at + HOUR_MS).ms;
  }

  #looksLikeTime(text: string): boolean {
    return partsOf(text) !== undefined || COMPACT.test(text) || this.#fitsFormat(text);
  }

  #fitsFormat(text: string): boolean {
    return this.column.format !== undefined &&
      this.#formatted(this.#startOfDay(text) ?? text, "UTC") !== null;
  }

  /** Returns the text with `00:00` in place of `24:00`, or undefined if it has another time. */
  #startOfDay(text: string): string | undefined {
    if (!text.includes("24")) return undefined;
    if (this.column.unit !== undefined && /^[\d.,]+$/.test(text)) return undefined;
    if (this.flags.dateOrder === "ymd" && COMPACT_HOUR.exec(text)?.[4] === "24") {
      return `${text.slice(0, -2)}00`;
    }
    return END_OF_DAY.test(text) ? text.replace(END_OF_DAY, "00") : undefined;
  }

  /** @param place gives the moment of a local time */
  #read(text: string, place: (local: number) => number | null): number | null {
    const start = this.#startOfDay(text);
    if (start === undefined) return this.#parse(text, place);
    // The day is added to the local time, since it may have 23 or 25 hours.
    let isLocal = false;
    const at = this.#parse(start, (local) => {
      isLocal = true;
      return place(local + DAY_MS);
    });
    return at === null || isLocal ? at : at + DAY_MS;
  }

  #parse(text: string, place: (local: number) => number | null): number | null {
    const { unit } = this.column;
    const zoned = this.#formatted(text, undefined);
    if (zoned !== null) return zoned;
    const formatted = this.#formatted(text, "UTC");
    if (formatted !== null && (this.#zone || this.#offset !== undefined)) return place(formatted);
    const hourly = this.flags.dateOrder === "ymd" && COMPACT_HOUR.exec(text);
    const compact = unit === undefined && (hourly || COMPACT.exec(text));
    if (compact) {
      const [, year, month, day, hour = "00", minute = "00", second = "00"] = compact;
      text = `${year}-${month}-${day} ${hour}:${minute}:${second}`;
    } else if (/^\d+([.,]\d+)?$/.test(text)) {
      const digits = text.replace(",", ".");
      return unit === undefined ? timeOfDigits(digits) : timeOfNumber(Number(digits), unit);
    }
    const iso = this.#iso(text);
    if (iso === undefined) return null;
    const at = WITHOUT_ZONE.test(iso) ? null : timeOfText(iso, {});
    const local = at === null ? timeOfText(iso, { timeZone: "UTC" }) : null;
    return local === null ? at : place(local);
  }

  #placed(local: number, text: string, tags: ReadonlyMap<string, string>): number {
    if (this.#zone === undefined) {
      if (this.#offset !== undefined) return local - this.#offset;
      const advice = "add --time-zone UTC, --time-zone Europe/Berlin or the like";
      throw new ImportStopped(`the time ${cited(text)} has no zone; ${advice}`);
    }
    const at = this.#moment(this.#zone, local, text, tags);
    if (this.#offset !== undefined && at !== local - this.#offset && !this.#isLearning) {
      this.remark(
        `Times read in the zone ${this.#zone.name}, although their heading "${this.#heading}" ` +
          "gives another offset",
        cited(text),
      );
    }
    return at;
  }

  #abbreviated(zone: Zone, local: number, abbreviation: string, text: string): number | null {
    this.#abbreviations ??= new ZoneAbbreviations(zone.name);
    const at = this.#abbreviations.momentOf(local, abbreviation);
    if (at !== undefined && at + zone.offsetAt(at).ms !== local) {
      const what = `Times read by their abbreviation, although ${zone.name} had another one then`;
      this.remark(what, cited(text));
    }
    return at ?? null;
  }

  #formatted(text: string, timeZone: string | undefined): number | null {
    const { format } = this.column;
    return format === undefined ? null : timeOfText(text, { format, timeZone });
  }

  #iso(text: string): string | undefined {
    const { date, clock } = partsOf(text) ?? {};
    if (date === undefined) return undefined;
    this.#learnOrder(date);
    const order = this.#orderOf(date);
    if (order === undefined && Number(date[1]) !== Number(date[3])) {
      throw new ImportStopped(
        `${cited(date[0])} may begin with the day or the month; ` +
          "add --date-order dmy or --date-order mdy, or ymd if it begins with the year",
      );
    }
    return `${dayOf(date, order ?? "dmy")}T${clock}`;
  }

  #learnOrder([, first, , second]: RegExpExecArray): void {
    if (first.length > 2 || Number(first) > 12 === Number(second) > 12) return;
    this.#order ??= Number(first) > 12 ? "dmy" : "mdy";
  }

  #orderOf(date: RegExpExecArray): DateOrder | undefined {
    const [, a, mark, b] = date;
    const { dateOrder } = this.flags;
    if (/^\d{4}/.test(a)) return "ymd";
    if (/^\D/.test(a)) return "mdy";
    if (/^\D/.test(b)) return dateOrder === "ymd" ? "ymd" : "dmy";
    if (DottedOrder.covers(date)) return dateOrder ?? this.#dotted.order;
    return dateOrder ?? (mark === "." ? "dmy" : this.#order);
  }

  #moment(zone: Zone, local: number, text: string, tags: ReadonlyMap<string, string>): number {
    const offsets = [zone.offsetAt(local - DAY_MS).ms, zone.offsetAt(local + DAY_MS).ms];
    const moments = [...new Set(offsets)].map((ms) => local - ms)
      .filter((at) => at + zone.offsetAt(at).ms === local);
    if (moments.length < 2) {
      if (local !== this.#last) this.#falling = local < this.#last;
      this.#last = local;
    }
    if (moments.length === 0 && !this.#isLearning) {
      this.remark(`Times that ${zone.name} skips in spring, read as winter time`, cited(text));
    }
    if (offsets[0] <= offsets[1]) return moments[0] ?? local - offsets[0];
    const series = JSON.stringify([...tags.values()]);
    const { at, isGuess } = this.#repeated.place(series, local, moments, this.#falling);
    if (moments.length === 2 && !this.#isLearning) {
      const how = isGuess ? "which may be an hour off" : "placed by the order of the lines";
      this.remark(`Times that occur twice in autumn, ${how}`, cited(text));
    }
    return at;
  }
}

/** Splits a time into its date as written, and the rest as ISO 8601 writes it. */
function partsOf(written: string): { date: RegExpExecArray; clock: string } | undefined {
  const text = written.toUpperCase().replace(/\s+/g, " ")
    .replace(/^(20\d\d)(\d\d)(\d\d)(?= \d\d?:)/, "$1-$2-$3");
  const date = DATE.exec(text);
  const clock = date && CLOCK.exec(text.slice(date[0].length));
  if (!clock) return undefined;
  const [, hours = "0", minute = "00", second = "00", fraction = "", half, zone] = clock;
  const hour = half === undefined ? hours : Number(hours) % 12 + (half === "P" ? 12 : 0);
  return { date, clock: `${two(hour)}:${minute}:${second}${fraction}${zone}` };
}

function dayOf([, a, , b, c]: RegExpExecArray, order: DateOrder): string {
  const [year, month, day] = { dmy: [c, b, a], mdy: [c, a, b], ymd: [a, b, c] }[order];
  const named = /^\d/.test(month) ? month : MONTHS.split(" ").indexOf(month.slice(0, 3)) + 1;
  return `${year.length === 2 ? `20${year}` : year}-${two(named)}-${two(day)}`;
}

/** Returns how many different days the orders make of a date. */
function readingsOf(date: RegExpExecArray): number {
  return new Set(DATE_ORDERS.map((order) => dayOf(date, order))).size;
}

function two(number: string | number): string {
  return `${number}`.padStart(2, "0");
}
