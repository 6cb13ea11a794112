/**
 * Works out from the devices' measurements what a phone must be told, and what it may be told.
 *
 * An alert is owed by the hours that the broker has surely run, and allowed by the time for which
 * its process has existed. So a slow machine allows more, and never owes more.
 */
import type { PhoneMessage } from "./phone.ts";

/** An hour of the month takes at least this long. */
export const HOUR_MS = 40;
/** The period of `for` and `silent_for`. It is longer than the time between two reboots. */
export const PERIOD_MS = 3_000;
/** How late the end of a period may be noticed. */
const GRACE_MS = 2_000;

export type RuleName = "thaw" | "warm" | "silent";

/** A time in which a device's condition held, or in which it did not. Times are Unix ms. */
interface Episode {
  readonly holds: boolean;
  readonly hour: number;
  readonly from: number;
  to: number;
  /** No two readings have the same value, so a value names its episode. */
  readonly values: number[];
  sureMs: number;
  owed: boolean;
}

export interface Measurement {
  readonly rule: RuleName;
  readonly topic: string;
  readonly value: number;
  readonly isWarm: boolean;
  /** True for the first reading after a clock has fallen back, which looks like a late one. */
  readonly looksLate: boolean;
}

export class MonthLedger {
  readonly #episodes = new Map<string, Episode[]>();
  readonly #downtimes: [from: number, to: number][] = [];

  /** The broker got the reading between `sent` and `answered`. */
  measured(reading: Measurement, hour: number, sent: number, answered: number): void {
    const { rule, topic, value, isWarm, looksLate } = reading;
    const episodes = this.#episodes.getOrInsert(`${rule} ${topic}`, []);
    // Each reading ends one silence and begins the next.
    const holds = rule === "silent" || isWarm;
    if (rule === "silent" || episodes.at(-1)?.holds !== holds) {
      episodes.push({ holds, hour, from: sent, to: Infinity, values: [], sureMs: 0, owed: false });
    }
    const [before, episode] = [episodes.at(-2), episodes.at(-1)!];
    episode.values.push(value);
    if (looksLate && rule !== "silent") return;
    if (before?.to === Infinity) before.to = answered;
    episode.owed ||= holds && rule === "thaw";
  }

  hourPassed(): void {
    for (const episode of this.#current) {
      episode.sureMs += HOUR_MS;
      episode.owed ||= episode.holds && episode.sureMs >= PERIOD_MS + GRACE_MS;
    }
  }

  /** A kill may cost a period ten real minutes, which is all of it. */
  periodsSetBack(): void {
    for (const episode of this.#current) episode.sureMs = 0;
  }

  wasDown(from: number, to: number): void {
    this.#downtimes.push([from, to]);
  }

  get #current(): Episode[] {
    return Array.from(this.#episodes.values(), (episodes) => episodes.at(-1)!);
  }

  owed(rule: RuleName): number {
    return [...this.#episodes].filter(([key]) => key.startsWith(rule))
      .flatMap(([, episodes]) => episodes.filter(({ owed }) => owed)).length;
  }

  /** Lists the alerts and all-clears that have not arrived, and the last words that are wrong. */
  missed(messages: readonly PhoneMessage[]): string[] {
    const byAlert = Map.groupBy(messages, ({ rule, topic }) => `${rule} ${topic}`);
    return [...this.#episodes].flatMap(([key, episodes]) => {
      const told = byAlert.get(key) ?? [];
      const about = told.map((message) => message.state === "firing" && this.#episodeOf(message));
      return episodes.flatMap((episode) => {
        const name = `${key} of day ${Math.floor(episode.hour / 24)}, ${episode.hour % 24}h`;
        const last = about.lastIndexOf(episode);
        if (last < 0) return episode.owed ? [`${name} was never told`] : [];
        const isCleared = told.slice(last).some(({ state }) => state === "resolved");
        if (episode.to < Infinity && !isCleared) return [`${name} was never resolved`];
        return episode === episodes.at(-1) && isCleared ? [`${name} shows as resolved`] : [];
      });
    });
  }

  /** Returns the messages that no measurement bears out. A repeat is not false. */
  false(messages: readonly PhoneMessage[]): PhoneMessage[] {
    return messages.filter((message) => this.#episodeOf(message) === undefined);
  }

  #episodeOf({ rule, topic, state, value, at }: PhoneMessage): Episode | undefined {
    const isFiring = state === "firing";
    const episodes = this.#episodes.get(`${rule} ${topic}`) ?? [];
    const hasLasted = ({ from, to }: Episode) =>
      this.#longestRunMs(from, Math.min(at, to)) >= PERIOD_MS;
    return episodes.find((episode, i) => {
      // A silence has no value, so only the time can name its episode.
      if (rule === "silent") {
        if (at < episode.from - HOUR_MS || at > episode.to + HOUR_MS) return false;
        return isFiring ? hasLasted(episode) : i > 0 && hasLasted(episodes[i - 1]);
      }
      return episode.holds === isFiring && episode.values.includes(value) &&
        (rule === "thaw" || !isFiring || hasLasted(episode));
    });
  }

  /** One more hour allows for the rounding of two processes' clocks. */
  #longestRunMs(from: number, to: number): number {
    const down = this.#downtimes.map(([a, b]) => Math.max(0, Math.min(b, to) - Math.max(a, from)));
    return down.reduce((ms, each) => ms - each, to - from + HOUR_MS);
  }
}
