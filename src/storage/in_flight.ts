/**
 * How databases and snapshots say where a delivery in flight came from. They have one text for it:
 *
 * ```
 * (empty)                       the broadcast log
 * $share/g/f                    the broadcast log, through a shared group
 * $channel/events               a channel
 * $channel/events/$share/g/f    a channel, through a consumer group
 * ```
 */
import type { InFlight } from "./contract/sessions.ts";

type InFlightOrigin = Pick<InFlight, "channel" | "group">;

const CHANNEL = "$channel/";

/** The SQL condition, for both databases, that a row of `session_inflight` refers to the broadcast log. */
export const IN_BROADCAST_LOG = `coalesce(share_group, '') NOT LIKE '${CHANNEL}%'`;

export function originText({ channel, group }: InFlightOrigin): string {
  if (channel === undefined) return group;
  return group === "" ? CHANNEL + channel : `${CHANNEL}${channel}/${group}`;
}

export function readOrigin(text: string): InFlightOrigin {
  if (!text.startsWith(CHANNEL)) return { group: text };
  // The name of a channel has no slash.
  const [channel, ...group] = text.slice(CHANNEL.length).split("/");
  return { channel, group: group.join("/") };
}
