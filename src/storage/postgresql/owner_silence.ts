import type { LockWaitOptions, SchemaLease } from "./claim.ts";

/** The shortest lease that can be configured. */
const SHORTEST_LEASE_MS = 1_000;

/**
 * Measures for how long the owner of a schema has sent no heartbeat. The measurement starts again
 * after a pause or an outage of the database, because the owner could send no heartbeat then.
 */
export class OwnerSilence {
  #seen: SchemaLease | undefined;
  #seenAt = 0;
  #since = 0;
  /** The time at which the last pause of the database ended. */
  #resumedAt = -Infinity;
  /** True from a pause or an outage of the database until the owner's next heartbeat. */
  #interrupted: boolean;
  /** True from an outage until the owner's next heartbeat. */
  #afterOutage: boolean;

  constructor(private readonly options: Omit<LockWaitOptions, "alive">) {
    this.#interrupted = this.#afterOutage = options.afterOutage === true;
  }

  /**
   * False if the lease may be out of date. After a failover, the new primary can lack the last
   * change of owner until that owner reconnects.
   */
  get isCurrent(): boolean {
    return !this.#afterOutage || this.#seen?.owner === 0;
  }

  /** True if the owner was silent for longer than it may be, at the last observation. */
  get exceedsLease(): boolean {
    const extraMs = this.#interrupted ? this.options.reconnectMs ?? 0 : 0;
    return this.#seenAt - this.#since > this.#leaseMs + extraMs;
  }

  get #leaseMs(): number {
    const assumedMs = this.isCurrent ? 0 : this.options.leaseMs ?? 0;
    return Math.max(this.#seen?.leaseMs || assumedMs, SHORTEST_LEASE_MS);
  }

  /** Records a state that was just read. Returns true if a heartbeat came since the last state. */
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
    [this.#seen, this.#seenAt] = [state, now];
    return renewed;
  }
}
