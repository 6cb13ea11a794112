import { type Priority, sessionReader } from "../../storage/contract.ts";
import { type Message, type Offset, recordSize, type StoredRecord } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { Delivery } from "../session/link.ts";
import { Reason } from "../refusals/reason.ts";
import type { Session, SubscriptionGrant } from "../session/session.ts";
import type { WindowEntry } from "../session/window.ts";
import { type DeliverySource, QUANTUM } from "../session/outbox.ts";

import { MOST_FILTERS } from "../../storage/index/selector.ts";
import { AppendCursor, type ReadChannel } from "./append_cursor.ts";
import { logAndRetry } from "../../platform/retry.ts";
import { Acknowledged, type Standing } from "./acknowledged.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import type { RowOrigin } from "../session/channel_rows.ts";
import { OpenDeliveries } from "./open_deliveries.ts";
import { saveTo, StoredPosition } from "./stored_position.ts";
import { sendUnstored } from "./unstored.ts";

/** What a consumer needs of its channel. */
interface ConsumedChannel extends ReadChannel {
  readonly name: string;
  delivery(record: StoredRecord, grant: SubscriptionGrant, qos: 0 | 1 | 2, level: 4 | 5): Delivery;
  passed(session: Session, kind: "consumer", position: Offset, floor: Offset): void;
}

/**
 * One session's reading of one append channel. Two cursors: `#next`, the lowest offset not
 * handed over, and `position`, the lowest not acknowledged, which is what is stored.
 *
 * A consumer that has everything follows: it stands at the channel's end without being told of records
 * that its filters do not match. What it stepped over that way is stored with its next acknowledgement,
 * when its connection ends, or in its turn (`PositionRounds`): one that was killed before reads
 * the same records again and steps over them again.
 */
export class AppendConsumer implements DeliverySource {
  readonly neverSkips = true;
  /** Where it stands while it does not follow. */
  readonly #cursor: AppendCursor;
  #following = false;
  #reading = false;
  #closed = false;
  #paused = false;
  readonly #open = new OpenDeliveries(this);
  /** The filters that the cursor reads by, and which version of the session's they are. */
  #filters: readonly string[] | undefined;
  #filterVersion = -1;
  readonly #position: StoredPosition;
  #acknowledged = new Acknowledged();
  /** The record that the client may not read, and is held at; said once. */
  #heldAt: Offset = 0;
  /** The number of seeks whose replies wait for the rows to be rewritten. */
  #seeking = 0;

