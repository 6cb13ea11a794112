import type { Nanoseconds } from "../../platform/clock.ts";
import type { Timer } from "../../platform/timers.ts";
import type { StoredWill } from "../../storage/contract.ts";

/** The Will of one session and what has become of it. `Wills` alone writes it. */
export class SessionWill {
  armed: StoredWill | undefined;
  /** When it is published, while it waits out its delay; else 0. */
  due: Nanoseconds = 0n;
  /** Its connection ended with the last run of the broker: a client that returns has not failed. */
  cutByRestart = false;
  /** It fell due at `due`, but storage has not taken it yet. The stored record keeps it until then. */
  unpublished: { readonly will: StoredWill; readonly due: Nanoseconds } | undefined;
  timer: Timer | undefined;
  /** Its publication, while that is under way. */
  firing: Promise<void> | undefined;
}
