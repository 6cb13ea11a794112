/**
 * Tells a reader whether an operator has erased a message that it holds in memory. The reader takes
 * `Erasures.from(store)` when it gets the message, and asks `has` just before it sends it.
 */
import type { AppendStore, LatestStore } from "../storage/contract.ts";
import { matchesAny } from "../storage/index/selector.ts";
import type { Message, Offset } from "../storage/record.ts";

interface Erasure {
  readonly filters: readonly string[];
  /** The matching messages from this offset on, and below `below`, are gone. */
  readonly from: Offset;
  below: Offset;
}

const newest = new WeakMap<AppendStore | LatestStore, Erasures>();

/**
 * The erasures in one store from some moment on. Each object links only to later ones, so a finished
 * erasure stays in memory only while a reader holds a message from before its end.
 */
export class Erasures {
  #later: Erasures | undefined;

  private constructor(private readonly own: Erasure[]) {}

  /** Returns the same object until an erasure ends. */
  static from(store: AppendStore | LatestStore): Erasures {
    return newest.get(store) ?? newest.getOrInsert(store, new Erasures([]));
  }

  /** Runs `erase`, which calls `reached` whenever all matching messages below an offset are gone. */
  static async during<T>(
    store: AppendStore | LatestStore,
    filters: readonly string[],
    erase: (reached: (below: Offset) => void) => Promise<T>,
    from: Offset = 0,
  ): Promise<T> {
    const erasure = { filters, from, below: 0 };
    Erasures.from(store).own.push(erasure);
    try {
      return await erase((below) => erasure.below = below);
    } finally {
      const last = Erasures.from(store);
      newest.set(store, last.#later = new Erasures(last.own.filter((each) => each !== erasure)));
    }
  }

  has(topic: string, offset: Offset): boolean {
    for (let own: Erasure[] = this.own, later = this.#later;; later = later.#later) {
      for (const { filters, from, below } of own) {
        if (offset >= from && offset < below && matchesAny(filters, topic)) return true;
      }
      if (later === undefined) return false;
      own = later.own;
    }
  }

  /** An empty message is still sent, because its reader would otherwise keep the deleted value. */
  hasValue({ topic, payload }: Message, offset: Offset): boolean {
    return payload.length > 0 && this.has(topic, offset);
  }
}
