import { failureOfWrite, type Provider } from "../storage/contract.ts";
import { type MessageRecordRow, storeRows } from "../storage/notes/rows.ts";
import type { AlertMessage } from "./messages.ts";

/** Enough to tell that an alert has fired and is resolved. */
const CHANGES_OF_AN_ALERT = 2;

export interface NotedChange {
  readonly key: string;
  readonly message: AlertMessage;
  /** True once the usual write has stored its note, so that it may be published. */
  noted: boolean;
  /** True while storage has its note. */
  hasRow?: boolean;
  /** True once it was offered to the reserve. From it on, an alert's newer changes replace the older. */
  wasInReserve?: true;
}

/**
 * Stores an alert's state and its last changes in the reserve of a provider that is at `max_bytes`, so
 * that a restart does not forget them. An alert takes the same room however often it changes. The journal
 * still holds all changes, and writes them as usual once there is room.
 * @param changes those that have yet to be published, oldest first
 * @param rowOf makes the row of a note, which deletes it if it has no content
 * @returns false if the reserve is used up too
 */
export async function storeInReserve(
  provider: Provider,
  state: MessageRecordRow,
  changes: readonly NotedChange[],
  rowOf: (key: string, content: unknown) => MessageRecordRow,
): Promise<boolean> {
  const added = changes.slice(-CHANGES_OF_AN_ALERT).filter(({ noted, hasRow }) =>
    !noted && !hasRow
  );
  for (const change of added) change.wasInReserve = true;
  const from = changes.findIndex(({ wasInReserve }) => wasInReserve);
  const replaced = changes.slice(from, -CHANGES_OF_AN_ALERT).filter(({ hasRow }) => hasRow);
  const rows = [
    ...replaced.map(({ key }) => rowOf(key, undefined)),
    state,
    ...added.map(({ key, message }) => rowOf(key, message)),
  ].map((row) => ({ ...row, usesAlertsShare: true }));
  // The journal has already reported that alerts wait for their storage.
  if (await failureOfWrite(storeRows(provider, rows))) return false;
  for (const change of replaced) change.hasRow = false;
  for (const change of added) change.hasRow = true;
  return true;
}
