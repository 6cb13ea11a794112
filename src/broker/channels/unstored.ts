import type { Message } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { Session } from "../session/session.ts";
import { shedAtOnce } from "../session/shed.ts";
import { Outgoing } from "../session/outgoing.ts";
import { admit, type MessageSource, send, type SendingChannel } from "../session/sending.ts";

/**
 * Sends a session a QoS 0 message that the channel could not store, for example on a full disk. If
 * the message cannot be sent at once, it is dropped and counted.
 * @param inOrder false if older records still wait to be sent; the message is then dropped to keep
 *   the order
 * @returns true if the message was sent
 */
export function sendUnstored(
  session: Session,
  channel: SendingChannel,
  message: Message,
  inOrder: boolean,
  context: Context,
): boolean {
  const granted = session.link && session.grant(message);
  if (granted === undefined) return false;
  const source: MessageSource = {
    kind: "unstored",
    context,
    channel,
    upcoming: () => [],
  };
  const outgoing = Outgoing.ofChannel({ offset: 0, message });
  outgoing.atOnce = true;
  const grant = { ...granted, qos: 0 } as const;
  const verdict = admit(source, session, outgoing, grant);
  if (verdict === "skip" || verdict === "denied") return false;
  if (verdict === "send" && inOrder) return send(source, session, outgoing, grant) === "sent";
  shedAtOnce(session, message.topic, context);
  return false;
}
