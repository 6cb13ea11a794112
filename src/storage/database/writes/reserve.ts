import type { Position } from "../../contract.ts";
import { amqpWriteRelieves } from "../requests/amqp_messages.ts";
import { FIRST_OF_ENTRY, isNotedDeletion, RowKind, type Write } from "../requests/messages.ts";
import { stopNumberOf } from "../start/stop_numbers.ts";

/** The field `extra` of a serialized `Set` or `Retain` row that may use the reserved space. */
export const USES_RESERVE = 1;

/**
 * Returns true if the publish that begins with this row may use the reserved space of a full
 * database. These are the PUBREL of a QoS 2 publish, a small change of a run-time user, and the
 * keys for tokens.
 */
export function rowMayUseReserve(row: { readonly kind: number; readonly extra: number }): boolean {
  const kind = row.kind & ~FIRST_OF_ENTRY;
  return kind === RowKind.Release || kind === RowKind.Set && row.extra === USES_RESERVE;
}

/** Returns true if the publish that begins with this row may use the alerts' part of that space. */
export function rowUsesAlertsShare(
  row: { readonly kind: number; readonly extra: number },
): boolean {
  return (row.kind & ~FIRST_OF_ENTRY) === RowKind.Retain && row.extra === USES_RESERVE;
}

/**
 * Publishes cannot fill the last part of the size limit `max_bytes`. That part is kept for writes
 * that help to empty the database, such as acknowledgements.
 */
export function mayUseReserve(write: Write): boolean {
  switch (write.op) {
    case "savePosition":
      return !hasLongProgress(write.position);
    case "dropPosition":
    case "abandonHold":
    case "recordAttempt":
    case "removeJob":
    case "finishJobs":
    case "deadLetter":
    case "loadSessions":
    case "endSession":
    case "changeWindow":
    case "dropPositions":
    case "dropHolds":
    case "dropStores":
    case "dropTable":
    case "trimIngested":
    case "hasIngestedBefore":
    case "removeIngested":
    case "eraseRecords":
    case "restampTable":
    case "restampRecords":
    case "restampIngested":
      return true;
    case "trimRecords":
    case "removeRecords":
      return isNotedDeletion(write);
    case "beginSession":
    case "saveSession":
      return write.room === "reserve";
    case "amqp":
      return amqpWriteRelieves(write.write);
    default:
      return false;
  }
}

/** All but the beginnings can take kilobytes, and would leave other readers no room to acknowledge. */
function hasLongProgress({ filterProgress }: Position): boolean {
  return filterProgress !== undefined &&
    Object.keys(filterProgress).some((field) => field !== "beginnings");
}

/**
 * Returns a single write without the part that must not hold it up by finding no room or meeting damage.
 * That is a deletion's note of its times, or what keeps a position from repeating records, or a
 * session from repeating deletions. Returns undefined for any other writes.
 */
export function withoutExtras(writes: readonly Write[]): Write[] | undefined {
  const [write] = writes;
  if (writes.length !== 1) return undefined;
  if (write.op === "savePosition" && hasLongProgress(write.position)) {
    const { beginnings } = write.position.filterProgress!;
    const filterProgress = beginnings === undefined ? {} : { beginnings };
    return [{ ...write, position: { ...write.position, filterProgress } }];
  }
  if (write.op === "saveSession" && write.record.login?.deletionsFrom !== undefined) {
    const login = { ...write.record.login, deletionsFrom: undefined };
    return [{ ...write, record: { ...write.record, login } }];
  }
  return isNotedDeletion(write) ? [{ ...write, noted: undefined }] : undefined;
}

/** The reserved disk space is set aside so that data can still be deleted when the disk is full. */
export type ReserveShare = "none" | "half" | "all";

/**
 * Half of the reserve is for new sessions and subscriptions, because clients can add any number of
 * them. All of it is for deletions, and for writes that are needed to deliver pending messages.
 */
export function diskReserveShare(write: Write): ReserveShare {
  switch (write.op) {
    case "beginSession":
    case "resubscribe":
      return "half";
    case "savePosition":
      if (hasLongProgress(write.position)) return "none";
      // The next start needs room to delete the stop numbers.
      return stopNumberOf(write.position) === undefined ? "all" : "half";
    case "trimRecords":
    case "removeRecords":
    case "removeValues":
    case "saveSession":
      return "all";
    default:
      return mayUseReserve(write) ? "all" : "none";
  }
}
