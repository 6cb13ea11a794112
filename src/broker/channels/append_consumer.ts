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

/** The members of an append channel that an `AppendConsumer` uses. */
interface ConsumedChannel extends ReadChannel {
  readonly name: string;
  delivery(record: StoredRecord, grant: SubscriptionGrant, qos: 0 | 1 | 2, level: 4 | 5): Delivery;
  passed(session: Session, kind: "consumer", position: Offset, floor: Offset): void;
}

/**
 * Delivers one append channel to one session. It has two cursors: `#next` is the lowest offset not
 * yet sent, and `position` is the lowest offset not yet acknowledged. Only `position` is stored.
 *
 * A consumer that is caught up is "following": it moves with the end of the channel and is not
 * notified of records that its filters do not match. That progress is stored with its next
 * acknowledgement, when its connection ends, or periodically by `PositionRounds`. After a crash
 * before that, it only skips the same records again.
 */
export class AppendConsumer implements DeliverySource {
  readonly neverSkips = true;
  /** The consumer's read cursor, which is used while it is not caught up. */
  readonly #cursor: AppendCursor;
  #following = false;
  #reading = false;
  #closed = false;
  #paused = false;
  readonly #open = new OpenDeliveries(this);
  /**
   * The cached filters that the cursor reads with. `#filterVersion` is the session's filter version
   * that they came from.
   */
  #filters: readonly string[] | undefined;
  #filterVersion = -1;
  readonly #position: StoredPosition;
  #acknowledged = new Acknowledged();
  /**
   * The offset at which the consumer is blocked because the client may not read that record. It is
   * kept so that the warning is logged only once.
   */
  #heldAt: Offset = 0;
  /** The number of seeks whose replies wait for the in-flight rows to be rewritten. */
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

  /**
   * Prepares a consumer that was restored from storage: loads its acknowledged ranges, and pauses
   * it until a subscription resumes it.
   */
  restore(): void {
    this.#acknowledged = new Acknowledged(this.#position.stored);
    this.pause();
  }

  /**
   * Returns false if the stored position shows that `offset` is already acknowledged. It is used at
   * startup.
   */
  isOpen(offset: Offset): boolean {
    return offset >= this.#position.stored.offset && !this.#acknowledged.covers(offset);
  }

  /**
   * Registers a restored delivery that has an in-flight row and is back in the session's window.
   * Call it at startup, in ascending order of offsets.
   */
  restoreOpen(entry: WindowEntry): void {
    this.#open.restore(entry);
    this.#next = entry.offset + 1;
  }

  /**
   * Marks a record that has an in-flight row as done, so that it is not sent again. Call it at
   * startup, in one ascending order with `restoreOpen`.
   */
  restoreDone(offset: Offset): void {
    this.#acknowledged.note(offset);
    this.#stepTo(offset + 1);
  }

  get origin(): RowOrigin {
    return this.#open;
  }

  /** The lowest offset that the client has not acknowledged. */
  get position(): Offset {
    return this.#open.oldest ?? this.#next;
  }

  /** The lowest offset that has been neither sent nor skipped. */
  get #next(): Offset {
    return this.#following ? this.channel.end : this.#cursor.at;
  }

  set #next(offset: Offset) {
    this.#following = false;
    this.#cursor.moveTo(offset);
  }

  /**
   * Switches to following the end of the channel, if the consumer is caught up, connected and not
   * paused.
   */
  #follow(): void {
    if (this.#cursor.behind || this.#paused || this.session.link === undefined) return;
    this.#following = this.#cursor.at === this.channel.end;
    this.#cursor.drop();
  }

  /** Stops following the end of the channel, and leaves the cursor at the current position. */
  #standStill(): void {
    this.#cursor.moveTo(this.#next);
    this.#following = false;
  }

  /** True when a changed position waits to be written. */
  get dirty(): boolean {
    return this.#position.dirty;
  }

  /** Schedules a write of the position, if the session is durable. */
  touch(): void {
    if (this.session.durable) this.#position.touch();
  }

  // ----------------------------------------------------------------------------------- delivering

  /**
   * Called when a record that matches the session's filters has been committed. Sends it at once if
   * it is the consumer's next record. `bytes` is its `recordSize`.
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

  /**
   * Makes the consumer continue reading from its cursor, because committed records cannot be passed
   * to it directly.
   */
  sendBack(): void {
    if (this.#paused) return;
    this.#standStill();
    this.session.outbox.wait(this);
  }

  /**
   * Called after retention has deleted the records below `floor`. Stores the position of a
   * caught-up consumer if the stored one is now below the floor.
   */
  trimmed(floor: Offset): void {
    if (this.#position.stored.offset < floor) this.storeFollowing();
  }

  storeFollowing(): void {
    if (this.#following && this.#position.stored.offset < this.position) this.touch();
  }

  /**
   * Pauses delivery because none of the session's filters covers the channel any more. The position
   * is kept, because it belongs to the session and not to a subscription.
   */
  pause(): void {
    this.#standStill();
    this.#cursor.drop();
    this.#paused = true;
  }

  get paused(): boolean {
    return this.#paused;
  }

  /** Resumes delivery because one of the session's filters covers the channel again. */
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

  /**
   * Frees the buffered records when the connection closes, because there may be any number of
   * offline sessions.
   */
  detached(): void {
    this.#cursor.drop();
    this.#standStill();
    this.#open.detached();
    if (this.position !== this.#position.stored.offset) this.touch();
  }

  /**
   * Sends `record`, or skips it if it is not for this session. Returns false if it cannot be sent
   * now and must be tried again.
   */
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

  /**
   * Blocks the consumer at a record that the client may not read. The record is never skipped, and
   * delivery continues from it once the permission is granted.
   */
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

  /**
   * Closes the connection because `record` exceeds the client's Maximum Packet Size. The record is
   * never skipped, so the position stays.
   */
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

  /**
   * Counts and logs that retention deleted records that this connected consumer had not been sent.
   * The consumer continues at the floor.
   */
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

  /**
   * Moves the consumer to `offset`. Acknowledgements of earlier deliveries no longer change its
   * position.
   */
  seek(offset: Offset): void {
    this.#acknowledged = new Acknowledged();
    this.#open.disown();
    this.#cursor.drop();
    this.#stepTo(offset);
    this.session.outbox.wake(this);
  }

  /**
   * Stores the new position and then seeks to it. Calls `moved` before anything is delivered from
   * there. If the write fails, it rejects and the consumer stays where it was.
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
    // After a crash, in-flight rows from before the seek would move the consumer back to its old
    // position.
    await this.context.drain.write(logReaders.of(this.session)!.window, "answering");
    this.#seeking--;
    if (this.#closed) return;
    moved();
    this.session.outbox.wake(this);
  }

  // ------------------------------------------------------------------------------------ positions

  /**
   * Writes the position if it has changed. The stored position never passes an unacknowledged
   * record, and only one write runs at a time.
   */
  flush(priority: Priority): Promise<void> {
    return this.#position.flush(priority);
  }

  #standing(): Standing {
    // The rows of finished QoS 2 deliveries are deleted once this is stored, so it must include
    // every acknowledged range.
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
