/**
 * Divides time into buckets that follow the local time and calendar of a time zone. All times are
 * milliseconds since 1970.
 */

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const UNIT_MS: Readonly<Record<string, number>> = {
  s: 1000,
  m: 60_000,
  h: HOUR,
  d: DAY,
  w: 7 * DAY,
};
const UNIT_MONTHS: Readonly<Record<string, number>> = { mo: 1, y: 12 };
const FIRST_MONDAY = 4 * DAY;
const MOST_EDGES_KEPT = 10_000;
const WIDTH = /^([1-9]\d{0,3})(s|m|h|d|w|mo|y)$/;

/** Valid times cover the years 0 to 9999. */
export const EARLIEST = -62_167_219_200_000;
export const LATEST = 253_402_300_800_000;

export function widthFault(text: string): string | undefined {
  return WIDTH.test(text)
    ? undefined
    : "is no width of a bucket; write 30s, 15m, 1h, 1d, 1w, 1mo, 1y or the like";
}

export function zoneFault(text: string): string | undefined {
  try {
    if (text !== "UTC") zoned(0, text);
    return undefined;
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    return "is no time zone; write UTC, or a name such as Europe/Berlin";
  }
}

/** Returns the zone `+02:00` for `GMT+02:00`, `UTC+2` or the like. The sign is not that of POSIX. */
export function zoneOfOffset(text: string): string | undefined {
  const [, sign, hours, minutes = "00"] =
    /^(?:UTC|GMT)? ?([-+−–]) ?(\d\d?)(?::?([0-5]\d))?$/i.exec(text) ?? [];
  if (sign === undefined || Number(hours) > 14) return undefined;
  return `${sign === "+" ? "+" : "-"}${hours.padStart(2, "0")}:${minutes}`;
}

function zoned(at: number, zone: string): Temporal.ZonedDateTime {
  return new Temporal.ZonedDateTime(BigInt(Math.floor(at)) * 1_000_000n, zone);
}

/** A period in which a time zone has a constant UTC offset. */
interface OffsetPeriod {
  readonly from: number;
  readonly to: number;
  readonly ms: number;
  readonly text: string;
  /** What local clocks showed just before this UTC offset took effect, in milliseconds. */
  readonly shownBefore: number;
}

/**
 * A time zone with a cache of its UTC offsets. Looking up an offset would otherwise cost more than
 * all other work on a database row.
 */
export class Zone {
  readonly #known: OffsetPeriod[] = [];

  constructor(readonly name: string) {}

  offsetAt(at: number): OffsetPeriod {
    for (const known of this.#known) if (known.from <= at && at < known.to) return known;
    const moment = zoned(at, this.name);
    const from = zoned(at + 1, this.name).getTimeZoneTransition("previous")?.epochMilliseconds;
    const stretch = {
      from: from ?? -Infinity,
      shownBefore: from === undefined
        ? -Infinity
        : from - 1 + zoned(from - 1, this.name).offsetNanoseconds / 1e6,
      to: moment.getTimeZoneTransition("next")?.epochMilliseconds ?? Infinity,
      ms: moment.offsetNanoseconds / 1e6,
      text: this.name === "UTC" ? "Z" : moment.offset,
    };
    if (this.#known.unshift(stretch) > 16) this.#known.pop();
    return stretch;
  }

  /**
   * If daylight saving repeats the local time, returns its first occurrence. If daylight saving
   * skips it, returns the moment of the clock change.
   */
  momentOf(local: number): number {
    const at = zoned(local, "UTC").toPlainDateTime().toZonedDateTime(this.name).epochMilliseconds;
    const { from, ms } = this.offsetAt(at);
    return at + ms > local ? from : at;
  }

  text(at: number): string {
    const { ms, text } = this.offsetAt(at);
    return new Date(at + ms).toISOString().slice(0, -1) + text;
  }
}

/**
 * A bucket starts when the local clocks reach its boundary or jump over it, so a day can have 23 or
 * 25 hours. When the clocks go back, a boundary can occur twice. Both occurrences start a bucket if
 * the width is at most an hour; for larger widths only the first does.
 */
export class Buckets {
  readonly #ms: number;
  readonly #months: number;
  readonly #origin: number;
  readonly #withinHours: boolean;
  readonly #moments = new Map<number, number>();

  constructor(width: string, private readonly zone: Zone) {
    const [, count, unit] = WIDTH.exec(width)!;
    this.#months = Number(count) * (UNIT_MONTHS[unit] ?? 0);
    this.#ms = Number(count) * (UNIT_MS[unit] ?? UNIT_MONTHS[unit] * 30 * DAY);
    this.#origin = unit === "w" ? FIRST_MONDAY : 0;
    this.#withinHours = this.#ms <= HOUR;
  }

  /** Days and months vary in length. */
  get widthMs(): number {
    return this.#ms;
  }

  start(at: number): number {
    if (!this.#withinHours) return this.#wideEdge(at, 0);
    const { from, ms, shownBefore } = this.zone.offsetAt(at);
    const local = this.#localEdge(at + ms, 0);
    if (local - ms >= from) return local - ms;
    return local > shownBefore ? from : this.start(from - 1);
  }

  end(at: number): number {
    if (!this.#withinHours) return this.#wideEdge(at, 1);
    const { to, ms } = this.zone.offsetAt(at);
    const end = this.#localEdge(at + ms, 1) - ms;
    if (end < to) return end;
    return this.start(to) === to ? to : this.end(to);
  }

  #wideEdge(at: number, further: number): number {
    const { ms, shownBefore } = this.zone.offsetAt(at);
    const local = this.#localEdge(Math.max(at + ms, shownBefore), further);
    let moment = this.#moments.get(local);
    if (moment === undefined) {
      moment = this.zone.momentOf(local);
      if (this.#moments.size >= MOST_EDGES_KEPT) this.#moments.clear();
      this.#moments.set(local, moment);
    }
    return moment;
  }

  #localEdge(local: number, further: number): number {
    if (this.#months === 0) {
      return (Math.floor((local - this.#origin) / this.#ms) + further) * this.#ms + this.#origin;
    }
    const date = new Date(local);
    const month = (date.getUTCFullYear() - 2000) * 12 + date.getUTCMonth();
    return Date.UTC(2000, (Math.floor(month / this.#months) + further) * this.#months);
  }
}
