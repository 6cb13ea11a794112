import { amqpWriteRelieves } from "./amqp_messages.ts";
import type { Write } from "./messages.ts";

/**
 * Returns true if a write may use the reserve, which is the last part of `max_bytes` that publishes
 * cannot fill. The reserve is for writes that help to empty a full database, such as
 * acknowledgements.
 */
export function mayUseReserve(write: Write): boolean {
  switch (write.op) {
    case "savePosition":
    case "dropPosition":
    case "abandonHold":
    case "recordAttempt":
    case "removeJob":
    case "deadLetter":
    case "loadSessions":
    case "endSession":
    case "changeWindow":
    case "dropPositions":
    case "dropHolds":
    case "trimIngested":
    case "removeIngested":
    case "eraseRecords":
    case "restampTable":
    case "restampRecords":
    case "restampIngested":
      return true;
    case "amqp":
      return amqpWriteRelieves(write.write);
    default:
      return false;
  }
}

/**
 * How much of the disk reserve a write may use. The disk reserve is space that is set aside so that
 * a full disk can still be emptied.
 */
export type ReserveShare = "none" | "half" | "all";

/**
 * Returns how much of the disk reserve (space set aside for emptying a full disk) a write may use.
 * Deletions, and writes that let a session receive its pending messages, may use all of it. New
 * sessions and subscriptions may use only half, because clients can add any number of them.
 */
export function diskReserveShare(write: Write): ReserveShare {
  switch (write.op) {
    case "beginSession":
    case "resubscribe":
      return "half";
    case "trimRecords":
    case "removeRecords":
    case "removeValues":
    case "saveSession":
      return "all";
    default:
      return mayUseReserve(write) ? "all" : "none";
  }
}
