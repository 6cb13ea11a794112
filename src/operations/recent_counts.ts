/** Turns the counters of losses, which run since the start, into what happened in the last hour. */
import { ageOf, type Clock, type Nanoseconds, toMilliseconds } from "../platform/time/clock.ts";

const LATELY_MS = 3_600_000;

export function isLately({ lastSeen }: { lastSeen: Nanoseconds }, clock: Clock): boolean {
  return toMilliseconds(ageOf(lastSeen, clock.wall())) < LATELY_MS;
}

/** Rises that are closer together are kept as one, so a counter has sixty at most. */
const STEP_MS = 60_000;

interface Counted {
  readonly total: number;
  readonly rises: { readonly at: number; by: number }[];
}

export class RecentCounts {
  #counted = new Map<string, Counted>();
  #sampledAt: number;

  constructor(private readonly clock: Clock) {
    this.#sampledAt = clock.monotonic();
  }

  /**
   * Takes all counters, and returns those that rose in the last hour, with that rise as `count`.
   * Call it about once a minute, because a rise is dated to the call before it.
   */
  sample<T extends { readonly key: string; readonly count: number }>(counters: Iterable<T>): T[] {
    const now = this.clock.monotonic();
    const counted = new Map<string, Counted>();
    const risen: T[] = [];
    for (const counter of counters) {
      if (counter.count === 0) continue;
      const before = this.#counted.get(counter.key) ?? { total: 0, rises: [] };
      const by = counter.count - before.total;
      const last = before.rises.at(-1);
      if (by > 0 && last !== undefined && this.#sampledAt - last.at < STEP_MS) last.by += by;
      else if (by > 0) before.rises.push({ at: this.#sampledAt, by });
      const rises = before.rises.filter(({ at }) => now - at < LATELY_MS);
      counted.set(counter.key, { total: counter.count, rises });
      const count = rises.reduce((sum, rise) => sum + rise.by, 0);
      if (count > 0) risen.push({ ...counter, count });
    }
    this.#counted = counted;
    this.#sampledAt = now;
    return risen;
  }
}
