/**
 * Assertions of what the broker's own code guarantees. Never assert what a peer, a restored backup or a
 * garbled note can make false.
 */
import type { Log } from "./log/log.ts";

export const INVARIANT_FAILED = "an internal invariant does not hold";

let failed = (statement: string): void => {
  const error = new Error(`${INVARIANT_FAILED}: ${statement}`);
  // This fails the test even if a caller catches the error.
  reportError(error);
  throw error;
};

/**
 * @param statement a constant text that says what must be true
 * @throws Error if it does not hold, unless `logFailedInvariants` has been called
 */
export function invariant(holds: boolean, statement: string): void {
  if (!holds) failed(statement);
}

/** From now on this thread logs the first failure of each invariant, and goes on. */
export function logFailedInvariants(log: Log): void {
  const logged = new Set<string>();
  failed = (statement) => {
    if (logged.has(statement)) return;
    logged.add(statement);
    log.error(INVARIANT_FAILED, { invariant: statement });
  };
}