  constructor(
    readonly channel: ConsumedChannel,
    readonly session: Session,
    start: Offset,
    stored: Standing,
    private readonly context: Context,
  ) {
    this.#cursor = new AppendCursor(
      channel,
      start,
      () => this.#filtersToRead(),
      (position, floor) => this.#overtaken(position, floor),
    );
    const { clientId, lifetime } = session;
    const save = saveTo(
      channel.store,
      sessionReader(clientId),
      context.clock,
      () => lifetime.expiry,
    );
    this.#position = new StoredPosition({
      label: `${clientId} on ${channel.name}`,
      stored,
      current: () => this.#standing(),
      // A session that was resumed with an expiry of 0 may still have a write waiting.
      save: (standing, priority) => session.durable ? save(standing, priority) : Promise.resolve(),
      writable: () => !lifetime.frozen,
    }, context.drain);
  }

  /** It came back from the store, and waits for a filter. */
  restore(): void {
    this.#acknowledged = new Acknowledged(this.#position.stored);
    this.pause();
  }

  /** At the start: false if the stored position says that `offset` is acknowledged. */
  isOpen(offset: Offset): boolean {
    return offset >= this.#position.stored.offset && !this.#acknowledged.covers(offset);
  }

  /** At the start, in ascending order: `entry` has a row and is in the session's window again. */
  restoreOpen(entry: WindowEntry): void {
    this.#open.restore(entry);
    this.#next = entry.offset + 1;
  }

  /** At the start, in order with `restoreOpen`: the record at `offset` has a row and is not sent again. */
  restoreDone(offset: Offset): void {
    this.#acknowledged.note(offset);
    this.#stepTo(offset + 1);
  }

  get origin(): RowOrigin {
    return this.#open;
  }

  /** Lowest offset not acknowledged. */
  get position(): Offset {
    return this.#open.oldest ?? this.#next;
  }

  /** Lowest offset not handed over. */
  get #next(): Offset {
    return this.#following ? this.channel.end : this.#cursor.at;
  }

  set #next(offset: Offset) {
    this.#following = false;
    this.#cursor.moveTo(offset);
  }

  /** Nothing is left that it was not told of: it stands at the end until it is told otherwise. */
  #follow(): void {
    if (this.#cursor.behind || this.#paused || this.session.link === undefined) return;
    this.#following = this.#cursor.at === this.channel.end;
    this.#cursor.drop();
  }

  /** It stands where the end is now. */
  #standStill(): void {
    this.#cursor.moveTo(this.#next);
    this.#following = false;
  }

  /** True when a changed position waits to be written. */
  get dirty(): boolean {
    return this.#position.dirty;
  }

  /** The position is to be written. */
  touch(): void {
    if (this.session.durable) this.#position.touch();
  }

  // ----------------------------------------------------------------------------------- delivering

  /**
   * A record that its filters match was committed, `bytes` its `recordSize`; taken only by a consumer
   * that stands exactly there.
   */
  recorded(record: StoredRecord, bytes: number): void {
    if (this.#paused || this.#reading) return;
    if (this.#following) this.#next = record.offset;
    else if (record.offset < this.#cursor.at) return;
    if (
      record.offset !== this.#cursor.at || !this.session.outbox.canSend() ||
      !this.#hand(record, bytes)
    ) {
      return this.session.outbox.wait(this);
    }
    this.#follow();
  }

  /** Sends a QoS 0 publish that could not be stored, unless it would overtake a stored one. */
  passOn(message: Message): void {
    if (this.#paused) return;
    const caughtUp = this.#next >= this.channel.end && this.#seeking === 0 &&
      !this.#open.storing && !this.#open.withholding;
    sendUnstored(this.session, this.channel.name, message, caughtUp, this.context);
  }

  /** Something was committed that it will not be handed: it reads on where it stands. */
  sendBack(): void {
    if (this.#paused) return;
    this.#standStill();
    this.session.outbox.wait(this);
  }

  /** Retention removed what is below `floor`. */
  trimmed(floor: Offset): void {
    if (this.#position.stored.offset < floor) this.storeFollowing();
  }

  storeFollowing(): void {
    if (this.#following && this.#position.stored.offset < this.position) this.touch();
  }

  /**
   * No filter of the session reaches the channel any more: the position stays where it is, for it
   * belongs to the session, not to a subscription.
   */
  pause(): void {
    this.#standStill();
    this.#cursor.drop();
    this.#paused = true;
  }

  get paused(): boolean {
    return this.#paused;
  }

  /** A filter reaches the channel again. */
  unpause(): void {
    this.#paused = false;
    this.session.outbox.wait(this);
  }

  pump(): void {
    const denied = this.#open.sendWithheld();
    if (denied !== undefined) {
      return void this.#stopAt({ offset: denied.offset, message: denied.delivery.message });
    }
    if (this.#paused) return;
    for (let sent = 0; sent < QUANTUM; sent++) {
      if (this.#closed || this.#reading || !this.session.outbox.canSend()) break;
      const record = this.#inHand();
      if (record === undefined) {
        if (this.#next < this.channel.end) this.#read();
        else this.#follow();
        return;
      }
      if (!this.#hand(record, recordSize(record.message))) break;
    }
    if (!this.#closed && !this.#reading && this.#next < this.channel.end) {
      this.session.outbox.wait(this);
    }
  }

  #inHand(): StoredRecord | undefined {
    if (this.#following) return undefined;
    if (this.#filterVersion !== this.session.filterVersion) {
      this.#filterVersion = this.session.filterVersion;
      this.#filters = undefined;
      this.#cursor.drop();
    }
    const { at } = this.#cursor;
    const record = this.#cursor.peek();
    if (this.#cursor.at !== at) this.touch();
    return record;
  }

  #filtersToRead(): readonly string[] | undefined {
    const { subscriptions } = this.session;
    if (subscriptions.size > MOST_FILTERS) return undefined;
    return this.#filters ??= [...subscriptions.keys()];
  }

  /** Sessions that are away hold no records: there may be any number of them. */
  detached(): void {
    this.#cursor.drop();
    this.#standStill();
    this.#open.detached();
    if (this.position !== this.#position.stored.offset) this.touch();
  }

  /** Hands `record` over, or steps over it. False: no room, it stays next. */
  #hand(record: StoredRecord, bytes: number): boolean {
    if (this.#open.withholding || this.#seeking > 0) return this.#park();
    const grant = this.session.grant(record.message);
    const open = this.#acknowledged.skip(record.offset);
    if (grant === undefined || open > record.offset) {
      this.#stepTo(Math.max(open, record.offset + 1));
      return true;
    }
    if (!this.session.mayRead(record.message.topic, this.channel.name)) return this.#stopAt(record);
    const qos = Math.min(grant.qos, record.message.qos) as 0 | 1 | 2;
    if (qos === 0 && this.#open.storing) return this.#park();
    if (qos === 0 ? !this.session.outbox.resent() : !this.session.outbox.fits(bytes)) return false;
    const delivery = this.channel.delivery(record, grant, qos, this.session.outbox.level);
    if (qos === 0) {
      if (!this.session.outbox.sendUnacknowledged(delivery)) {
        return this.#tooLarge(record);
      }
      this.#acknowledged.note(record.offset);
      this.#stepTo(record.offset + 1);
    } else {
      if (!this.#open.send(record.offset, delivery, bytes)) return this.#tooLarge(record);
      this.#next = record.offset + 1;
    }
    this.context.counters.delivered++;
    return true;
  }

  #park(): false {
    this.session.outbox.park(this);
    return false;
  }

  /** Never moved past what it may not read: it goes on here once that is granted. */
  #stopAt({ offset, message }: StoredRecord): boolean {
    this.session.outbox.park(this);
    if (this.#heldAt !== offset) {
      this.#heldAt = offset;
      this.context.log.warn("held a consumer at a record that it may not read", {
        channel: this.channel.name,
        client: this.session.clientId,
        topic: message.topic,
        offset,
      });
    }
    return false;
  }

  /** A record is never skipped, so the client is told and the position stays. */
  #tooLarge(record: StoredRecord): boolean {
    this.session.outbox.hangUp({
      code: Reason.PacketTooLarge,
      reason:
        `record ${record.offset} of channel ${this.channel.name} is larger than the Maximum Packet Size of this client`,
    });
    return false;
  }

  #stepTo(offset: Offset): void {
    this.#next = offset;
    this.touch();
  }

  // -------------------------------------------------------------------------------------- reading

  #read(): void {
    this.#reading = true;
    const { session } = this;
    const from = this.#next;
    this.#cursor.fetch().then(() => {
      this.#reading = false;
      if (this.#closed || this.#paused || session.link === undefined) return this.#cursor.drop();
      session.outbox.wake(this);
    }, (error) => {
      this.#reading = false;
      this.#retryLater(from, error);
    });
  }

  #retryLater(offset: Offset, error: unknown): void {
    logAndRetry(
      "cannot read a channel for a consumer",
      {
        channel: this.channel.name,
        client: this.session.clientId,
        offset,
        error: error instanceof Error ? error.message : undefined,
      },
      this.context,
      () => {
        if (!this.#closed) this.session.outbox.wake(this);
      },
    );
  }

  /** Retention passed a consumer that is connected: it goes on at the floor, and that is said. */
  #overtaken(position: Offset, floor: Offset): void {
    this.channel.passed(this.session, "consumer", position, floor);
    this.context.log.warn("retention removed records a connected consumer had not been sent", {
      channel: this.channel.name,
      client: this.session.clientId,
      lost: floor - position,
      floor,
    });
    this.touch();
  }

  // ------------------------------------------------------------------------------ acknowledgements

  acknowledged(entry: WindowEntry): void {
    if (!this.#open.finish(entry)) return;
    this.#acknowledged.note(entry.offset);
    this.touch();
  }

  received(entry: WindowEntry, proceed: () => void): void {
    this.#open.received(entry, proceed);
  }

  resend(entry: WindowEntry): boolean {
    const decision = this.#open.resend(entry);
    if (decision === "reread") {
      this.#next = entry.offset;
      this.#cursor.drop();
    }
    return decision === "keep";
  }

  /** Moves the reader to `offset`. Acknowledgements of earlier deliveries do not move it any more. */
  seek(offset: Offset): void {
    this.#acknowledged = new Acknowledged();
    this.#open.disown();
    this.#cursor.drop();
    this.#stepTo(offset);
    this.session.outbox.wake(this);
  }

  /**
   * As `seek`, with the position stored first. `moved` runs before anything is delivered from the new
   * place. Rejects with the reader where it was.
   */
  async seekStored(offset: Offset, moved: () => void): Promise<void> {
    let hasRows = false;
    await this.#position.seek(offset, () => {
      hasRows = this.#open.usesRows;
      if (hasRows) this.#seeking++;
      else moved();
      this.seek(offset);
    });
    if (!hasRows) return;
    // Rows from before the seek would take the reader back to its old place after a crash.
    await this.context.drain.write(logReaders.of(this.session)!.window, "answering");
    this.#seeking--;
    if (this.#closed) return;
    moved();
    this.session.outbox.wake(this);
  }

  // ------------------------------------------------------------------------------------ positions

  /** Writes the position if it moved. Never ahead of what is acknowledged; one write at a time. */
  flush(priority: Priority): Promise<void> {
    return this.#position.flush(priority);
  }

  #standing(): Standing {
    // The rows of QoS 2 deliveries go once this is stored, so it must then leave out no acknowledgement.
    const most = this.#open.usesRows ? Infinity : undefined;
    return this.#acknowledged.standing(this.#open.offsets(), this.#next, most);
  }

  close(): void {
    this.#closed = true;
    this.#position.close();
    this.#cursor.drop();
    this.#open.forget(0);
  }
}
