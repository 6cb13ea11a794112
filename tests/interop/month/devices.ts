/** What the devices of a cold store measure and send in each hour of the month. */
import type { Random } from "../../support/random.ts";
import type { Measurement, RuleName } from "./ledger.ts";

export const LIMIT = -12;
const WEEK = 7 * 24;

/** What a clock shows just after its accident. */
const CLOCKS = {
  right: undefined,
  1970: () => 3_600_000,
  2000: () => Date.UTC(2000, 0, 1),
  autumn: () => Date.now() - 3_600_000,
};

interface Report {
  readonly topic: string;
  readonly payload: object;
  /** Undefined for a late or repeated reading, which says nothing about the present. */
  readonly measurement?: Measurement;
}

type Device = (hour: number) => Report[];

class Sensor {
  readonly topic: string;
  #aheadMs = 0;
  #readings = 0;
  #sinceFall = Infinity;
  #last = { ts: "" };

  constructor(private readonly rule: RuleName, name: string) {
    this.topic = `${rule}/${name}`;
  }

  setClock(now: number): void {
    const aheadMs = now - Date.now();
    if (aheadMs < this.#aheadMs - 1_000) this.#sinceFall = 0;
    this.#aheadMs = aheadMs;
  }

  measure(isWarm: boolean): Report {
    const { rule, topic } = this;
    const payload = this.#last = this.#payload(isWarm, 0);
    const looksLate = this.#sinceFall++ === 0;
    return { topic, payload, measurement: { rule, topic, value: payload.temp, isWarm, looksLate } };
  }

  /** A late reading is single only if the one before it was current. */
  late(isWarm: boolean): Report[] {
    if (this.#sinceFall < 3 || !this.#isValid) return [];
    return [{ topic: this.topic, payload: this.#payload(isWarm, 600_000) }];
  }

  repeat(): Report[] {
    return this.#isValid ? [{ topic: this.topic, payload: this.#last }] : [];
  }

  /** A time of 1970 counts as the time of receipt, so it shows neither lateness nor a repeat. */
  get #isValid(): boolean {
    return this.#last.ts >= "1975";
  }

  #payload(isWarm: boolean, ageMs: number) {
    const temp = (isWarm ? -5 : -20) + ++this.#readings / 1_024;
    return { ts: new Date(Date.now() + this.#aheadMs - ageMs).toISOString(), temp };
  }
}

/** Returns a condition that holds and ends by turns, each time for at least two calls. */
function spells(random: Random, holding: number, pausing: number): () => boolean {
  let [holds, left] = [false, random.between(2, pausing)];
  return () => {
    if (left === 0) {
      holds = !holds;
      left = random.between(2, holds ? holding : pausing);
    }
    left--;
    return holds;
  };
}

/** Holds for most of the first and third week, or of the second and fourth, and briefly otherwise. */
function longSpells(random: Random, parity: number): (hour: number) => boolean {
  const [from, brief] = [random.between(4, 12), spells(random, 10, 40)];
  return (hour) => {
    const isLong = Math.floor(hour / WEEK) % 2 === parity;
    return isLong ? hour % WEEK >= from && hour % WEEK < from + 144 : brief();
  };
}

/** The clock falls back once in nine days, and is corrected six days later. */
function withClock(
  random: Random,
  rule: RuleName,
  clock: string,
  troubled: (hour: number) => boolean,
): Device {
  const sensor = new Sensor(rule, clock);
  const fallsAt = 2 * random.between(2, 30) + 1;
  return (hour) => {
    if (CLOCKS[clock] && hour % 216 === fallsAt) sensor.setClock(CLOCKS[clock]());
    if (hour % 216 === fallsAt + 144) sensor.setClock(Date.now());
    const isBad = troubled(hour);
    // A gateway repeats the cached state of a dead sensor, also after each reboot.
    if (rule === "silent" && isBad) return hour % 6 === 0 ? sensor.repeat() : [];
    const reports = [sensor.measure(isBad)];
    if (rule === "silent" || hour % 2 === 0) return reports;
    if (random.chance(0.1)) reports.push(...sensor.repeat());
    if (random.chance(0.15)) reports.push(...sensor.late(!isBad));
    return reports;
  };
}

/** A reboot lies between any two of its readings. */
function daily(random: Random, clock: string): Device {
  const [sensor, isWarm] = [new Sensor("thaw", `daily-${clock}`), spells(random, 3, 4)];
  return (hour) => {
    if (CLOCKS[clock] && hour === WEEK) sensor.setClock(CLOCKS[clock]());
    return hour % 24 === 12 ? [sensor.measure(isWarm())] : [];
  };
}

/** Reports only when it thaws and when it is cold again, at these hours by turns. */
export function reportingChanges(rule: RuleName, name: string, hours: readonly number[]): Device {
  const sensor = new Sensor(rule, name);
  return (hour) => hours.includes(hour) ? [sensor.measure(hours.indexOf(hour) % 2 === 0)] : [];
}

export function sensorsWithClocks(random: Random): Device[] {
  return Object.keys(CLOCKS).flatMap((clock, n) => [
    withClock(random, "thaw", clock, spells(random, 12, 40)),
    withClock(random, "warm", clock, longSpells(random, n % 2)),
    withClock(random, "silent", clock, longSpells(random, n % 2)),
    daily(random, clock),
  ]);
}
