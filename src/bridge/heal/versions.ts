/** Decides which of two values of one topic a bridge keeps. */
import { firstReceivedMs } from "../../broker/publishing/origin_times.ts";
import { payloadHash, type ValueVersion } from "../../broker/values/comparison.ts";
import type { Message } from "../../storage/record.ts";
import { cameOver } from "../outbound/rule.ts";

/**
 * Returns the version of a local value, with its time on this broker's clock.
 * @param aheadMs how far the peer's clock is ahead of this broker's clock
 */
export function localVersion(bridge: string, value: Message, aheadMs: number): ValueVersion {
  const bridged = cameOver(bridge, value);
  const ms = firstReceivedMs(value) - (bridged ? aheadMs : 0);
  return { hash: payloadHash(value.payload), ms, bridged };
}

/** Returns the version of a value at the peer, with its time on this broker's clock. */
export function peerVersion(version: ValueVersion, aheadMs: number): ValueVersion {
  return version.bridged ? version : { ...version, ms: version.ms - aheadMs };
}

/**
 * Returns true if the value `source` must replace the value `held` at the other end of a rule.
 * - A missing value replaces nothing, so an empty broker never erases the other broker.
 * - The newer value wins if the rule has `direction: both`, or if one of the two is a deletion.
 * - Otherwise the source also wins over a newer copy that the bridge itself has made.
 */
export function replaces(
  source: ValueVersion | undefined,
  held: ValueVersion | undefined,
  both: boolean,
): boolean {
  if (source === undefined || source.hash === (held?.hash ?? "")) return false;
  if (held === undefined) return true;
  // Of two values with the same time the lower hash wins, so a deletion wins too.
  if (source.ms === held.ms ? source.hash < held.hash : source.ms > held.ms) return true;
  return !both && held.bridged && source.hash !== "" && held.hash !== "";
}
