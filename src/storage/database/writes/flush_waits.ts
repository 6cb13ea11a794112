import type { PublishEntry, PublishRow, StorageFailure } from "../../contract.ts";
import type { Results } from "./results.ts";

/** Calls `then` once all commits so far are on disk, in the order of the calls. */
export type WhenFlushed = (
  then: (failure: StorageFailure | undefined) => void,
  promises: number,
) => void;

/** The entries that settle after one flush. */
interface Wait {
  /** Later waits have higher numbers. */
  readonly number: number;
  readonly entries: PublishEntry[];
  failures: Map<PublishEntry, StorageFailure> | undefined;
}

/**
 * Decides when committed publishes settle under `acknowledge: synced`. A promised one waits for a flush.
 * An unpromised one asks for none, and settles at once unless it would overtake a waiting one in one of
 * its stores.
 */
export class FlushWaits {
  #begun = 0;
  #ended = 0;
  /** The last wait that has an entry of each store. */
  readonly #last = new Map<unknown, Wait>();

  constructor(
    private readonly whenFlushed: WhenFlushed,
    private readonly settle: (results: Results, unflushed: StorageFailure | undefined) => void,
  ) {}

  get isEmpty(): boolean {
    return this.#ended === this.#begun;
  }

  /**
   * Call it right after the commit. It returns the entries that settle now, and the waiting ones that
   * want to hear of their commit.
   */
  add({ entries, failures }: Results): Record<"early" | "committed", readonly PublishEntry[]> {
    const own: Wait = { number: this.#begun + 1, entries: [], failures: undefined };
    const early: PublishEntry[] = [];
    const committed: PublishEntry[] = [];
    let promises = 0;
    for (const entry of entries) {
      if (isPromised(entry)) promises++;
      const wait = isPromised(entry) ? own : this.#waitBefore(entry);
      if (wait === undefined) {
        early.push(entry);
        continue;
      }
      wait.entries.push(entry);
      for (const row of entry.rows) this.#last.set(storeOf(row), wait);
      const failure = failures?.get(entry);
      if (failure !== undefined) (wait.failures ??= new Map()).set(entry, failure);
      else if (entry.committed !== undefined) committed.push(entry);
    }
    if (promises > 0) {
      this.#begun++;
      this.whenFlushed((unflushed) => this.#end(own, unflushed), promises);
    }
    // A closed file fails the wait at once, and those entries have settled.
    return { early, committed: this.isEmpty ? [] : committed };
  }

  #waitBefore({ rows }: PublishEntry): Wait | undefined {
    let latest: Wait | undefined;
    for (const row of rows) {
      const wait = this.#last.get(storeOf(row));
      if (wait !== undefined && wait.number > (latest?.number ?? 0)) latest = wait;
    }
    return latest;
  }

  #end(wait: Wait, unflushed: StorageFailure | undefined): void {
    this.#ended++;
    for (const [store, last] of this.#last) if (last === wait) this.#last.delete(store);
    this.settle(wait, unflushed);
  }
}

export function isPromised({ unpromised, deferred }: PublishEntry): boolean {
  return !unpromised && !deferred;
}

/** All AMQP queues count as one store. */
function storeOf(row: PublishRow): unknown {
  if (row.kind === "ingest") return row.table;
  return row.kind === "amqp-copy" || row.kind === "amqp-drop" ? "amqp" : row.store;
}
