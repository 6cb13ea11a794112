import { BROADCAST_LOG } from "../contract.ts";

/**
 * Says where the broker itself leaves gaps in the offsets of a log, between its floor and its end.
 *
 * - `anywhere`: the broadcast log deletes each message when its last recipient has it.
 * - `behind readers`: the buffer of a bridge rule deletes what it has sent, and keeps the records of
 *   topics that the remote broker refuses.
 * - `nowhere`: a channel deletes only its oldest records. An erased or lost one leaves a placeholder.
 */
export function ownGapsOf(log: string): "anywhere" | "behind readers" | "nowhere" {
  if (log === BROADCAST_LOG) return "anywhere";
  return /^\$bridge\/.*\//.test(log) ? "behind readers" : "nowhere";
}
