import { retryLater } from "../../platform/retry.ts";
import type { Timer, Timers } from "../../platform/timers.ts";

/** The memory that all waiting Wills may take together. A Will that does not fit is not retried. */
const MAX_BYTES = 64 * 1024 * 1024;

/** A Will that became due while its storage could not be written. */
export interface RetriedWill {
  readonly clientId: string;
  /**
   * A key for the store that the Will is written to. Wills with the same key fail and succeed
   * together, so each round tries only one of them until it succeeds.
   */
  readonly destination: string;
  readonly bytes: number;
  /** Tries to publish it. Resolves to true when it needs no further attempt. */
  attempt(): Promise<boolean>;
}

interface RetryEntry {
  readonly will: RetriedWill;
  readonly done: PromiseWithResolvers<void>;
  attempt: Promise<boolean> | undefined;
  /** True if the session's stored record must be kept, so that a restart publishes the Will. */
  pinsRecord: boolean;
}

/**
 * Retries Wills every second until they are stored. It holds at most one Will for each client id.
 */
export class WillRetries {
  readonly #entries = new Map<string, RetryEntry>();
  #bytes = 0;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(private readonly timers: Timers) {}

  /**
   * Queues a Will for retries. Returns false if the memory limit is reached, or if an earlier Will
   * of the same client is still waiting.
   */
  add(will: RetriedWill): boolean {
    if (this.#entries.has(will.clientId) || this.#bytes + will.bytes > MAX_BYTES) return false;
    this.#bytes += will.bytes;
    const done = Promise.withResolvers<void>();
    this.#entries.set(will.clientId, { will, done, attempt: undefined, pinsRecord: true });
    this.#schedule();
    return true;
  }

  /** Resolves when the client's Will has left the queue. Returns undefined if none is waiting. */
  done(clientId: string): Promise<void> | undefined {
    return this.#entries.get(clientId)?.done.promise;
  }

  /** Returns true while the client's stored record must not be deleted. */
  pinsRecord(clientId: string): boolean {
    return this.#entries.get(clientId)?.pinsRecord === true;
  }

  /**
   * Tries the Will of a reconnecting client at once, so that it comes before anything that the
   * client publishes. Even if this attempt fails, the Will no longer blocks a new session. Returns
   * undefined if no Will is waiting.
   */
  reconnecting(clientId: string): Promise<unknown> | undefined {
    const entry = this.#entries.get(clientId);
    if (entry === undefined) return undefined;
    entry.pinsRecord = false;
    return this.#try(entry);
  }

  /** Ends the retries. The Wills stay in their sessions' records for the next start. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #schedule(): void {
    if (this.#timer !== undefined || this.#stopped || this.#entries.size === 0) return;
    this.#timer = retryLater(this.timers, () => void this.#round());
  }

  async #round(): Promise<void> {
    const byDestination = Map.groupBy(this.#entries.values(), ({ will }) => will.destination);
    await Promise.all([...byDestination.values()].map(async ([first, ...others]) => {
      if (await this.#try(first)) await Promise.all(others.map((entry) => this.#try(entry)));
    }));
    this.#timer = undefined;
    this.#schedule();
  }

  #try(entry: RetryEntry): Promise<boolean> {
    const { will } = entry;
    if (this.#stopped) return Promise.resolve(false);
    // A finished attempt stays in the entry, so a round that still lists it does not publish it again.
    return entry.attempt ??= will.attempt().then((finished) => {
      if (finished) {
        this.#entries.delete(will.clientId);
        this.#bytes -= will.bytes;
        entry.done.resolve();
      } else entry.attempt = undefined;
      return finished;
    });
  }
}
