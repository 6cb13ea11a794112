/**
 * The one step by which a message reaches a session. A source chooses its next message, calls
 * `admit`, and reacts to the answer; on "send" it calls `send`. A group calls `screen` once and
 * `admitReceiver` for each member that it tries. What was in flight on an earlier connection goes
 * through `resume`.
 *
 * A rule about a message belongs in `screen`, and a rule about its receiver in `admitReceiver`.
 * A group waits for a member that passes `fitsPacket`, so a rule that turns a receiver away for good
 * must fail there too.
 */
import type { WaitingReader } from "../../auth/acl/asked_rights.ts";
import { type BorrowedMessage, type Message, NO_HEADERS, type QoS } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import { isHiddenDeletion } from "../control_characters.ts";
import { reportControlCharacters } from "../refusals/refusing.ts";
import { type CertificateContext, isWithdrawnCertificate } from "../sparkplug_sender.ts";
import type { RowOrigin } from "./channel_rows.ts";
import {
  channelExpiry,
  channelLabels,
  isExpired,
  isOnlyForNow,
  remainingExpiry,
} from "./delivery.ts";
import type { ClientLink, Delivery } from "./link.ts";
import type { Labels, Outgoing } from "./outgoing.ts";
import type { Session, SubscriptionGrant } from "./session.ts";
import { lostForSize } from "./shed.ts";
import { newEntry, type WindowEntry, type WindowSource } from "./window.ts";

export interface SendingChannel {
  readonly name: string;
  readonly upgradesQos?: boolean;
  readonly deliversExpired?: boolean;
  /** Set if older messages of the channel's topics may wait elsewhere. */
  readonly older?: { holdsBack(session: Session): boolean } | undefined;
}

export interface MessageSource extends Tracker {
  /**
   * - `broadcast`, `retained`: ordinary topics.
   * - `append`, `latest`: a channel that one session reads.
   * - `unstored`: a QoS 0 message that its channel could not store.
   * - `group`: an append channel that a shared subscription reads.
   * - `share`: all other messages of a shared subscription.
   */
  readonly kind: "broadcast" | "retained" | "append" | "latest" | "unstored" | "group" | "share";
  readonly context: Context;
  readonly channel?: SendingChannel;
  /** Takes the place of the Message Expiry Interval, where settings change its meaning. */
  readonly expiry?: { readonly isExpired: (message: BorrowedMessage, atOnce: boolean) => boolean };
  /** Yields what is due after `message`, for a login back end to decide meanwhile. */
  readonly upcoming: (message: BorrowedMessage) => Iterable<Message>;
}

/** What keeps a delivery at QoS 1 or 2 until it is acknowledged. It is usually the source. */
export interface Tracker extends WindowSource {
  /** Set by a reader of a channel, whose QoS 2 deliveries to a persistent session get a row. */
  readonly origin?: RowOrigin;
  /** True while one of its deliveries waits for its row. No other may overtake that one. */
  readonly storing?: boolean;
  /** Sends, for a tracker that has rows of its own. Returns undefined if the packet is too large. */
  put?(session: Session, outgoing: Outgoing, delivery: Delivery): WindowEntry | undefined;
}

/**
 * - `skip`: the session will never get this message, and the source goes on to the next.
 * - `denied`: the ACL file forbids it, which a reload may change.
 * - `undecided`: a login back end is being asked. Its answer wakes the parked sources.
 * - `full`: there is no room. New room wakes the parked sources.
 */
export type SendVerdict = "send" | "skip" | "denied" | "undecided" | "full";

/** Decides whether a message goes to a session now, given the subscriptions that match it. */
export function admit(
  source: MessageSource,
  session: Session,
  outgoing: Outgoing<BorrowedMessage>,
  grant: SubscriptionGrant,
): SendVerdict {
  const verdict = screen(source, outgoing);
  if (verdict === "skip") return "skip";
  const { message } = outgoing;
  if (verdict === "send" || outlivesExpiry(source, session, message)) {
    return admitReceiver(source, session, outgoing, grant);
  }
  const wasOwed = source.kind !== "retained" &&
    (outgoing.permitted || session.mightRead(message.topic, source.channel?.name));
  if (wasOwed) source.context.counters.deliveriesExpired++;
  return "skip";
}

