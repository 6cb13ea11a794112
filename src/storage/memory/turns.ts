/**
 * The number of entries that a long scan examines before it yields to the event loop. They take
 * about a millisecond or less.
 */
export const ENTRIES_A_TURN = 4_096;

/** Yields to the event loop, so that other work can run during a long scan. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}
