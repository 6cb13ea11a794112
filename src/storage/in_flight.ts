/**
 * The source of an in-flight delivery. Databases and snapshots store it as one string:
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

/**
 * An SQL condition that selects the rows of `session_inflight` that refer to the broadcast log. It
 * works in SQLite and PostgreSQL.
 */
export const IN_BROADCAST_LOG = `coalesce(share_group, '') NOT LIKE '${CHANNEL}%'`;

export function originText({ channel, group }: InFlightOrigin): string {
  if (channel === undefined) return group;
  return group === "" ? CHANNEL + channel : `${CHANNEL}${channel}/${group}`;
}

export function readOrigin(text: string): InFlightOrigin {
  if (!text.startsWith(CHANNEL)) return { group: text };
  // A channel name cannot contain a slash.
  const [channel, ...group] = text.slice(CHANNEL.length).split("/");
  return { channel, group: group.join("/") };
}
