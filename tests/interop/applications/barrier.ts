/** A step that several runs take together, once all of them have reached it or have ended. */
export class Barrier {
  readonly #awaited = new Set<object>();
  readonly #open = Promise.withResolvers<void>();
  #taken: Promise<void> | undefined;

  join(run: object): void {
    this.#awaited.add(run);
  }

  leave(run: object): void {
    this.#awaited.delete(run);
    if (this.#awaited.size === 0) this.#open.resolve();
  }

  /** Only the step of the first caller runs. */
  reach(run: object, step: () => Promise<void> | void): Promise<void> {
    this.leave(run);
    return this.#taken ??= this.#open.promise.then(step);
  }
}
