/**
 * Lets an answer wait until the state that it promises is on the disk. Only SQLite with
 * `acknowledge: synced` has this. There a promised publish settles after its flush, but every other write
 * completes at its commit, because most of them are promised to nobody.
 *
 * A wait is undefined if no flush is needed. It rejects with a StorageFailure if the flush fails. The
 * write has then been committed all the same, so a caller that refuses the request must undo it.
 */
export interface Flushes {
  /** Waits for every write that has completed. */
  all(): Promise<void> | undefined;
  /** Notes that a write has just completed. `state` is any object that stands for what it changed. */
  wrote(state: object): void;
  /** Waits for the last write of `state`, so that the commits of others cost no wait. */
  of(state: object): Promise<void> | undefined;
  /**
   * Calls `then` once every write that has completed is on the disk, which may be at once. It starts no
   * flush, and waits on through those that fail.
   */
  afterNext(then: () => void): void;
  /** True from a failed flush until the next that succeeds. */
  readonly failing: boolean;
}

/** Joins waits, and returns undefined if there is none. */
export function allFlushed(
  waits: readonly (Promise<unknown> | undefined)[],
): Promise<unknown> | undefined {
  return waits.some((wait) => wait !== undefined) ? Promise.all(waits) : undefined;
}

/** Waits for every completed write of each of these providers that acknowledges after a flush. */
export function flushProviders(
  providers: Iterable<{ readonly flushes?: Flushes | undefined }>,
): Promise<unknown> | undefined {
  return allFlushed(Array.from(providers, ({ flushes }) => flushes?.all()));
}
