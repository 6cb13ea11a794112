/**
 * Encodes where an unacknowledged message came from, as one string for databases and snapshots.
 *
 * ```
 * Stored string                 Where the message came from
 * (empty)                       the broadcast log
 * $share/g/f                    the broadcast log, through a shared subscription
 * $channel/events               the channel "events"
 * $channel/events/$share/g/f    the channel "events", through a shared subscription
 * ```
 */
import type { InFlight } from "../contract/sessions.ts";

type InFlightOrigin = Pick<InFlight, "channel" | "group">;

const CHANNEL = "$channel/";

/** An SQL condition on the table of in-flight messages, for SQLite and PostgreSQL. */
export const IN_BROADCAST_LOG = `coalesce(share_group, '') NOT LIKE '${CHANNEL}%'`;

/**
 * The rows that a start deletes if the log lacks their message. One at QoS 2 stays, because the
 * client holds its packet identifier until it gets a PUBREL.
 */
export const NEEDS_LOG_RECORD = `qos <> 2 AND ${IN_BROADCAST_LOG}`;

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
