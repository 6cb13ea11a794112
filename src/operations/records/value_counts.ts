/**
 * Counts the values of `latest` channels for the page. A store knows only the sum of its values and
 * deletions, so this reads its topics, and only while somebody asks.
 */
import { Pace } from "../../platform/async/pace.ts";
import { Serial } from "../../platform/async/serial.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { type LatestStore, StorageFailure } from "../../storage/contract.ts";
import type { OperationsCore } from "../core.ts";

const PAGE_TOPICS = 1_000;

/** A channel that keeps changing is counted again after a second for each full page of topics. */
const PAUSE_MS_A_PAGE = 1_000;

/** A list waits no longer, because it is needed most while storage hangs. */
const WAIT_MS = 500;

interface DeletionCount {
  readonly deletions: number;
  /** Every change of the store changes one of these two. */
  readonly next: number;
  readonly size: number;
  readonly againAt: number;
}

export class ValueCounts {
  readonly #counts = new WeakMap<LatestStore, DeletionCount>();
  readonly #waiting = new Set<LatestStore>();
  readonly #counting = new Serial();

  constructor(private readonly broker: OperationsCore) {}

  /** Returns the number of deleted keys by channel. It is undefined until a count has succeeded. */
  async deletions(): Promise<Map<string, number | undefined>> {
    const { channels, context: { timers } } = this.broker;
    const latest = channels.filter((channel) => channel.kind === "latest");
    const begun = latest.filter(({ store }) => this.#isDue(store)).map(({ store }) => {
      this.#waiting.add(store);
      return this.#counting.run(() => this.#count(store));
    });
    if (begun.length > 0) await endsWithin(Promise.all(begun), WAIT_MS, timers);
    return new Map(latest.map(({ name, store }) => [name, this.#counts.get(store)?.deletions]));
  }

  #isDue(store: LatestStore): boolean {
    if (this.#waiting.has(store)) return false;
    const count = this.#counts.get(store);
    if (count === undefined) return true;
    const hasChanged = count.next !== store.next() || count.size !== store.size();
    return hasChanged && this.broker.context.clock.monotonic() >= count.againAt;
  }

  async #count(store: LatestStore): Promise<void> {
    const { clock } = this.broker.context;
    const pace = new Pace(clock);
    const next = store.next();
    const size = store.size();
    try {
      const scan = store.topics([]);
      let values = 0;
      for (let page; values < size && (page = await scan.next(PAGE_TOPICS)).length > 0;) {
        values += page.length;
        await pace.yieldIfDue();
      }
      const deletions = Math.max(0, Math.min(size, store.size()) - values);
      const againAt = clock.monotonic() + Math.floor(size / PAGE_TOPICS) * PAUSE_MS_A_PAGE;
      this.#counts.set(store, { deletions, next, size, againAt });
    } catch (error) {
      // The provider counts a failed read, and the last count stays.
      if (!(error instanceof StorageFailure)) throw error;
    } finally {
      this.#waiting.delete(store);
    }
  }
}

/** The two figures may be of different moments. */
export function valuesAmong(topics: number, deletions: number | undefined): number | null {
  return deletions === undefined ? null : Math.max(0, topics - deletions);
}
