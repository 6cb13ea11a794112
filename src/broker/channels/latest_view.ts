import { errorText } from "../../platform/log.ts";
import { logAndRetry } from "../../platform/retry.ts";
import {
  FIRST_OFFSET,
  type Message,
  NO_HEADERS,
  type Offset,
  recordSize,
  type StoredRecord,
} from "../../storage/record.ts";
import type { Context } from "../context.ts";
import { channelExpiry, channelLabels } from "../session/delivery.ts";
import type { ClientLink } from "../session/link.ts";
import { Reason } from "../refusals/reason.ts";
import type { Session, SubscriptionGrant } from "../session/session.ts";
import { shedForRoom } from "../session/shed.ts";
import type { WindowEntry } from "../session/window.ts";
import type { Arrivals } from "./arrivals.ts";
import {
  LatestScan,
  NOTHING,
  type OwedDeletions,
  type ScanFilter,
  type ScanKind,
} from "../broadcast/latest_scan.ts";
import { TopicsOnWire } from "./topics_on_wire.ts";
import { sendUnstored } from "./unstored.ts";
import { ValuesAhead } from "./values_ahead.ts";
import { WaitingValues } from "./waiting_values.ts";
import { type DeliverySource, QUANTUM } from "../session/outbox.ts";
import { ValueSender } from "./value_sender.ts";
import type { LatestStore } from "../../storage/contract.ts";

/** Part of `limits.session_queue_bytes` that changes of one channel may wait in; the store has the rest. */
const WAITING_SHARE = 1 / 4;

/** What a view needs of its channel. */
interface ViewedChannel {
  readonly name: string;
  readonly store: LatestStore;
  readonly arrivals: Arrivals;
  superseded: number;
  isPast(message: Message): boolean;
  view(session: Session): LatestView | undefined;
}

/** What a filter of a SUBSCRIBE asks of a channel. */
export interface ViewRequest {
  readonly filter: string;
  /** Current values are wanted. */
  readonly stateScan: boolean;
  /** Stored deletions are wanted among the current values. */
  readonly deletions: boolean;
}

/**
 * What one session sees of a `latest` channel: the state first, then changes.
 *
 * Everything it owes is in one of four places, served in this order: a pass over the store, the pass
 * after it, changes waiting in memory (one a topic), and `#spilled`, an offset from which on changes
 * are read back from the store because memory has no room for them. While a pass runs, changes wait:
 * a page read from the store is newer than all that was handed over before the pass began, and older
 * than or equal to what waits, so a topic never goes backwards and no view remembers every
 * topic. What is remembered is bounded by what is under way: values a read found before their commit
 * was reported (`#ahead`), and topics that are unacknowledged (`#onWire`).
 *
 * While the session is away only `#mark` moves: the lowest offset it is owed.
 */
export class LatestView implements DeliverySource {
  readonly neverSkips = true;
  /** Filters of the session that were joined here. The channel keeps them in step. */
  readonly filters = new Set<string>();
  readonly #waiting: WaitingValues;
  #scan: LatestScan | undefined;
  #nextScan: LatestScan | undefined;
  #spilled: Offset = NOTHING;
  #mark: Offset = NOTHING;
  /** Lowest offset that could not be delivered at all; only a served SUBSCRIBE clears it. */
  #held: Offset = NOTHING;
  /**
   * The lowest offset that the client might not read when it was to be sent, of all topics and of those
   * that are sent at QoS 1 or 2: it is owed until that is granted.
   */
  #refused: Offset = NOTHING;
  #refusedKept: Offset = NOTHING;
  /** Deletions that were owed when the connection went: those made while away are not. */
  #owedDeletions: OwedDeletions | undefined;
  /** No connection was served yet since the last one went, or since the session was restored. */
  #resuming: boolean;
  /** The connection this view gave up on: nothing more is sent on it. */
  #givenUp: ClientLink | undefined;
  readonly #ahead = new ValuesAhead();
  readonly #onWire = new TopicsOnWire();
  /** A read failed and is not yet to be tried again. */
  #readFailed = false;
  #closed = false;
  readonly #sender: ValueSender;

  constructor(
    private readonly channel: ViewedChannel,
    private readonly session: Session,
    private readonly context: Context,
    /** Offsets of the values whose QoS 2 exchanges the start of the broker found open. */
    private readonly sentBeforeStart?: Set<Offset>,
  ) {
    this.#waiting = new WaitingValues(session.outbox.queueBytes * WAITING_SHARE);
    this.#sender = new ValueSender(this, session, channel.name);
    this.#resuming = session.link === undefined;
  }

