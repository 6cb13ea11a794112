import type { LockWaitOptions, SchemaLease } from "./claim.ts";

const SHORTEST_LEASE_MS = 1_000;

/**
 * Measures how long the active broker has sent no heartbeat, so that a standby knows when to take
 * over. The measurement restarts after the database stalls or is down, because no heartbeat could
 * be sent in that time.
 */
export class OwnerSilence {
  #seen: SchemaLease | undefined;
  #seenAt = 0;
  #since = 0;
  /** The time when the most recent database stall ended. */
  #resumedAt = -Infinity;
  /** True from a database stall or outage until the next heartbeat of the active broker. */
  #interrupted: boolean;
  /** True from a database outage until the next heartbeat of the active broker. */
  #afterOutage: boolean;

  constructor(private readonly options: Omit<LockWaitOptions, "alive">) {
    this.#interrupted = this.#afterOutage = options.afterOutage === true;
  }

  /**
   * False if the lease that was read from PostgreSQL may be outdated.
   *
   * For example, a broker takes the lease, and the database fails over before this change is
   * replicated. The new primary then still names the previous broker, until the real owner
   * reconnects.
   */
  get isCurrent(): boolean {
    return !this.#afterOutage || this.#seen?.owner === 0;
  }

  /**
   * True if, at the last check, the broker that owns the schema had sent no heartbeat for longer
   * than its lease allows.
   */
  get exceedsLease(): boolean {
    const extraMs = this.#interrupted ? this.options.reconnectMs ?? 0 : 0;
    return this.#seenAt - this.#since > this.#leaseMs + extraMs;
  }

  get #leaseMs(): number {
    const assumedMs = this.isCurrent ? 0 : this.options.leaseMs ?? 0;
    return Math.max(this.#seen?.leaseMs || assumedMs, SHORTEST_LEASE_MS);
  }

  /**
   * Records the lease as it was just read from the database. Returns true if the broker that holds
   * the lease has sent a heartbeat since the previous call.
   */
  observe(state: SchemaLease, now = performance.now()): boolean {
    const before = this.#seen;
    const renewed = before !== undefined && state.beat !== before.beat;
    const paused = before !== undefined && now - this.#seenAt > this.#leaseMs / 2;
    const reconnected = state.pid !== null && state.pid !== before?.pid;
    if (before === undefined || renewed || paused || reconnected) this.#since = now;
    if (renewed) this.#afterOutage = false;
    if (paused) this.#resumedAt = now;
    // A heartbeat from before a pause can arrive just after it, though its sender must reconnect.
    if (renewed && now - this.#resumedAt > this.#leaseMs / 2) this.#interrupted = false;
    if (paused) this.#interrupted = true;
    this.#seen = state;
    this.#seenAt = now;
    return renewed;
  }
}
