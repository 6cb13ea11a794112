/**
 * Decides which value a bridge copies when two brokers differ on a topic. A broker takes each report
 * once, so what each has had decides. The clocks are compared only if that tells nothing.
 */
import {
  isSameReport,
  type PastReport,
  payloadHash,
  type TopicVersion,
  type ValueVersion,
} from "../../broker/peers/comparison.ts";
import type { KnownReports, Remembered } from "../../broker/peers/reports.ts";
import type { Message } from "../../storage/record.ts";
import { cameOver } from "../outbound/rule.ts";
import { firstReceivedMs } from "../../broker/first_receipt.ts";

/** What one of the two brokers has, and has had, of a topic. */
export interface TopicSide {
  /** Its time is on the clock of the broker that received the value first. */
  readonly version: ValueVersion | undefined;
  readonly past: readonly PastReport[];
  /** The version with its time on the local clock, as far as the clocks are now. */
  readonly timed: ValueVersion | undefined;
}

/**
 * If `value` came from the remote broker, its timestamp is converted to the local clock.
 * @param aheadMs how far the remote broker's clock is ahead of the local clock
 */
export function localVersion(bridge: string, value: Message, aheadMs: number): ValueVersion {
  const bridged = cameOver(bridge, value);
  const ms = firstReceivedMs(value) - (bridged ? aheadMs : 0);
  return { hash: payloadHash(value.payload), ms, bridged };
}

export function localSide(
  bridge: string,
  reports: KnownReports,
  remembered: Remembered,
  value: Message | undefined,
  aheadMs: number,
): TopicSide {
  return {
    version: value && reports.versionOf(value, cameOver(bridge, value)),
    past: reports.past(remembered, value, `bridge:${bridge}`),
    timed: value && localVersion(bridge, value, aheadMs),
  };
}

export function peerSide(
  { version, past = [] }: Pick<TopicVersion, "version" | "past">,
  aheadMs: number,
): TopicSide {
  return {
    version,
    past,
    timed: version?.bridged === false ? { ...version, ms: version.ms - aheadMs } : version,
  };
}

export function isCopied(source: TopicSide, target: TopicSide, both: boolean): boolean {
  const { version } = source;
  if (version === undefined || version.hash === (target.version?.hash ?? "")) return false;
  return isKnownNewer(source, target) ?? replaces(source.timed, target.timed, both);
}

/**
 * Tells from what the brokers have had whether the value of `source` is newer than all that `target`
 * has, or has erased. Returns undefined if the order cannot be known.
 */
function isKnownNewer(source: TopicSide, target: TopicSide): boolean | undefined {
  const { version: offered } = source;
  const { version: held } = target;
  // What a broker holds from before a value that it has lost is no news.
  if (offered === undefined || source.past.some(({ gone }) => gone)) return false;
  const had = target.past.filter((report) => isSameReport(report, offered));
  if (had.length > 0) return had.every(({ gone, erased }) => gone && !erased);
  if (held && source.past.some((report) => isSameReport(report, held))) return true;
  // The times of one broker's own reports need no other clock.
  if (hasLaterReport(target, offered)) return false;
  if (held && hasLaterReport(source, held)) return true;
  if (offered.after !== undefined && holdsDirect(target)) return true;
  if (held?.after !== undefined && holdsDirect(source)) return false;
  const outlived = target.past.some(({ gone, direct, ms }) => gone && !direct && ms > offered.ms);
  return outlived ? false : undefined;
}

/** Returns true if `side` has had a report of the other broker from after that broker's `value`. */
export function hasLaterReport({ past }: TopicSide, { after = Infinity }: ValueVersion): boolean {
  return past.some(({ direct, ms }) => direct && ms > after);
}

function holdsDirect({ version, past }: TopicSide): boolean {
  return version !== undefined && past.some((each) => each.direct && isSameReport(each, version));
}

/**
 * Decides by their times whether `source` must overwrite `held`, the message at the destination.
 *
 * Normally the newer message wins. Nothing is copied if `source` is missing, so an empty broker
 * never erases the other broker's data.
 *
 * With a one-way bridge rule (`both` is false), the destination should mirror the source. So even a
 * `source` with an earlier time overwrites a message that the bridge itself wrote. This exception
 * does not apply if either message is a deletion.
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
