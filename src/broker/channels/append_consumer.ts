import { sessionReader, type Urgency } from "../../storage/contract.ts";
import { type Offset, recordSize, type StoredRecord } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { Delivery } from "../session/link.ts";
import { Reason } from "../reason.ts";
import type { Grant, Session } from "../session/session.ts";
import type { WindowEntry } from "../session/window.ts";
import { QUANTUM, type Source } from "../session/outbox.ts";

import { MOST_FILTERS } from "../../storage/index/selector.ts";
import { AppendCursor, type ReadChannel } from "./append_cursor.ts";
import { logAndRetry } from "../../platform/retry.ts";
import { Acknowledged, type Standing } from "./acknowledged.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import type { ChannelRows, RowOrigin } from "../session/channel_rows.ts";
import { saveTo, StoredPosition } from "./stored_position.ts";

/** What a consumer needs of its channel. */
interface ConsumedChannel extends ReadChannel {
  readonly name: string;
  delivery(record: StoredRecord, grant: Grant, qos: 0 | 1 | 2, level: 4 | 5): Delivery;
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
 *
 * For a durable session, a QoS 2 delivery gets an in-flight row before it is sent, and so does every older
 * delivery that is still open. A restart relies on this: below the highest row, what has no row is done.
 * A reader that gets nothing at QoS 2 has no rows.
 */
export class AppendConsumer implements Source {
  readonly neverSkips = true;
  /** Where it stands while it does not follow. */
  readonly #cursor: AppendCursor;
  #following = false;
  #era = 0;
  #reading = false;
  #closed = false;
  #paused = false;
  /** What is on the wire in this era, in offset order. */
  #oldest: WindowEntry | undefined;
  #newest: WindowEntry | undefined;
  /** The filters that the cursor reads by, and which version of the session's they are. */
  #filters: readonly string[] | undefined;
  #filterVersion = -1;
  readonly #position: StoredPosition;
  #acknowledged = new Acknowledged();
  /** The record that the client may not read, and is held at; said once. */
  #heldAt: Offset = 0;
  /** Undefined until the first delivery gets a row. */
  #rows: ChannelRows | undefined;
  #origin: RowOrigin | undefined;
  /** Some deliveries of an earlier connection wait until the client may read them. */
  #withholding = false;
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
      current: () =>
        // The rows of QoS 2 deliveries go once this is stored, so it must leave out no acknowledgement.
        this.#acknowledged.standing(this.#onWire(), this.#next, this.#rows && Infinity),
      // A session that was resumed with an expiry of 0 may still have a write waiting.
      save: (standing, urgency) => session.durable ? save(standing, urgency) : Promise.resolve(),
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
    this.#useRows().restore(entry, this.origin);
    this.#sent(entry);
    this.#next = entry.offset + 1;
  }

  /** At the start, in order with `restoreOpen`: the record at `offset` has a row and is not sent again. */
  restoreDone(offset: Offset): void {
    this.#useRows();
    this.#acknowledged.note(offset);
    this.#stepTo(offset + 1);
  }

