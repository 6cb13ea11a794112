import { retryLater } from "../../platform/async/retry.ts";
import type { Timer, Timers } from "../../platform/time/timers.ts";

/** A Will that does not fit is not retried. */
const MAX_BYTES = 64 * 1024 * 1024;

interface RetriedWill {
  readonly clientId: string;
  /**
   * Retries are grouped by destination: one Will is tried first, and the others follow if it
   * succeeds.
   */
  readonly destination: string;
  /** True if this Will can fail while others of its destination succeed. */
  readonly failsAlone?: boolean;
  readonly bytes: number;
  /** What the Will speaks of, so that newer news of it can be recognised. */
  readonly subject: string;
  /** Called when there is newer news. Returns true if the next attempt will only drop the Will. */
  overtaken(): boolean;
  /** True if the Will's user was removed. The next attempt then drops the Will. */
  hasLostLogin(): boolean;
  /** Resolves to true if no further attempt is needed. */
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
 * Retries, every second, the Wills that could not be published because storage failed. At most one
 * Will waits for each client id.
 */
export class WillRetries {
  readonly #entries = new Map<string, RetryEntry>();
  readonly #bySubject = new Map<string, Set<RetryEntry>>();
  #bytes = 0;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(private readonly timers: Timers) {}

  /**
   * Returns false if the memory limit is reached, or if an earlier Will of the same client is still
   * waiting.
   */
  add(will: RetriedWill): boolean {
    if (this.#entries.has(will.clientId) || this.#bytes + will.bytes > MAX_BYTES) return false;
    this.#bytes += will.bytes;
    const done = Promise.withResolvers<void>();
    const entry = { will, done, attempt: undefined, pinsRecord: true };
    this.#entries.set(will.clientId, entry);
    this.#bySubject.set(will.subject, (this.#bySubject.get(will.subject) ?? new Set()).add(entry));
    this.#schedule();
    return true;
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  /** The client may leave again before its Will has the next turn. */
  clientIsBack(clientId: string): void {
    const entry = this.#entries.get(clientId);
    if (entry !== undefined) this.#overtake(entry);
  }

  newsOf(subject: string): void {
    const entries = this.#bySubject.get(subject) ?? [];
    this.#bySubject.delete(subject);
    for (const entry of entries) this.#overtake(entry);
  }

  /** Call it when users have changed. One may be added again before its Will has the next turn. */
  checkLogins(): void {
    for (const entry of this.#entries.values()) {
      if (entry.will.hasLostLogin()) void this.#try(entry);
    }
  }

  #overtake(entry: RetryEntry): void {
    if (entry.will.overtaken()) void this.#try(entry);
  }

  /** Returns undefined if no Will of the client waits for a retry. */
  done(clientId: string): Promise<void> | undefined {
    return this.#entries.get(clientId)?.done.promise;
  }

  pinsRecord(clientId: string): boolean {
    return this.#entries.get(clientId)?.pinsRecord === true;
  }

  /**
   * Retries the Will at once, so that it comes before the client's new messages. A failure does not
   * block the new session. Returns undefined if no Will is waiting.
   */
  reconnecting(clientId: string): Promise<unknown> | undefined {
    const entry = this.#entries.get(clientId);
    if (entry === undefined) return undefined;
    entry.pinsRecord = false;
    return this.#try(entry);
  }

  /**
   * The unpublished Wills stay in the stored sessions, and the next start of the broker publishes
   * them.
   */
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
      else if (first.will.failsAlone && this.#entries.get(first.will.clientId) === first) {
        // Another Will is tried first in the next round.
        this.#entries.delete(first.will.clientId);
        this.#entries.set(first.will.clientId, first);
      }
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
        const alike = this.#bySubject.get(will.subject);
        if (alike?.delete(entry) && alike.size === 0) this.#bySubject.delete(will.subject);
        this.#bytes -= will.bytes;
        entry.done.resolve();
      } else entry.attempt = undefined;
      return finished;
    });
  }
}
