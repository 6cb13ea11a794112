import type { Accepted } from "../../broker/publishing/pipeline.ts";
import type { Publisher } from "../../broker/publishing/publish.ts";
import type { Session } from "../../broker/session/session.ts";
import type { ShareGroup } from "../../broker/share/group.ts";

/** Whether a subscriber, a bridge, a channel or a table takes a message on `topic`. */
export function takenOutsideAmqp(publisher: Publisher, topic: string): boolean {
  const { routes, broadcast, shares } = publisher.destinations;
  return routes.route(topic).kind === "channel" ||
    broadcast.subscribers(topic).some((session) => mayRead(session, topic)) ||
    shares.matching(topic).length > 0 ||
    publisher.copying.some((each) => each.takes?.(topic));
}

/**
 * Whether anything outside AMQP gets or keeps this message from AMQP. A subscription is not enough,
 * because an offline session keeps nothing at QoS 0.
 */
export function hasReceiver(publisher: Publisher, accepted: Accepted): boolean {
  const { message, message: { topic }, channel, subscribers, groups, copies } = accepted;
  return channel !== undefined ||
    subscribers.some((session) => !isOffline(session) && mayRead(session, topic)) ||
    publisher.destinations.broadcast.audience(message, subscribers).recipients.length > 0 ||
    groups.some((group) => group.keeps(message) || hasReaderOnline(group, topic)) ||
    // The first of the copies is that for AMQP's own queues.
    copies.length > 1 && publisher.copying.some((each) => each.takes?.(topic)) ||
    publisher.certificates?.isBirth(message) === true;
}

/** Whether an offline session or group misses this message, but would keep it at QoS 1. */
export function needsQos1(
  publisher: Publisher,
  { message, subscribers, groups }: Accepted,
): boolean {
  if (message.qos > 0 || groups.length === 0 && !subscribers.some(isOffline)) return false;
  const atQos1 = { ...message, qos: 1 as const };
  const { recipients } = publisher.destinations.broadcast.audience(atQos1, subscribers);
  return recipients.some(({ session }) => isOffline(session) && mayRead(session, message.topic)) ||
    groups.some((group) => !group.connected && group.keeps(atQos1));
}

export function hasOfflineSubscriber({ message, subscribers, groups }: Accepted): boolean {
  return subscribers.some((session) => isOffline(session) && mayRead(session, message.topic)) ||
    groups.some((group) => !group.connected);
}

function hasReaderOnline({ members }: ShareGroup, topic: string): boolean {
  return members.all.some(({ session }) => !isOffline(session) && mayRead(session, topic));
}

function isOffline({ link }: Session): boolean {
  return link === undefined;
}

function mayRead({ access }: Session, topic: string): boolean {
  return access?.mightReceive(topic) ?? true;
}