/** Returns true if the session gets this message of a channel even after its expiry. */
export function outlivesExpiry(
  { kind, channel }: Pick<MessageSource, "kind" | "channel">,
  { lifetime, outbox }: Session,
  message: BorrowedMessage,
): boolean {
  if (channel === undefined) return false;
  // A value stays deleted, so a reader that missed its deletion would keep it for ever.
  if (kind === "latest" && message.payload.byteLength === 0) return true;
  // The other broker stores the record too. Only MQTT 5 can mark it as expired for its readers.
  return channel.deliversExpired === true || lifetime.bridge && outbox.level === 5;
}

/** Applies the rules that do not depend on the receiver. */
export function screen(
  source: MessageSource,
  outgoing: Outgoing<BorrowedMessage>,
): "send" | "skip" | "expired" {
  const { message } = outgoing;
  if (source.kind === "latest" && isHiddenDeletion(source.context, message)) return "skip";
  if (isWithdrawnCertificate(source.context, message)) return "skip";
  return hasExpired(source, outgoing) ? "expired" : "send";
}

function hasExpired(
  source: MessageSource,
  { message, atOnce }: Outgoing<BorrowedMessage>,
): boolean {
  if (source.expiry !== undefined) return source.expiry.isExpired(message, atOnce);
  if (message.properties.messageExpiry === undefined) return false;
  return isExpired(message, source.context.clock.wall(), atOnce);
}

/** Applies the session's rights and room to a message that has passed `screen`. */
export function admitReceiver(
  source: MessageSource,
  session: Session,
  outgoing: Outgoing<BorrowedMessage>,
  grant: SubscriptionGrant,
): SendVerdict {
  const { message } = outgoing;
  if (session.access !== undefined && !outgoing.permitted) {
    const right = askRight(source, session, message.topic);
    if (right === "undecided") askAhead(source, session, message);
    if (right !== "send") return right;
  }
  // A stored value may be older than this run, or than the setting that refuses it.
  if (outgoing.asState) {
    reportControlCharacters(source.context, message, message.headers, message.clientId);
  }
  const qos = qosOf(source, message, grant);
  if (source.kind === "share" && qos > 0 && session.keepsRows && session.rows!.log.full) {
    session.rows!.log.makeRoom();
    return "full";
  }
  if (!hasRoom(source, session, qos, outgoing.bytes)) return "full";
  return qos === 2 && session.outbox.doubted?.prepare(outgoing.offset) === false ? "full" : "send";
}

/**
 * Decides whether the session may read `topic`, and asks its login back end if necessary.
 * @param ahead true if other messages are due before this one
 * @param reader is woken by the back end's answer
 */
export function askRight(
  source: Pick<MessageSource, "kind" | "channel">,
  { access, outbox }: Session,
  topic: string,
  ahead = false,
  reader: WaitingReader = outbox,
): Exclude<SendVerdict, "full"> {
  if (access === undefined) return "send";
  const { rules } = access;
  const channel = source.kind === "share" ? access.channelOf(topic) : source.channel?.name;
  if (rules.asked?.awaitsRead(topic, channel, reader, ahead)) return "undecided";
  if (rules.mayRead(topic, channel)) return "send";
  if (channel !== undefined) access.refusedRead(topic, channel);
  // Nothing announces that a back end has changed its mind, so its denial is final.
  return rules.asked === undefined ? "denied" : "skip";
}

function askAhead(source: MessageSource, session: Session, due: BorrowedMessage): void {
  const access = session.access!;
  const allMatch = source.kind === "share" || source.kind === "group";
  const topics = Iterator.from(source.upcoming(due))
    .filter((message) => allMatch || session.grant(message) !== undefined)
    .map(({ topic }) => topic);
  access.rules.asked!.askAhead(topics, (topic) => access.channelOf(topic));
}