  get origin(): RowOrigin {
    return this.#origin ??= {
      channel: this.channel.name,
      group: "",
      flush: (urgency) => this.flush(urgency),
    };
  }

  #useRows(): ChannelRows {
    return this.#rows ??= logReaders.of(this.session)!.window.channelRows;
  }

  /** Lowest offset not acknowledged. */
  get position(): Offset {
    return this.#oldest?.offset ?? this.#next;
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
    if (this.#withholding) this.#sendWithheld();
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
    this.#withholding = false;
    if (this.position !== this.#position.stored.offset) this.touch();
  }

  /** Hands `record` over, or steps over it. False: no room, it stays next. */
  #hand(record: StoredRecord, bytes: number): boolean {
    if (this.#withholding || this.#seeking > 0) return this.#park();
    const grant = this.session.grant(record.message);
    const open = this.#acknowledged.skip(record.offset);
    if (grant === undefined || open > record.offset) {
      this.#stepTo(Math.max(open, record.offset + 1));
      return true;
    }
    if (!this.session.mayRead(record.message.topic, this.channel.name)) return this.#stopAt(record);
    const qos = Math.min(grant.qos, record.message.qos) as 0 | 1 | 2;
    // Nothing overtakes a delivery that waits for its row.
    if (qos === 0 && this.#newest?.state === "storing") return this.#park();
    if (qos === 0 ? !this.session.outbox.resent() : !this.session.outbox.fits(bytes)) return false;
    const delivery = this.channel.delivery(record, grant, qos, this.session.outbox.level);
    if (qos === 0) {
      if (!this.session.outbox.sendUnacknowledged(delivery)) {
        return this.#tooLarge(record);
      }
      this.#acknowledged.note(record.offset);
      this.#stepTo(record.offset + 1);
    } else {
      const entry = this.#send(record.offset, delivery, bytes);
      if (entry === undefined) return this.#tooLarge(record);
      this.#sent(entry);
      this.#next = record.offset + 1;
    }
    this.context.counters.delivered++;
    return true;
  }

  #park(): false {
    this.session.outbox.park(this);
    return false;
  }

  /** Sends at QoS 1 or 2. Returns undefined if the record is larger than the client takes. */
  #send(offset: Offset, delivery: Delivery, bytes: number): WindowEntry | undefined {
    const { outbox } = this.session;
    const needsRow = delivery.qos === 2 && logReaders.of(this.session)?.window.kept === true;
    if (!needsRow && this.#newest?.state !== "storing") {
      return outbox.send(this, offset, this.#era, delivery, bytes);
    }
    const rows = this.#useRows();
    // Releases that stored no rows took the identifier from the offset, and a client may still hold it.
    const packetId = needsRow ? outbox.window.idOf(offset) : undefined;
    const entry = rows.send(this, this.origin, offset, delivery, bytes, packetId);
    if (entry === undefined) return undefined;
    entry.era = this.#era;
    if (!needsRow) return entry;
    for (let open = this.#newest; open && !rows.has(open.packetId); open = open.older) {
      rows.add(open, this.origin);
    }
    return entry;
  }

  /** Sends withheld deliveries again, up to the first that the client still may not read. */
  #sendWithheld(): void {
    for (let entry = this.#oldest; entry !== undefined; entry = entry.newer) {
      if (entry.state !== "withheld") continue;
      if (!this.#mayRead(entry)) return;
      this.session.outbox.sendWithheld(entry);
    }
    this.#withholding = false;
  }

  #mayRead({ delivery }: WindowEntry): boolean {
    return this.session.mayRead(delivery.message.topic, this.channel.name);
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
    this.#rows?.remove(entry);
    if (entry.era !== this.#era) return;
    const { older, newer } = entry;
    // What was given back for a second sending is not among them any more.
    if (older === undefined && this.#oldest !== entry) return;
    if (older === undefined) this.#oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.#newest = older;
    else newer.older = older;
    entry.older = undefined;
    entry.newer = undefined;
    this.#acknowledged.note(entry.offset);
    this.touch();
  }

  #sent(entry: WindowEntry): void {
    entry.older = this.#newest;
    if (this.#newest === undefined) this.#oldest = entry;
    else this.#newest.newer = entry;
    this.#newest = entry;
  }

  /** Nothing from `offset` on is on the wire any more, as far as the position goes. */
  #forget(offset: Offset): void {
    while (this.#newest !== undefined && this.#newest.offset >= offset) {
      const entry: WindowEntry = this.#newest;
      this.#newest = entry.older;
      entry.older = undefined;
      entry.newer = undefined;
    }
    if (this.#newest === undefined) this.#oldest = undefined;
    else this.#newest.newer = undefined;
  }

  received(entry: WindowEntry, proceed: () => void): void {
    if (this.#rows === undefined) proceed();
    else this.#rows.received(entry, proceed);
  }

  resend(entry: WindowEntry): boolean {
    if (entry.era !== this.#era || entry.offset >= this.#next) {
      // The client may hold a QoS 2 identifier until it gets PUBREL.
      if (entry.qos === 2 && entry.state === "sent") entry.state = "released";
      return entry.qos === 2;
    }
    if (entry.state !== "sent" || (!this.#withholding && this.#mayRead(entry))) return true;
    if (this.#rows?.has(entry.packetId) !== true) {
      this.#stepBack(entry.offset);
      return false;
    }
    // Reading from here again would repeat QoS 2 records that the client has.
    this.session.outbox.window.withhold(entry);
    return this.#withholding = true;
  }

  /** From `offset` on everything is delivered anew, once the record there may be read. */
  #stepBack(offset: Offset): void {
    this.#next = offset;
    this.#forget(offset);
    this.#cursor.drop();
  }

  /** Moves the reader to `offset`; what is on the wire belongs to a closed era now. */
  seek(offset: Offset): void {
    this.#era++;
    this.#acknowledged = new Acknowledged();
    this.session.outbox.dropUnsent(this);
    for (let entry = this.#oldest; entry !== undefined; entry = entry.newer) {
      this.#rows?.disown(entry);
    }
    this.#forget(0);
    this.#withholding = false;
    this.#cursor.drop();
    this.#stepTo(offset);
    this.session.outbox.wake(this);
  }

  /**
   * As `seek`, with the position stored first. `moved` runs
   * before anything is delivered from its new place. Rejects with the reader where it was.
   */
  async seekStored(offset: Offset, moved: () => void): Promise<void> {
    let hasRows = false;
    await this.#position.seek(offset, () => {
      hasRows = this.#rows !== undefined;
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
  flush(urgency: Urgency): Promise<void> {
    return this.#position.flush(urgency);
  }

  *#onWire(): Iterable<Offset> {
    for (let entry = this.#oldest; entry !== undefined; entry = entry.newer) yield entry.offset;
  }

  close(): void {
    this.#closed = true;
    this.#position.close();
    this.#cursor.drop();
    this.#forget(0);
  }
}
