import { TurnoverMap } from "./turnover_map.ts";

/**
 * A reserved place in a queue of callbacks. It is a function: call it once with the callback
 * `work`. `work` runs as soon as all callbacks ahead of it have run.
 */
export type OrderSlot = (work: () => void) => void;

interface OrderedEntry<Key> {
  readonly keys: readonly Key[];
  /**
   * The number of earlier callbacks that this callback directly waits for. This callback can run
   * when the number is 0.
   */
  before: number;
  readonly followers: OrderedEntry<Key>[];
  work: (() => void) | undefined;
}

/**
 * Runs callbacks in a fixed order, even if they become ready in another order. A caller first
 * reserves a position under one or more keys, and supplies the callback later. Callbacks that share
 * a key run in the order of their reservations. A key with no reservation uses no memory.
 */
export class InOrder<Key> {
  readonly #last = new TurnoverMap<Key, OrderedEntry<Key>>();

  /** Returns true if no callback is waiting to run under `key`. */
  idle(key: Key): boolean {
    return !this.#last.has(key);
  }

  /**
   * Reserves a position for a callback, behind all earlier reservations that share one of `keys`.
   * Returns the function that later takes the callback. The keys must be distinct.
   */
  enter(...keys: readonly Key[]): OrderSlot {
    const entry: OrderedEntry<Key> = { keys, before: 0, followers: [], work: undefined };
    for (const key of keys) {
      const last = this.#last.get(key);
      this.#last.set(key, entry);
      if (last === undefined) continue;
      last.followers.push(entry);
      entry.before++;
    }
    return (work) => {
      entry.work = work;
      if (entry.before === 0) this.#run(entry);
    };
  }

  /**
   * Runs the callback of the entry `first`. Then runs the later callbacks that this has unblocked.
   * If callbacks throw, the others still run, and the first exception is rethrown at the end.
   */
  #run(first: OrderedEntry<Key>): void {
    const due = [first];
    let failure: { readonly error: unknown } | undefined;
    for (const entry of due) {
      try {
        entry.work!();
      } catch (error) {
        failure ??= { error };
      }
      for (const key of entry.keys) if (this.#last.get(key) === entry) this.#last.delete(key);
      for (const next of entry.followers) {
        if (--next.before === 0 && next.work !== undefined) due.push(next);
      }
    }
    if (failure !== undefined) throw failure.error;
  }
}
