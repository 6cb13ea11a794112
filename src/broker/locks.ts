import { Serial } from "../platform/serial.ts";

/** One first-in-first-out lock per key. A key costs nothing while nobody holds it. */
export class KeyedLocks {
  readonly #locks = new Map<string, Serial>();

  /** Resolves, in order of calls, to the function that lets the next one in. */
  acquire(key: string): Promise<() => void> {
    const lock = this.#locks.get(key) ?? new Serial();
    this.#locks.set(key, lock);
    return new Promise((acquired) => {
      void lock.run(() => new Promise<void>((release) => acquired(release))).then(() => {
        if (lock.idle && this.#locks.get(key) === lock) this.#locks.delete(key);
      });
    });
  }
}
