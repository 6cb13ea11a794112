/** Places the local times that occur twice in autumn. It is given each time of a file in two passes. */

export const DAY_MS = 24 * 3_600_000;

/** Limits the memory. A series counts once for each autumn. */
const MOST_SERIES = 50_000;

/** What the first pass has found out about one series in one autumn. */
interface HourSurvey {
  /** The signs of the steps between the guessed moments. Several speak against the guess. */
  readonly signs: Set<number>;
  turns: boolean;
  /** The most lines in a row with one local time. An odd number cannot be split evenly. */
  mostLines: number;
}

const tellsHours = ({ turns, mostLines }: HourSurvey) => turns || mostLines % 2 === 0;

class SeriesClock {
  /** The last local time, and how many lines had it. */
  local = NaN;
  #lines = 1;
  /** How many lines share one moment. Further ones with that local time are of the other hour. */
  #together = 1;
  #turned = false;
  #guessed = NaN;
  #guessedInHour = NaN;
  #hour: HourSurvey | undefined;

  constructor(private falling: boolean) {}

  /** @param hour is given if there are two `moments` */
  advance(local: number, moments: number[], fileFalls: boolean, hour?: HourSurvey): number {
    const guess = hour ? this.#guess(moments, fileFalls) : moments[0];
    const step = local - this.local;
    if (!Number.isNaN(step)) (hour ?? this.#hour)?.signs.add(Math.sign(guess - this.#guessed));
    if (hour && this.#hour) {
      this.#turned ||= this.falling ? step > 0 : step < 0;
      hour.turns ||= this.#turned;
      if (step === 0) hour.mostLines = Math.max(hour.mostLines, this.#lines + 1);
    } else {
      this.#turned = false;
      this.#together = this.#lines;
      if (step) this.falling = step < 0;
    }
    this.#lines = step === 0 ? this.#lines + 1 : 1;
    this.local = local;
    this.#guessed = guess;
    this.#hour = hour;
    if (hour === undefined || hour.signs.size < 2 || !tellsHours(hour)) return guess;
    // A file that is sorted by local time has each time doubled, and any other turns back.
    const isSecond = hour.turns ? this.#turned : this.#lines > this.#together;
    return moments[isSecond === this.falling ? 0 : 1];
  }

  /** Takes the first moment that continues the series in the file's direction. */
  #guess(moments: number[], falling: boolean): number {
    const [first, second] = falling ? moments.toReversed() : moments;
    const passed = falling ? this.#guessedInHour <= first : this.#guessedInHour >= first;
    this.#guessedInHour = passed ? second : first;
    return this.#guessedInHour;
  }
}

export class RepeatedHour {
  readonly #hours = new Map<string, HourSurvey>();
  readonly #series = new Map<string, SeriesClock>();

  rewind(): void {
    this.#series.clear();
  }

  place(key: string, local: number, moments: number[], falling: boolean) {
    let series = this.#series.get(key);
    if (series === undefined || Math.abs(local - series.local) > 2 * DAY_MS) {
      if (this.#series.size === MOST_SERIES) this.#series.clear();
      series = new SeriesClock(falling);
      this.#series.set(key, series);
    }
    const hour = moments.length === 2 ? this.#hourOf(key + Math.floor(local / DAY_MS)) : undefined;
    const at = series.advance(local, moments, falling, hour);
    return { at, isGuess: hour !== undefined && !tellsHours(hour) };
  }

  #hourOf(key: string): HourSurvey {
    const hour = this.#hours.get(key) ?? { signs: new Set(), turns: false, mostLines: 1 };
    if (this.#hours.size < MOST_SERIES) this.#hours.set(key, hour);
    return hour;
  }
}
