import { Fifo } from "../collections/fifo.ts";

/** One FIFO lock for each key. A key uses no memory while its lock is free. */
export class KeyedLocks {
  /** The locks that are held, with their waiters if there were any. */
  readonly #locks = new Map<string, Fifo<() => void> | undefined>();

  /** Resolves to the function that releases the lock. Only its first call has an effect. */
  acquire(key: string): Promise<() => void> {
    let held = true;
    const release = () => {
      if (held) this.#passOn(key);
      held = false;
    };
    if (!this.#locks.has(key)) {
      this.#locks.set(key, undefined);
      return Promise.resolve(release);
    }
    const waiters = this.#locks.get(key) ?? new Fifo();
    this.#locks.set(key, waiters);
    return new Promise((acquired) => waiters.push(() => acquired(release)));
  }

  /** The keys whose locks are held now. */
  held(): string[] {
    return [...this.#locks.keys()];
  }

  #passOn(key: string): void {
    const next = this.#locks.get(key)?.shift();
    if (next === undefined) this.#locks.delete(key);
    else next();
  }
}
