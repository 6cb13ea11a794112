/** Runs asynchronous work one after another, in the order of the calls. A failure stops nothing behind it. */
export class Serial {
  #last: Promise<void> | undefined;

  /** Where nothing is under way, `work` begins before this returns. */
  run<T>(work: () => T | Promise<T>): Promise<T> {
    const before = this.#last;
    const { promise: mine, resolve } = Promise.withResolvers<void>();
    this.#last = mine;
    const outcome = before === undefined ? Promise.try(work) : before.then(work);
    const done = () => {
      if (this.#last === mine) this.#last = undefined;
      resolve();
    };
    outcome.then(done, done);
    return outcome;
  }

  get idle(): boolean {
    return this.#last === undefined;
  }

  /** Resolves when all work so far has ended, well or not. */
  ended(): Promise<void> {
    return this.#last ?? Promise.resolve();
  }
}
