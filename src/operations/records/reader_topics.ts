import type { AppendChannel } from "../../broker/channels/append/channel.ts";
import type { ReaderTopics } from "../../broker/channels/append/unread.ts";
import type { GroupReader } from "../../broker/channels/groups/reader.ts";
import { isExpired } from "../../broker/session/delivery.ts";
import { outlivesExpiry } from "../../broker/session/sending.ts";
import type { Session } from "../../broker/session/session.ts";
import { isPlain } from "../../broker/subscribing/filter_admission.ts";
import { MOST_FILTERS } from "../../storage/index/selector.ts";
import type { OperationsCore } from "../core.ts";

export function filtersOn(
  { routes }: OperationsCore,
  channel: AppendChannel,
  session: Session,
): string[] {
  return [...session.subscriptions.keys()].filter((filter) =>
    isPlain(filter) && routes.touched(filter).includes(channel)
  );
}

export function topicsOfSession(
  broker: OperationsCore,
  channel: AppendChannel,
  session: Session,
): ReaderTopics {
  const filters = filtersOn(broker, channel, session);
  // What a session without a subscription gets depends on its next one.
  if (filters.length === 0) return { filters: undefined, gets: () => true, sure: false };
  return {
    filters: filters.length > MOST_FILTERS ? undefined : filters,
    gets: (message) =>
      session.grant(message) !== undefined &&
      (!isExpired(message, broker.context.clock.wall()) ||
        outlivesExpiry({ kind: "append", channel }, session, message)),
    sure: session.access?.rules.asked === undefined,
  };
}

export function topicsOfGroup({ group, expiry }: GroupReader): ReaderTopics {
  return {
    filters: [group.filter],
    gets: (message) => !expiry.isExpired(message, false),
    // Such rights make a group pass over the records that no member may read.
    sure: group.members.all.every(({ session: { access } }) =>
      access?.rules.asked === undefined && !access?.rules.narrows
    ),
  };
}
