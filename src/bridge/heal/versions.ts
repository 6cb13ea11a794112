/**
 * Decides which message a bridge keeps when the two brokers have different last messages on a
 * topic.
 */
import { firstReceivedMs } from "../../broker/publishing/origin_times.ts";
import { payloadHash, type ValueVersion } from "../../broker/values/comparison.ts";
import type { Message } from "../../storage/record.ts";
import { cameOver } from "../outbound/rule.ts";

/**
 * Returns the payload hash and the timestamp of a topic's last local message, for comparison with
 * the remote broker. The timestamp is converted to this broker's clock.
 * @param aheadMs how far the remote broker's clock is ahead of this broker's clock
 */
export function localVersion(bridge: string, value: Message, aheadMs: number): ValueVersion {
  const bridged = cameOver(bridge, value);
  const ms = firstReceivedMs(value) - (bridged ? aheadMs : 0);
  return { hash: payloadHash(value.payload), ms, bridged };
}

/**
 * Converts the timestamp of a message at the remote broker to this broker's clock. If the bridge
 * itself sent that message, the timestamp needs no conversion.
 * @param aheadMs how far the remote broker's clock is ahead
 */
export function peerVersion(version: ValueVersion, aheadMs: number): ValueVersion {
  return version.bridged ? version : { ...version, ms: version.ms - aheadMs };
}

/**
 * Compares a topic's last message at two bridged brokers. Returns true if the copy `source` must
 * overwrite the other broker's copy, `held`.
 * - A missing `source` overwrites nothing, so an empty broker never erases the other broker.
 * - A newer `source` overwrites a different `held`.
 * - An older `source` wins only if the bridge rule is one-way (`both` is false), the bridge itself
 *   wrote `held`, and neither copy is a deletion.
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