  /** Changes waiting in memory. */
  get waiting(): number {
    return this.#waiting.size;
  }

  /**
   * The lowest offset the session is owed and does not have on its wire; infinite for
   * nothing.
   */
  get mark(): Offset {
    return Math.min(this.#owedFrom(), this.#held);
  }

  /** The mark without what could not be delivered at all. */
  #owedFrom(): Offset {
    // What a QoS 0 filter reaches is served whole at every resume, wherever the mark stands.
    const counts = (filter: string) => (this.session.subscriptions.get(filter)?.qos ?? 0) > 0;
    return Math.min(
      this.#mark,
      this.#scan?.lowest(counts) ?? NOTHING,
      this.#nextScan?.lowest(counts) ?? NOTHING,
      this.#waiting.lowest(),
      this.#spilled,
      this.#refusedKept,
    );
  }

  get #away(): boolean {
    return this.session.link === undefined || this.session.link === this.#givenUp;
  }

  get #busy(): boolean {
    return this.#resuming || this.#scan !== undefined || this.#nextScan !== undefined ||
      this.#waiting.size > 0 || this.#spilled !== NOTHING;
  }

  // -------------------------------------------------------------------------------------- joining

  /** One pass over the filters that want one; the SUBACK is written. */
  join(requests: readonly ViewRequest[]): void {
    const wanting = requests.filter(({ stateScan }) => stateScan);
    if (wanting.length === 0) return;
    this.#held = NOTHING;
    if (this.session.link === undefined) {
      this.#mark = FIRST_OFFSET;
      return;
    }
    const scan = this.#scanToJoin();
    for (const { filter, deletions } of wanting) {
      // A running pass has nothing to add to the whole state of the same filter.
      if (this.#scan?.owedDeletions === undefined) this.#scan?.drop(filter);
      scan.add({ filter, from: FIRST_OFFSET, deletions });
    }
    this.session.outbox.wake(this);
  }

  /** A state pass that has not begun, so that many SUBSCRIBEs queue one. */
  #scanToJoin(): LatestScan {
    if (this.#nextScan !== undefined) return this.#nextScan;
    if (this.#scan?.kind === "state" && !this.#scan.begun) return this.#scan;
    const scan = this.#newScan("state", []);
    if (this.#scan === undefined && !this.#resuming) this.#scan = scan;
    else this.#nextScan = scan;
    return scan;
  }

  #newScan(
    kind: ScanKind,
    filters: readonly ScanFilter[],
    owedDeletions?: OwedDeletions,
  ): LatestScan {
    return new LatestScan(kind, this.channel.store, filters, owedDeletions);
  }

  // -------------------------------------------------------------------------------------- changes

  /**
   * A committed change of a topic that a filter here reaches. `order` is its place among the changes
   * of the topic: the offset, or past one for a deletion that took none.
   */
  changed(record: StoredRecord, order: number): void {
    const { topic } = record.message;
    this.#onWire.changed(topic, order);
    if (this.#ahead.reported(topic, order)) return;
    const grant = this.session.grant(record.message);
    if (grant === undefined) {
      // The session's own change, withheld: what waits of the topic is not its value any more.
      this.#waiting.delete(topic);
      return;
    }
    if (this.#away) {
      if (grant.qos > 0 && record.offset > 0) this.#mark = Math.min(this.#mark, record.offset);
      return;
    }
    if (!this.#busy && this.session.outbox.canSend()) {
      if (this.#hand(record, order, grant, false) !== "blocked") return;
    }
    this.#keep(record, order);
    this.session.outbox.wait(this);
  }

  /** Sends a QoS 0 publish that could not be stored, unless it would overtake a stored one. */
  passOn(message: Message): void {
    if (this.#away) return;
    const caughtUp = !this.#busy && !this.#sender.storing;
    sendUnstored(this.session, this.channel.name, message, caughtUp, this.context);
  }

  #keep(record: StoredRecord, order: number): void {
    const { topic } = record.message;
    const waiting = this.#waiting.get(topic);
    if (waiting !== undefined) {
      if (waiting.order > order) return;
      this.channel.superseded++;
    }
    if (this.#spilled !== NOTHING) {
      // What follows a spilled change is read back with it.
      this.#waiting.delete(topic);
      this.#spill(record.offset);
    } else if (!this.#waiting.put(record, order)) {
      this.#spill(record.offset);
    }
  }

  #spill(offset: Offset): void {
    if (offset > 0) this.#spilled = Math.min(this.#spilled, offset);
    // A deletion of nothing is in no store to be read back from.
    else shedForRoom(this.session, this.context);
  }

  // ----------------------------------------------------------------------------------- delivering

  pump(): void {
    for (let steps = 0; steps < QUANTUM; steps++) {
      if (this.#closed || this.#away) return;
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
      const handed = this.#hand(first.record, first.order, undefined, false);
      if (handed === "blocked") return "blocked";
      this.#waiting.delete(first.record.message.topic);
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

  /** Hands over a value of a pass, or steps over it. False: no room. */
  #serve(scan: LatestScan, record: StoredRecord): boolean {
    const { offset, message: { topic } } = record;
    const waiting = this.#waiting.get(topic);
    const newerWaits = waiting !== undefined && waiting.order > offset;
    // The session itself sends what it did not see acknowledged.
    const sent = scan.kind === "resume" && (this.#onWire.carries(topic, offset) ||
      (this.sentBeforeStart?.has(offset) === true &&
        this.session.mayRead(topic, this.channel.name)));
    if (!newerWaits && !sent) {
      const handed = this.#hand(record, offset, undefined, scan.kind !== "changes");
      if (handed === "blocked") return false;
      this.#waiting.delete(topic);
      if (handed === "sent" && !this.channel.arrivals.has(offset)) this.#ahead.sent(topic, offset);
    }
    scan.step();
    return true;
  }

  #read(scan: LatestScan): void {
    scan.read().then(() => this.session.outbox.wake(this), (error) => {
      this.#readFailed = true;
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

  /** The changes that memory had no room for, from the store. */
  #readBack(): void {
    const from = this.#spilled;
    this.#spilled = NOTHING;
    const filters = [...this.filters].map((filter) => ({ filter, from, deletions: true }));
    this.#scan = this.#newScan("changes", filters, { from, below: NOTHING });
  }

  /** A value that nobody here is granted any more, or that is past retention, is let go. */
  #hand(
    record: StoredRecord,
    order: number,
    granted: SubscriptionGrant | undefined,
    retained: boolean,
  ): "sent" | "let go" | "blocked" {
    const { session } = this;
    const { message } = record;
    const grant = granted ?? session.grant(message);
    if (grant === undefined) return "let go";
    // What was granted in the turn of its commit has no age yet.
    if (granted === undefined && this.channel.isPast(message)) return "let go";
    const qos = Math.min(grant.qos, message.qos) as 0 | 1 | 2;
    if (!session.mayRead(message.topic, this.channel.name)) {
      this.#refuse(record.offset, qos);
      return "let go";
    }
    const bytes = recordSize(message);
    if (qos === 0 && this.#sender.storing) {
      session.outbox.park(this);
      return "blocked";
    }
    if (qos === 0 ? !session.outbox.resent() : !session.outbox.fits(bytes)) return "blocked";
    const delivery = this.#delivery(record, grant, qos, retained);
    const sent = qos === 0
      ? session.outbox.sendUnacknowledged(delivery)
      : this.#sender.send(order, delivery, bytes);
    if (!sent) {
      this.#tooLarge(record);
      return "let go";
    }
    if (qos !== 0) this.#onWire.enter(message.topic, order);
    this.context.counters.delivered++;
    return "sent";
  }

  #refuse(offset: Offset, qos: 0 | 1 | 2): void {
    if (offset === 0) return;
    this.#refused = Math.min(this.#refused, offset);
    if (qos > 0) this.#refusedKept = Math.min(this.#refusedKept, offset);
  }

  /** What could not be read is read from the store again, as changes that waited there. */
  permissionsChanged(): void {
    this.#spilled = Math.min(this.#spilled, this.#refused);
    this.#refused = NOTHING;
    this.#refusedKept = NOTHING;
  }

  #delivery(record: StoredRecord, grant: SubscriptionGrant, qos: 0 | 1 | 2, retained: boolean) {
    const { session, channel, context } = this;
    const { message } = record;
    const readsLabels = session.outbox.level === 5;
    return {
      message,
      qos,
      retain: retained || (grant.retainAsPublished && message.retain),
      identifiers: grant.identifiers,
      labels: readsLabels
        ? channelLabels(record, grant.several ? channel.name : undefined, undefined)
        : NO_HEADERS,
      expiry: readsLabels ? channelExpiry(message, context.clock) : undefined,
    };
  }

  /** A value that is too large is never skipped: the client is told, and the mark stays below. */
  #tooLarge(record: StoredRecord): void {
    const { session, channel } = this;
    if (record.offset > 0) this.#held = Math.min(this.#held, record.offset);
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
    this.#onWire.leave(entry.delivery.message.topic);
    this.#sender.acknowledged(entry);
  }

  received(entry: WindowEntry, proceed: () => void): void {
    this.#sender.received(entry, proceed);
  }

  /**
   * A value that was superseded is not sent again, nor one past retention. At QoS 2 the
   * exchange is ended with PUBREL instead of being dropped: the client may hold the identifier and
   * would take the next message under it for a repeat.
   */
  resend(entry: WindowEntry): boolean {
    if (entry.state !== "sent") return true;
    if (this.#closed) return this.#resendLeft(entry);
    const { message } = entry.delivery;
    const superseded = this.#onWire.supersedes(message.topic, entry.offset);
    const readable = this.session.mayRead(message.topic, this.channel.name);
    if (!superseded && readable && !this.channel.isPast(message)) return true;
    if (!readable) this.#mark = Math.min(this.#mark, Math.ceil(entry.offset));
    if (superseded) this.#mark = Math.min(this.#mark, Math.ceil(entry.offset));
    if (endedByRelease(entry)) return true;
    this.#onWire.leave(message.topic);
    return false;
  }

  /** What was sent before the last filter here went: a view that came after it knows better. */
  #resendLeft(entry: WindowEntry): boolean {
    return this.channel.view(this.session) === undefined || endedByRelease(entry);
  }

  // ------------------------------------------------------------------------------------- resuming

  /** The connection is gone: what was owed on it is a mark now, and takes no memory. */
  detached(): void {
    this.#owedDeletions = this.#deletionsOwed();
    this.#mark = this.#owedFrom();
    this.#scan = undefined;
    this.#nextScan = undefined;
    this.#waiting.clear();
    this.#spilled = NOTHING;
    this.#refused = NOTHING;
    this.#refusedKept = NOTHING;
    this.#resuming = true;
  }

  #deletionsOwed(): OwedDeletions | undefined {
    let from = Math.min(this.#waiting.lowest(), this.#spilled);
    let below = from === NOTHING ? 0 : NOTHING;
    for (const owed of [this.#owedDeletions, this.#scan?.owedDeletions]) {
      if (owed === undefined) continue;
      from = Math.min(from, owed.from);
      below = Math.max(below, owed.below);
    }
    if (from === NOTHING) return undefined;
    return { from, below: Math.min(below, this.channel.arrivals.end) };
  }

  /**
   * The session is served again, without a SUBSCRIBE: what a QoS 0 filter reaches whole, the
   * rest at and above the mark.
   */
  #resume(): void {
    this.#resuming = false;
    this.#givenUp = undefined;
    const mark = Math.min(this.#mark, this.#held);
    const owedDeletions = this.#owedDeletions;
    this.#mark = NOTHING;
    this.#owedDeletions = undefined;
    const filters: ScanFilter[] = [];
    for (const filter of this.filters) {
      const subscription = this.session.subscriptions.get(filter);
      if (subscription === undefined) continue;
      const from = subscription.qos === 0 ? FIRST_OFFSET : mark;
      if (from !== NOTHING) {
        filters.push({ filter, from, deletions: owedDeletions !== undefined });
      }
    }
    if (filters.length > 0) this.#scan = this.#newScan("resume", filters, owedDeletions);
  }

  /** Nothing is sent any more. */
  close(): void {
    this.#closed = true;
    this.#scan = undefined;
    this.#nextScan = undefined;
    this.#waiting.clear();
    this.#ahead.clear();
    this.#onWire.clear();
  }
}

/** Makes an unanswered QoS 2 exchange one that only PUBREL and PUBCOMP are left of. */
function endedByRelease(entry: WindowEntry): boolean {
  if (entry.qos !== 2) return false;
  entry.state = "released";
  return true;
}
