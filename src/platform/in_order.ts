import { TurnoverMap } from "./turnover_map.ts";

/** Called once, with what is to be done when everything before it has been. */
export type OrderSlot = (work: () => void) => void;

interface OrderedEntry<Key> {
  readonly keys: readonly Key[];
  /** Entries directly before it that are not done. */
  before: number;
  readonly followers: OrderedEntry<Key>[];
  work: (() => void) | undefined;
}

/**
 * Tells in order what settles out of order. Whatever shares a key is done in the order in which it
 * entered; a key under which nothing waits costs nothing.
 */
export class InOrder<Key> {
  readonly #last = new TurnoverMap<Key, OrderedEntry<Key>>();

  /** Nothing waits under `key`. */
  idle(key: Key): boolean {
    return !this.#last.has(key);
  }

  /** Takes the last place under each of `keys`, which differ. */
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

  /** Work that throws holds up nothing behind it: the error is passed on at the end. */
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
