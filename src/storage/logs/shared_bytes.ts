/** A body that is no longer stored is left out of the result. */
type ReadBodies = (keys: readonly number[]) => Promise<ReadonlyMap<number, Uint8Array>>;

/**
 * Lets all readers of a large stored body use one copy in memory. The object refers to a body only
 * weakly, so the body is freed when its last reader has finished with it.
 */
export class SharedBytes {
  readonly #held = new Map<number, WeakRef<Uint8Array>>();
  readonly #reading = new Map<number, ReturnType<ReadBodies>>();
  readonly #freed = new FinalizationRegistry<number>((key) => {
    if (this.find(key) === undefined) this.#held.delete(key);
  });

  find(key: number): Uint8Array | undefined {
    return this.#held.get(key)?.deref();
  }

  keep(key: number, bytes: Uint8Array): void {
    this.#held.set(key, new WeakRef(bytes));
    this.#freed.register(bytes, key);
  }

  /**
   * Returns the message body for each key, or undefined if the body is no longer stored. Bodies in
   * memory, or already being read for another caller, are reused.
   */
  get(keys: readonly number[], read: ReadBodies): Promise<(Uint8Array | undefined)[]> {
    const held = keys.map((key) => this.find(key));
    const missing = new Set(keys.filter((key, i) => !held[i] && !this.#reading.has(key)));
    if (missing.size > 0) {
      const reading = read([...missing]).then((bodies) => {
        bodies.forEach((bytes, key) => this.keep(key, bytes));
        return bodies;
      }).finally(() => missing.forEach((key) => this.#reading.delete(key)));
      for (const key of missing) this.#reading.set(key, reading);
    }
    return Promise.all(
      keys.map(async (key, i) => held[i] ?? (await this.#reading.get(key)!).get(key)),
    );
  }
}