export function qosOf(
  source: MessageSource,
  message: BorrowedMessage,
  grant: { readonly qos: QoS },
): QoS {
  return grant.qos <= message.qos || source.channel?.upgradesQos ? grant.qos : message.qos;
}

export function hasRoom(source: MessageSource, session: Session, qos: QoS, bytes: number): boolean {
  const { outbox } = session;
  // A group waits as a whole, and not for the member's own subscriptions.
  if (
    source.channel?.older !== undefined && source.kind !== "group" &&
    source.channel.older.holdsBack(session)
  ) {
    return false;
  }
  if (source.kind === "unstored") {
    // No queue absorbs a burst of these, so the connection's buffer may grow to the size of one.
    return session.link!.buffered < source.context.limits.sessionQueueBytes && outbox.resent();
  }
  if (!outbox.canSend()) return false;
  if (qos > 0) return outbox.fits(bytes, source.channel === undefined && session.durable);
  // QoS 0 needs no place in the window, but must not overtake a delivery that has one.
  if (source.kind === "share" ? session.openRows?.storing : source.storing) return false;
  return source.channel === undefined || outbox.resent();
}

/**
 * Returns the value of `Outgoing.atOnce` for a message that arrives now and must be queued.
 * @param ahead the number of messages that are queued before it
 */
export function arrivesAtOnce(
  session: Session,
  message: BorrowedMessage,
  qos: QoS,
  ahead = 0,
): boolean {
  return isOnlyForNow(message) && session.outbox.takesAtOnce(qos, ahead);
}

/** Returns true if the client is connected and the packet is within its Maximum Packet Size. */
export function fitsPacket(
  source: MessageSource,
  session: Session,
  outgoing: Outgoing,
  grant: SubscriptionGrant,
): boolean {
  return session.link?.takes(build(source, session, outgoing, grant)) === true;
}

/**
 * Builds, sends and counts a message that was admitted. Returns its entry of the window, or "sent"
 * at QoS 0. A packet that is too large is counted as dropped, unless the source `neverSkips`.
 */
export function send(
  source: MessageSource,
  session: Session,
  outgoing: Outgoing<BorrowedMessage>,
  grant: SubscriptionGrant,
  tracker: Tracker = source,
): WindowEntry | "sent" | "too large" {
  const { counters } = source.context;
  const kept = qosOf(source, outgoing.message, grant) > 0 && outgoing.owned();
  const sent = kept
    ? putInFlight(tracker, session, kept, build(source, session, kept, grant))
    : session.outbox.sendUnacknowledged(build(source, session, outgoing, grant)) && "sent";
  if (sent) counters.delivered++;
  else if (!source.neverSkips) {
    counters.sessionDeliveriesDropped.add("too_large");
    if (kept && !outgoing.asState) lostForSize(session, outgoing.message, source.context);
  }
  return sent || "too large";
}

/** Sends a delivery that a tracker's `put` has kept back until its own write was stored. */
export function sendReserved({ outbox }: Session, entry: WindowEntry): void {
  outbox.sendStored(entry);
}

/** Gives a session its new connection, and resends the deliveries that it may still read. */
export function resume(session: Session, link: ClientLink, context: CertificateContext = {}): void {
  session.outbox.resume(link, (entry) => staysInFlight(session, entry, context));
}

function staysInFlight(session: Session, entry: WindowEntry, context: CertificateContext): boolean {
  const { source, delivery: { message, message: { topic } } } = entry;
  const denied = entry.state === "sent" &&
    (isWithdrawnCertificate(context, message) ||
      !session.mayRead(topic, source.channelName ?? session.access?.channelOf(topic)));
  if (source.resend?.(entry, denied) === false) return false;
  if (!denied || entry.state !== "sent") return true;
  // At QoS 2, a PUBREL goes in place of the PUBLISH, so that the client frees the packet identifier.
  if (entry.qos === 2) entry.state = "released";
  else source.acknowledged?.(entry);
  return entry.qos === 2;
}

