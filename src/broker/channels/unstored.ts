import { type Message, NO_HEADERS } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import { channelExpiry, channelLabels } from "../session/delivery.ts";
import type { Session } from "../session/session.ts";
import { shedAtOnce } from "../session/shed.ts";

/**
 * Sends a session a QoS 0 message that the channel could not store, for example on a full disk. If
 * the message cannot be sent at once, it is dropped and counted. The session's read position does
 * not change.
 * @param inOrder false if older records still wait to be sent; the message is then dropped to keep
 *   the order
 * @returns true if the message was sent
 */
export function sendUnstored(
  session: Session,
  channel: string,
  message: Message,
  inOrder: boolean,
  context: Context,
): boolean {
  const { outbox } = session;
  if (!outbox.connected) return false;
  const grant = session.grant(message);
  if (grant === undefined || !session.mightRead(message.topic, channel)) return false;
  // No queue absorbs a burst of these, so the connection's buffer may grow to the size of one.
  const fits = session.link!.buffered < context.limits.sessionQueueBytes;
  if (session.awaitsRead(message.topic, channel) || !inOrder || !fits || !outbox.resent()) {
    shedAtOnce(session, message.topic, context);
    return false;
  }
  const hasProperties = outbox.level === 5;
  const sent = outbox.sendUnacknowledged({
    message,
    qos: 0,
    retain: grant.retainAsPublished && message.retain,
    identifiers: grant.identifiers,
    labels: hasProperties
      ? channelLabels({ offset: 0, message }, grant.several ? channel : undefined, undefined)
      : NO_HEADERS,
    expiry: hasProperties ? channelExpiry(message, context.clock) : undefined,
  });
  if (sent) context.counters.delivered++;
  else context.counters.sessionDeliveriesDropped.add("too_large");
  return sent;
}
