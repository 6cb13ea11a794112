import { errorText } from "../../../platform/log/log.ts";
import { logAndRetry } from "../../../platform/async/retry.ts";
import {
  FIRST_OFFSET,
  type Message,
  type Offset,
  type StoredRecord,
} from "../../../storage/record.ts";
import type { Context } from "../../context.ts";
import type { ClientLink } from "../../session/link.ts";
import { Reason } from "../../refusals/reason.ts";
import type { Session, SubscriptionGrant } from "../../session/session.ts";
import { shedForRoom } from "../../session/shed.ts";
import type { WindowEntry } from "../../session/window.ts";
import type { OlderMessages } from "../older/older_messages.ts";
import type { CommitOrder } from "./commit_order.ts";
import {
  LatestScan,
  NOTHING,
  type ScanKind,
  type ValueFilter,
} from "../../broadcast/latest_scan.ts";
import { TopicsInFlight } from "./topics_in_flight.ts";
import { sendUnstored } from "../unstored.ts";
import { SentValues, UnstoredTopics } from "./sent_values.ts";
import { WaitingValues } from "./waiting_values.ts";
import { type DeliverySource, QUANTUM } from "../../session/outbox.ts";
import { type LatestStore, StorageClosed } from "../../../storage/contract.ts";
import { Outgoing } from "../../session/outgoing.ts";
import {
  admit,
  arrivesAtOnce,
  type MessageSource,
  qosOf,
  send,
  type SendingChannel,
} from "../../session/sending.ts";
import type { RowOrigin } from "../../session/channel_rows.ts";
import { Erasures } from "../../erasures.ts";

/**
 * The memory limit for one session's unsent updates from one channel, as a fraction of
 * `limits.session_queue_bytes`. Updates that do not fit are read from storage later.
 */
const WAITING_SHARE = 1 / 4;

interface ViewedChannel extends SendingChannel {
  readonly store: LatestStore;
  readonly arrivals: CommitOrder;
  readonly older?: OlderMessages | undefined;
  readonly replaced: ReadonlySet<string>;
  superseded: number;
  holds(topic: string): boolean;
  isPast(message: Message): boolean;
  view(session: Session): LatestView | undefined;
}

export interface ViewRequest {
  readonly filter: string;
  readonly stateScan: boolean;
  /** True if the current values that the subscriber gets include the deletion markers. */
  readonly deletions: boolean;
}

/**
 * Delivers a `latest` channel to one session. The session first gets the current values, which a
 * scan reads from storage. It then gets each change.
 *
 * Values are sent in this order:
 * 1. The values from the running scan.
 * 2. The current values for any SUBSCRIBE that arrived during that scan. A second scan reads them.
 * 3. The changes that are queued in memory, at most one for each topic.
 * 4. The changes that did not fit in memory. They are read from storage.
 *
 * The client never gets an older value of a topic after a newer one. Two rules ensure this without
 * remembering every topic:
 * - While a scan runs, changes are queued instead of sent.
 * - A scan skips a value if a newer one is queued.
 *
 * While the session is offline, nothing is queued. The class only remembers the offset at which to
 * continue.
 */