/**
 * Resends or skips a delivery of an earlier connection that was withheld for lack of the right to
 * read it. Returns false if it must stay withheld.
 */
export function resendWithheld(
  source: Pick<MessageSource, "kind" | "channel">,
  session: Session,
  entry: WindowEntry,
): boolean {
  const right = askRight(source, session, entry.delivery.message.topic);
  if (right === "undecided" || right === "denied" && !session.access!.rules.narrows) return false;
  if (right === "send") session.outbox.sendWithheld(entry);
  else session.outbox.skip(entry);
  return true;
}

function putInFlight(
  tracker: Tracker,
  session: Session,
  outgoing: Outgoing,
  delivery: Delivery,
): WindowEntry | undefined {
  if (tracker.put !== undefined) return tracker.put(session, outgoing, delivery);
  const { outbox } = session;
  const needsRow = delivery.qos === 2 && session.keepsRows;
  const origin = tracker.storing || needsRow ? tracker.origin : undefined;
  if (origin !== undefined) return session.rows!.channels.send(tracker, origin, outgoing, delivery);
  const { offset, bytes } = outgoing;
  const entry = newEntry(tracker, offset, delivery, bytes, outbox.nextId(delivery.qos));
  if (!outbox.send(entry)) return undefined;
  if (needsRow) session.rows!.channels.addIdentifier(entry);
  return entry;
}

function build<M extends BorrowedMessage>(
  source: MessageSource,
  session: Session,
  outgoing: Outgoing<M>,
  grant: SubscriptionGrant,
): Delivery<M> {
  const { message, built } = outgoing;
  const { identifiers } = grant;
  const qos = qosOf(source, message, grant);
  // A retained message that was copied for one session is a current value too.
  const retain = outgoing.asState ||
    message.retain && (grant.retainAsPublished || message.onlyFor !== "");
  const labels = labelsOf(source, session, outgoing, grant);
  const isAlike = built !== undefined && built.qos === qos && built.retain === retain &&
    built.identifiers === identifiers && outgoing.builtLabels === labels;
  if (isAlike) return built;
  const expires = message.properties.messageExpiry !== undefined;
  const delivery = {
    message,
    qos,
    retain,
    identifiers,
    labels: labels === "none" ? NO_HEADERS : channelLabels(
      { offset: outgoing.channelOffset!, message },
      labels === "with channel" ? source.channel?.name : undefined,
      outgoing.attempt,
    ),
    expiry: expires ? expiryOf(source, session, outgoing, labels) : undefined,
    borrowed: outgoing.borrowed,
  };
  // The remaining interval keeps changing, so a delivery that has one is not reused.
  if (!expires) outgoing.built = delivery;
  outgoing.builtLabels = labels;
  return delivery;
}

function labelsOf(
  { kind }: MessageSource,
  { outbox }: Session,
  { channelOffset }: Outgoing<BorrowedMessage>,
  { several }: SubscriptionGrant,
): Labels {
  // MQTT 3.1.1 has no properties, but a shared subscription may pass a delivery to another member.
  if (channelOffset === undefined || outbox.level === 4 && kind !== "share") return "none";
  return several ? "with channel" : "plain";
}

function expiryOf(
  source: MessageSource,
  session: Session,
  { message, channelOffset }: Outgoing<BorrowedMessage>,
  labels: Labels,
) {
  const { kind, context: { clock } } = source;
  if (channelOffset !== undefined) {
    if (labels === "none") return undefined;
    const isShared = kind === "group" || kind === "share";
    if (isShared || outlivesExpiry(source, session, message)) return channelExpiry(message, clock);
  }
  // The last second may have ended since the message was admitted.
  return remainingExpiry(message, clock.wall()) || Math.min(message.properties.messageExpiry!, 1);
}
