import type { Nanoseconds } from "../../platform/clock.ts";

export const MOST_RECENT = 100;

/** What somebody was refused. */
export interface RefusalTrace {
  /** A request is any other method of AMQP. */
  readonly what: "connection" | "publish" | "subscription" | "request";
  readonly clientId: string;
  readonly user: string;
  /** The topic or the filter; empty where there is none. */
  readonly topic: string;
  /** What it is counted as. */
  readonly reason: string;
  /** The sentence of the log. */
  readonly detail: string;
  readonly lastSeen: Nanoseconds;
}

type CountedRefusal = RefusalTrace & { readonly count: number };

/** The last hundred refusals. One that is repeated is counted in one row, so that it hides no others. */
export class RecentRefusals {
  readonly #rows = new Map<string, CountedRefusal>();
  /** Since the start. */
  total = 0;

  add(trace: RefusalTrace): void {
    this.total++;
    const key = [trace.what, trace.clientId, trace.user, trace.topic, trace.reason].join("\0");
    const count = (this.#rows.get(key)?.count ?? 0) + 1;
    this.#rows.delete(key);
    this.#rows.set(key, { ...trace, count });
    if (this.#rows.size <= MOST_RECENT) return;
    const [oldest] = this.#rows.keys();
    this.#rows.delete(oldest);
  }

  newestFirst(): CountedRefusal[] {
    return [...this.#rows.values()].reverse();
  }
}
