/**
 * Lets all readers of a large stored body use one copy in memory. The object only refers to a body
 * weakly, so the body is freed when its last reader has finished with it.
 */
export class SharedBytes {
  readonly #held = new Map<number, WeakRef<Uint8Array>>();
  readonly #reading = new Map<number, Promise<Uint8Array | undefined>>();
  readonly #freed = new FinalizationRegistry<number>((key) => {
    if (this.#held.get(key)?.deref() === undefined) this.#held.delete(key);
  });

  /** Returns the body of `key` if it is in memory. */
  find(key: number): Uint8Array | undefined {
    return this.#held.get(key)?.deref();
  }

  /** Offers `bytes` to later readers of `key`, and returns `bytes`. */
  keep(key: number, bytes: Uint8Array): Uint8Array {
    this.#held.set(key, new WeakRef(bytes));
    this.#freed.register(bytes, key);
    return bytes;
  }

  /**
   * Returns the body of `key`, or undefined if it is no longer stored. The function `read` runs only
   * if the body is not in memory and no other caller is reading it.
   */
  get(key: number, read: () => Promise<Uint8Array | undefined>): Promise<Uint8Array | undefined> {
    const held = this.find(key);
    if (held !== undefined) return Promise.resolve(held);
    let reading = this.#reading.get(key);
    if (reading === undefined) {
      reading = read().then((bytes) => bytes && this.keep(key, bytes))
        .finally(() => this.#reading.delete(key));
      this.#reading.set(key, reading);
    }
    return reading;
  }
}
