import { TurnoverMap } from "./turnover_map.ts";

/**
 * A reserved position in the order. Call it once, with the work to run after all earlier entries
 * have run.
 */
export type OrderSlot = (work: () => void) => void;

interface OrderedEntry<Key> {
  readonly keys: readonly Key[];
  /** The number of direct predecessors that have not run yet. */
  before: number;
  readonly followers: OrderedEntry<Key>[];
  work: (() => void) | undefined;
}

/**
 * Runs callbacks in order although they become ready out of order. Entries that share a key run in
 * the order in which they were entered. A key with no waiting entry uses no memory.
 */
export class InOrder<Key> {
  readonly #last = new TurnoverMap<Key, OrderedEntry<Key>>();

  /** Returns true if no entry is waiting under `key`. */
  idle(key: Key): boolean {
    return !this.#last.has(key);
  }

  /** Reserves the last position under each of `keys`, which must be distinct. */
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
   * Runs an entry and all successors that are ready. An exception does not stop them; the first one
   * is rethrown at the end.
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
