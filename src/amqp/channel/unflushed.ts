import { allFlushed } from "../../storage/contract/flushes.ts";

/** Durable objects with their bindings, or a queue with its settled messages. */
export interface DurableState {
  /** Waits until its committed changes are on the disk, as `Flushes` does. */
  flushed(): Promise<void> | undefined;
}

/**
 * The durable state that a channel has changed or declared since its last reply. With
 * `acknowledge: synced`, the next reply waits for its flush. The wait is outside the host's turn, so
 * that many channels share one flush.
 */
export class Unflushed {
  #states: Set<DurableState> | undefined;

  add(state: DurableState): void {
    (this.#states ??= new Set()).add(state);
  }

  /** Call it once the changes are committed. Rejects with a StorageFailure. */
  flushed(): Promise<unknown> | undefined {
    const states = this.#states;
    this.#states = undefined;
    return states && allFlushed(Array.from(states, (state) => state.flushed()));
  }
}
