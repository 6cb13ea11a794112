import type { Nanoseconds } from "../../platform/clock.ts";
import type { Timer } from "../../platform/timers.ts";
import type { StoredWill } from "../../storage/contract.ts";

/**
 * A session's Will message and the state of its publication. Only the `Wills` class changes these
 * fields.
 */
export class SessionWill {
  armed: StoredWill | undefined;
  /** The time at which the Will is to be published while its delay is running, and 0 otherwise. */
  due: Nanoseconds = 0n;
  /**
   * True if the connection was lost because the broker stopped. If the client reconnects in time,
   * the Will is not published.
   */
  cutByRestart = false;
  /**
   * A Will that became due at `due` but could not be stored yet. The session's stored record keeps
   * it until it is published.
   */
  unpublished: { readonly will: StoredWill; readonly due: Nanoseconds } | undefined;
  timer: Timer | undefined;
  /** The promise of the Will's publication while that is in progress. */
  firing: Promise<void> | undefined;
}