export class LatestView implements DeliverySource, MessageSource {
  readonly neverSkips = true;
  /**
   * The session's topic filters that can match topics of this channel. The channel adds and removes
   * them.
   */
  readonly filters = new Set<string>();
  readonly #waiting: WaitingValues;
  #scan: LatestScan | undefined;
  #nextScan: LatestScan | undefined;
  #spilled: Offset = NOTHING;
  #resumeFrom: Offset = NOTHING;
  /**
   * The offset of the oldest message that could not be sent because it exceeded the client's
   * Maximum Packet Size.
   *
   * The client may reconnect with a larger limit, so every reconnect tries again from this offset.
   * The field is reset only when the client subscribes again and asks for the current values.
   */
  #held: Offset = NOTHING;
  /**
   * The lowest offset of a value that was not sent because the client lacked the read permission.
   * Such values are sent once the permission is granted.
   */
  #refused: Offset = NOTHING;
  #refusedKept: Offset = NOTHING;
  /**
   * The lowest offset of a deletion that the next resume must bring. It waited when the client left,
   * was made in its absence, or could not be sent.
   */
  #missedDeletion: Offset = NOTHING;
  /**
   * True from a disconnect or a broker restart until delivery starts on the session's next
   * connection.
   */
  #resuming: boolean;
  /** True until the session has had the state that it gets without a SUBSCRIBE. */
  #isCatchingUp = false;
  /**
   * The client connection that was closed because a value exceeded its Maximum Packet Size. Nothing
   * more is sent on that connection.
   */
  #givenUp: ClientLink | undefined;
  readonly #ahead = new SentValues();
  readonly #inFlight = new TopicsInFlight();
  /**
   * The topics whose newest value was sent to the client but could not be stored. Storage holds an
   * older value for these topics, and that value must not be sent afterwards.
   */
  #unstored: UnstoredTopics | undefined;
  #readFailed = false;
  /** True if the last turn ended because the session had no room for a value. */
  #foundNoRoom = false;
  #closed = false;
  /** The newest delivery that had to wait for its row. */
  #delayed: WindowEntry | undefined;

  constructor(
    readonly channel: ViewedChannel,
    private readonly session: Session,
    readonly context: Context,
    /**
     * The offsets of the values whose QoS 2 exchanges were still unfinished when the broker
     * started.
     */
    private readonly sentBeforeStart?: Set<Offset>,
  ) {
    this.#waiting = new WaitingValues(session.outbox.queueBytes * WAITING_SHARE);
    this.#resuming = session.link === undefined;
  }

  get waiting(): number {
    return this.#waiting.size;
  }

  /**
   * The lowest offset of a value that still has to be sent to the session, or Infinity if there is
   * none. Values that are in flight do not count.
   */
  get lowestOwed(): Offset {
    return Math.min(this.#owedFrom(), this.#held);
  }

  #owedFrom(): Offset {
    // QoS 0 filters do not count, because all their values are sent again at every resume.
    const counts = (filter: string) => (this.session.subscriptions.get(filter)?.qos ?? 0) > 0;
    return Math.min(
      this.#resumeFrom,
      this.#scan?.lowest(counts) ?? NOTHING,
      this.#nextScan?.lowest(counts) ?? NOTHING,
      this.#waiting.lowest(),
      this.#spilled,
      this.#refusedKept,
    );
  }

