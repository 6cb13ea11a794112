/**
 * Decides which message a bridge keeps when the two brokers have different last messages on a
 * topic.
 */
import { firstReceivedMs } from "../../broker/publishing/origin_times.ts";
import { payloadHash, type ValueVersion } from "../../broker/values/comparison.ts";
import type { Message } from "../../storage/record.ts";
import { cameOver } from "../outbound/rule.ts";

/**
 * Returns the payload hash and timestamp of the local message `value`, for comparison with the
 * remote broker's message. If `value` came from that broker, its timestamp is converted to the
 * local clock.
 * @param aheadMs how far the remote broker's clock is ahead of the local clock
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
 * Decides whether to copy a topic's last message from one broker to the other. Returns true if
 * `source` must overwrite `held`, the message at the destination.
 *
 * Normally the newer message wins. Nothing is copied if the payloads are equal. Nothing is copied
 * if `source` is missing, so an empty broker never erases the other broker's data.
 *
 * With a one-way bridge rule (`both` is false), the destination should mirror the source. So even
 * an older `source` overwrites a message that the bridge itself wrote. This exception does not
 * apply if either message is a deletion.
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
