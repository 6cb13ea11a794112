import { amqpWriteRelieves } from "./amqp_messages.ts";
import type { Write } from "./messages.ts";

/**
 * Returns true if a write may use the space that is reserved below `max_bytes`. These writes help
 * to empty a full provider.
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

/** How much of the disk reserve a write may use. */
export type ReserveShare = "none" | "half" | "all";

/**
 * Returns how much of the disk reserve a write may use. Removals and the writes that drain a session get all
 * of it. New sessions and subscriptions get only the top half, because clients can add any number of them.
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
