/** A long scan yields to the event loop after this many entries, about a millisecond or less. */
export const ENTRIES_A_TURN = 4_096;

export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}
