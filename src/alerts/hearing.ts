import type { Context } from "../broker/context.ts";
import type { Provider } from "../storage/contract.ts";

/** The time that senders get to meet an outage of storage, and to come back after one. */
const RETRY_MS = 30_000;

/** A sender that was shut out this long ago may still be pausing before its next try. */
const LONGEST_PAUSE_MS = 600_000;

/** Decides whether storage keeps devices from being heard. A reading that it refuses is heard. */
export class Hearing {
  #refusedWrites = 0;
  #outage = { from: -Infinity, to: -Infinity };

  constructor(
    private readonly context: Context,
    private readonly providers: ReadonlyMap<string, Provider>,
    private readonly ofTables: Provider,
  ) {}

  /** Call it every second. */
  isOutage(notesFail: boolean): boolean {
    const now = this.context.clock.monotonic();
    const providers = [...this.providers.values()];
    const failing = notesFail || providers.some((each) => each.failing || each.unconfirmed);
    const refusedWrites = providers.reduce((sum, each) => sum + each.refusedWrites, 0);
    if (failing || refusedWrites > this.#refusedWrites) {
      if (now - this.#outage.to > RETRY_MS) this.#outage.from = now;
      this.#outage.to = now;
    }
    this.#refusedWrites = refusedWrites;
    // Publishers wait for a database that does not answer.
    if (this.ofTables.unconfirmed || this.ofTables.stalled) return true;
    const hasJustBegun = failing && now - this.#outage.from < RETRY_MS;
    if (hasJustBegun) return true;
    const isShutOut = now - this.context.counters.shutOutAt < LONGEST_PAUSE_MS;
    const mayBeComingBack = now - this.#outage.to < RETRY_MS;
    return isShutOut && mayBeComingBack;
  }
}
