import { amqpWriteRelieves } from "./amqp_messages.ts";
import type { Write } from "./messages.ts";

/** Writes that relieve a full provider. */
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

/** Writes that go on when the disk is full: those above, removals, and what a client needs to drain its session. */
export function mayUseDiskReserve(write: Write): boolean {
  switch (write.op) {
    case "trimRecords":
    case "removeRecords":
    case "removeValues":
    case "beginSession":
    case "saveSession":
    case "resubscribe":
      return true;
    default:
      return mayUseReserve(write);
  }
}