  get #offline(): boolean {
    return this.session.link === undefined || this.session.link === this.#givenUp;
  }

  get #busy(): boolean {
    return this.#resuming || this.#scan !== undefined || this.#nextScan !== undefined ||
      this.#waiting.size > 0 || this.#spilled !== NOTHING;
  }

  // -------------------------------------------------------------------------------------- joining

  /** Call this method after the SUBACK is written. */
  join(requests: readonly ViewRequest[]): void {
    const wanting = requests.filter(({ stateScan }) => stateScan);
    if (wanting.length === 0) return;
    this.#held = NOTHING;
    if (this.session.link === undefined) {
      this.#resumeFrom = FIRST_OFFSET;
      return;
    }
    const scan = this.#scanToJoin();
    for (const { filter, deletions } of wanting) {
      // A running scan of the same filter can be dropped, because the new scan sends all current
      // values, and takes over the deletions that are owed.
      const running = this.#scan?.kind === "changes" ? undefined : this.#scan;
      const owedFrom = running?.owedFrom(filter);
      running?.drop(filter);
      scan.add({ filter, from: FIRST_OFFSET, deletions, owedFrom });
    }
    this.session.outbox.wake(this);
  }

  owesValues(filters: readonly string[] | undefined): boolean {
    return [this.#scan, this.#nextScan].some((scan) =>
      scan?.kind === "state" && scan.hasLeft(filters)
    );
  }

  get awaitsValues(): boolean {
    return this.owesValues(undefined) && !this.#foundNoRoom;
  }

  #scanToJoin(): LatestScan {
    if (this.#nextScan !== undefined) return this.#nextScan;
    if (this.#scan?.kind === "state" && !this.#scan.begun) return this.#scan;
    const scan = this.#newScan("state", []);
    if (this.#scan === undefined && !this.#resuming) this.#scan = scan;
    else this.#nextScan = scan;
    return scan;
  }

  #newScan(kind: ScanKind, filters: readonly ValueFilter[]): LatestScan {
    return new LatestScan(kind, this.channel.store, filters);
  }

  // -------------------------------------------------------------------------------------- changes

  /** @param outgoing its `offset` is the change's sequence number, normally the record's offset */
  changed(record: StoredRecord, outgoing: Outgoing): void {
    const order = outgoing.offset;
    const { topic } = record.message;
    this.#inFlight.changed(topic, order);
    this.#unstored?.delete(topic);
    if (this.#ahead.reported(topic, order)) return;
    const grant = this.session.grant(record.message);
    if (grant === undefined) {
      // The change is not sent (No Local), but it makes any queued value of the topic out of date.
      this.#waiting.delete(topic);
      return;
    }
    if (this.#offline) {
      if (grant.qos > 0 && record.offset > 0) {
        this.#resumeFrom = Math.min(this.#resumeFrom, record.offset);
      }
      this.#missed(record.offset, record.message);
      return;
    }
    const { session } = this;
    const qos = qosOf(this, record.message, grant);
    const atOnce = outgoing.atOnce = arrivesAtOnce(session, record.message, qos, this.waiting);
    if (!this.#busy && session.outbox.canSend() && this.#offer(outgoing, grant) !== "blocked") {
      return;
    }
    this.#keep(record, order, atOnce);
    this.session.outbox.wait(this);
  }

  /**
   * Sends a QoS 0 message that could not be stored. If the session still has a backlog from this
   * channel, the message is dropped, because it would overtake older messages.
   */
  passOn(message: Message): void {
    if (this.#offline) return;
    const { session, channel, context } = this;
    const { topic } = message;
    // After a denied value, an ACL reload reads the store again. It must not send the older value.
    const unstored = this.#refused === NOTHING
      ? undefined
      : this.#unstored ??= new UnstoredTopics(session.outbox.queueBytes * WAITING_SHARE);
    const inOrder = !this.#busy && !this.storing && (unstored?.fits(topic) ?? true);
    if (sendUnstored(session, channel, message, inOrder, context)) unstored?.add(topic);
  }

  #keep(record: StoredRecord, order: number, atOnce: boolean): void {
    const { topic } = record.message;
    const waiting = this.#waiting.get(topic);
    if (waiting !== undefined) {
      if (waiting.order > order) return;
      this.channel.superseded++;
    }
    if (this.#spilled !== NOTHING) {
      // Once a change has been spilled, later changes are read back from the store with it.
      this.#waiting.delete(topic);
      this.#spill(record.offset);
    } else if (!this.#waiting.put(record, order, Erasures.from(this.channel.store), atOnce)) {
      this.#spill(record.offset);
    }
  }

  #spill(offset: Offset): void {
    if (offset > 0) this.#spilled = Math.min(this.#spilled, offset);
    // The deletion of a missing value is not stored, so it cannot be read back and is dropped.
    else shedForRoom(this.session, this.context);
  }

  // ----------------------------------------------------------------------------------- delivering

  pump(): void {
    this.#foundNoRoom = false;
    for (let steps = 0; steps < QUANTUM; steps++) {
      if (this.#closed || this.#offline) return;
      if (!this.session.outbox.canSend()) break;
      const outcome = this.#step();
      if (outcome === "idle") return;
      if (outcome === "blocked") break;
    }
    this.session.outbox.wait(this);
  }

  #step(): "moved" | "blocked" | "idle" {
    if (this.#resuming) this.#resume();
    if (this.#scan === undefined) {
      this.#scan = this.#nextScan;
      this.#nextScan = undefined;
    }
    if (this.#scan !== undefined) return this.#stepScan(this.#scan);
    const first = this.#waiting.first();
    if (first !== undefined) {
      const { record, order, erasures, atOnce } = first;
      const isGone = erasures.hasValue(record.message, record.offset) ||
        this.#isPast(record.message);
      if (!isGone && this.#offerOlder(record, order, false, atOnce) === "blocked") {
        return "blocked";
      }
      this.#waiting.delete(record.message.topic);
      return "moved";
    }
    if (this.#spilled === NOTHING) return "idle";
    this.#readBack();
    return "moved";
  }

  #stepScan(scan: LatestScan): "moved" | "blocked" | "idle" {
    if (scan.reading || this.#readFailed) return "idle";
    const record = scan.value;
    if (record !== undefined) return this.#serve(scan, record) ? "moved" : "blocked";
    const { filter } = scan;
    if (filter === undefined) {
      this.#scan = undefined;
      this.#isCatchingUp = false;
      this.sentBeforeStart?.clear();
      return "moved";
    }
    if (!this.session.subscriptions.has(filter)) {
      scan.drop(filter);
      return "moved";
    }
    this.#read(scan);
    return "idle";
  }

  /** Returns false if the session has no capacity now. */
  #serve(scan: LatestScan, record: StoredRecord): boolean {
    const { offset, message: { topic } } = record;
    const waiting = this.#waiting.get(topic);
    const newerWaits = waiting !== undefined && waiting.order > offset;
    // Skip values that are still in flight, because the session's outbox resends those.
    const sent = scan.kind === "resume" && (this.#inFlight.carries(topic, offset) ||
      (this.sentBeforeStart?.has(offset) === true &&
        this.session.mayRead(topic, this.channel.name)));
    const newerSent = scan.kind === "changes"
      ? this.#unstored?.has(topic)
      : scan.kind === "resume" && this.#isCatchingUp &&
        this.channel.older?.hasHad(this.session, offset, record.message);
    const isOwed = offset >= scan.owedFrom(scan.filter);
    const isPast = isOwed ? this.#isPast(record.message) : this.channel.isPast(record.message);
    if (!newerWaits && !newerSent && !sent && !isPast && this.channel.holds(topic)) {
      const outcome = this.#offerOlder(record, offset, scan.kind !== "changes");
      if (outcome === "blocked") return false;
      this.#waiting.delete(topic);
      if (outcome === "sent" && !this.channel.arrivals.has(offset)) this.#ahead.sent(topic, offset);
    }
    scan.step();
    this.session.outbox.passedValue();
    return true;
  }

  #read(scan: LatestScan): void {
    scan.read().then(() => this.session.outbox.wake(this), (error) => {
      this.#readFailed = true;
      if (error instanceof StorageClosed) return;
      logAndRetry(
        "cannot read a channel for a subscriber; it is tried again",
        {
          channel: this.channel.name,
          client: this.session.clientId,
          error: errorText(error),
        },
        this.context,
        () => {
          this.#readFailed = false;
          this.session.outbox.wake(this);
        },
      );
    });
  }

  #readBack(): void {
    const from = this.#spilled;
    this.#spilled = NOTHING;
    const filters = [...this.filters].map((filter) => ({
      filter,
      from,
      deletions: false,
      owedFrom: from,
    }));
    this.#scan = this.#newScan("changes", filters);
  }

  /** A deletion that the session is owed is sent at any age. */
  #isPast(message: Message): boolean {
    return !isDeletion(message) && this.channel.isPast(message);
  }

  /** Offers a value that does not come straight from its commit. */
  #offerOlder(
    record: StoredRecord,
    order: number,
    asState: boolean,
    atOnce = false,
  ): "sent" | "skipped" | "blocked" {
    const grant = this.session.grant(record.message);
    if (grant === undefined || this.channel.replaced.has(record.message.topic)) return "skipped";
    const outgoing = Outgoing.ofChannel(record, order);
    outgoing.asState = asState;
    outgoing.atOnce = atOnce;
    return this.#offer(outgoing, grant);
  }

  #offer(outgoing: Outgoing, grant: SubscriptionGrant): "sent" | "skipped" | "blocked" {
    const { session } = this;
    const { message } = outgoing;
    const verdict = admit(this, session, outgoing, grant);
    if (verdict === "undecided" || verdict === "full") {
      this.#foundNoRoom = verdict === "full";
      session.outbox.park(this);
      return "blocked";
    }
    if (verdict === "denied") {
      this.#refuse(outgoing.channelOffset!, qosOf(this, message, grant));
      this.#missed(outgoing.channelOffset!, message);
    }
    if (verdict !== "send") return "skipped";
    const sent = send(this, session, outgoing, grant);
    if (sent === "too large") {
      this.#tooLarge({ offset: outgoing.channelOffset!, message });
      return "skipped";
    }
    if (sent === "sent") return sent;
    if (sent.state === "storing") this.#delayed = sent;
    this.#inFlight.enter(message.topic, outgoing.offset);
    return "sent";
  }

  get kind(): "latest" {
    return "latest";
  }

  get origin(): RowOrigin {
    return { channel: this.channel.name, group: "" };
  }

  get storing(): boolean {
    return this.#delayed?.state === "storing";
  }

  upcoming(): Iterable<Message> {
    return (this.#scan ?? this.#waiting).upcoming();
  }

  #refuse(offset: Offset, qos: 0 | 1 | 2): void {
    if (offset === 0) return;
    this.#refused = Math.min(this.#refused, offset);
    if (qos > 0) this.#refusedKept = Math.min(this.#refusedKept, offset);
  }

  /** Values that were skipped for lack of permission are read from storage again. */
  permissionsChanged(): void {
    this.#spilled = Math.min(this.#spilled, this.#refused);
    this.#refused = NOTHING;
    this.#refusedKept = NOTHING;
  }

  /** The value is not skipped: the broker tries to send it again on the next connection. */
  #tooLarge(record: StoredRecord): void {
    const { session, channel } = this;
    if (record.offset > 0) this.#held = Math.min(this.#held, record.offset);
    this.#missed(record.offset, record.message);
    this.context.log.warn("a value is larger than the Maximum Packet Size of its subscriber", {
      channel: channel.name,
      client: session.clientId,
      topic: record.message.topic,
      offset: record.offset,
    });
    this.#givenUp = session.link;
    session.outbox.hangUp({
      code: Reason.PacketTooLarge,
      reason:
        `value ${record.offset} of channel ${channel.name} is larger than the Maximum Packet Size of this client`,
    });
  }

  // ------------------------------------------------------------------------------ acknowledgements

  acknowledged(entry: WindowEntry): void {
    this.#inFlight.leave(entry.delivery.message.topic);
    if (entry.qos === 2) this.session.rows?.channels.remove(entry);
    if (this.#delayed === entry) this.#delayed = undefined;
  }

  received(entry: WindowEntry, proceed: () => void): void {
    const { rows } = this.session;
    if (rows === undefined) proceed();
    else rows.channels.received(entry, proceed);
  }

  get channelName(): string {
    return this.channel.name;
  }

  /**
   * Returns true if the delivery stays in flight.
   *
   * Normally the PUBLISH is resent. It is not resent if its value is outdated or expired, or if the
   * client may no longer read it. In those cases:
   * - QoS 1: returns false, and the delivery is dropped.
   * - QoS 2: returns true, and a PUBREL is sent to free the packet identifier. Otherwise the client
   *   could treat the next message with that identifier as a duplicate.
   */
  resend(entry: WindowEntry, denied: boolean): boolean {
    if (entry.state !== "sent") return true;
    if (this.#closed) return this.#resendLeft(entry);
    const { message } = entry.delivery;
    const superseded = this.#inFlight.supersedes(message.topic, entry.offset);
    if (!superseded && !denied && !this.#isPast(message)) return true;
    if (superseded || denied) {
      this.#resumeFrom = Math.min(this.#resumeFrom, Math.ceil(entry.offset));
      this.#missed(Math.ceil(entry.offset), message);
    }
    if (endedByRelease(entry)) return true;
    this.#inFlight.leave(message.topic);
    return false;
  }

  /**
   * Like `resend`, after the client has unsubscribed. If it has subscribed again, the PUBLISH is
   * not resent, because the new subscription may already have brought a newer value.
   */
  #resendLeft(entry: WindowEntry): boolean {
    return this.channel.view(this.session) === undefined || endedByRelease(entry);
  }

  // ------------------------------------------------------------------------------------- resuming

  detached(): void {
    this.#missedDeletion = this.#unsentDeletion();
    this.#resumeFrom = this.#owedFrom();
    this.#scan = undefined;
    this.#nextScan = undefined;
    this.#waiting.clear();
    this.#spilled = NOTHING;
    this.#refused = NOTHING;
    this.#refusedKept = NOTHING;
    this.#unstored = undefined;
    this.#resuming = true;
  }

  #unsentDeletion(): Offset {
    return Math.min(
      this.#missedDeletion,
      this.#scan?.owedFrom() ?? NOTHING,
      this.#nextScan?.owedFrom() ?? NOTHING,
      this.#waiting.lowest(),
      this.#spilled,
    );
  }

  /** A restart forgets the deliveries in flight, so these count too. */
  get deletionsFrom(): readonly [channel: string, offset: Offset] {
    let from = Math.min(this.#unsentDeletion(), this.channel.arrivals.end);
    for (const { source, offset, delivery } of this.session.outbox.window.entries()) {
      if (source === this && isDeletion(delivery.message)) from = Math.min(from, Math.ceil(offset));
    }
    return [this.channel.name, from];
  }

  /** Notes a change that the client has not got, if it is a stored deletion. */
  #missed(offset: Offset, message: Message): void {
    if (offset > 0 && isDeletion(message)) {
      this.#missedDeletion = Math.min(this.#missedDeletion, offset);
    }
  }

  /** Makes the session get the whole state, and the deletions from this offset on, as at a resume. */
  catchUp(deletionsFrom: Offset): void {
    this.#resumeFrom = FIRST_OFFSET;
    this.#missedDeletion = Math.min(this.#missedDeletion, deletionsFrom);
    this.#resuming = this.#isCatchingUp = true;
    this.session.outbox.wake(this);
  }

  /**
   * A QoS 0 subscription gets the current value of every matching topic again. A QoS 1 or 2
   * subscription continues at the lowest offset that was not delivered. Both get the deletions that they have missed.
   */
  #resume(): void {
    this.#resuming = false;
    this.#givenUp = undefined;
    const resumeFrom = Math.min(this.#resumeFrom, this.#held);
    const owedFrom = this.#missedDeletion;
    this.#resumeFrom = NOTHING;
    this.#missedDeletion = NOTHING;
    const filters: ValueFilter[] = [];
    for (const filter of this.filters) {
      const subscription = this.session.subscriptions.get(filter);
      if (subscription === undefined) continue;
      const from = subscription.qos === 0 ? FIRST_OFFSET : resumeFrom;
      if (from !== NOTHING) filters.push({ filter, from, deletions: false, owedFrom });
    }
    if (filters.length > 0) this.#scan = this.#newScan("resume", filters);
  }

  close(): void {
    this.#closed = true;
    this.#scan = undefined;
    this.#nextScan = undefined;
    this.#waiting.clear();
    this.#ahead.clear();
    this.#unstored = undefined;
    this.#inFlight.clear();
  }
}

function endedByRelease(entry: WindowEntry): boolean {
  if (entry.qos !== 2) return false;
  entry.state = "released";
  return true;
}

function isDeletion({ payload }: Message): boolean {
  return payload.byteLength === 0;
}
