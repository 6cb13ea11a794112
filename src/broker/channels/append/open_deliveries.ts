import type { Flushes, Priority, Provider } from "../../../storage/contract.ts";
import type { Offset } from "../../../storage/record.ts";
import type { ChannelRows, RowOrigin } from "../../session/channel_rows.ts";
import type { Session } from "../../session/session.ts";
import type { WindowEntry, WindowSource } from "../../session/window.ts";
import { resendWithheld } from "../../session/sending.ts";

interface ChannelReader extends WindowSource {
  readonly session: Session;
  readonly kind: "append";
  readonly paused: boolean;
  readonly hasAddedFilters: boolean;
  readonly channel: { readonly name: string; readonly provider: Pick<Provider, "flushes"> };
  flush(priority: Priority): Promise<void>;
}

/**
 * Lists the unacknowledged deliveries from one append channel to one session, as they were sent.
 * That is the order of their offsets, apart from those that are carried over when the reader goes back.
 *
 * Normally the list is only in memory. Before a QoS 2 message is sent to a persistent session, the
 * whole list is written to storage. So after a restart, an older message that is missing from the
 * stored list needs no resending. For example, if the stored list holds the offsets 5 and 8, no
 * other message below 8 is resent. That does not hold for a reader that may go back, whose position
 * is therefore stored before its rows.
 *
 * A seek empties the list. The client may still acknowledge the removed deliveries, but that no
 * longer affects the read position.
 */
export class OpenDeliveries implements RowOrigin {
  #oldest: WindowEntry | undefined;
  #newest: WindowEntry | undefined;
  /** Undefined until the first delivery has to be stored. */
  #rows: ChannelRows | undefined;
  #withholding = false;
  /** The offsets of the deliveries that may lie ahead of the reader. Undefined if there are none. */
  #carried: Set<Offset> | undefined;

  constructor(private readonly consumer: ChannelReader) {}

  get channel(): string {
    return this.consumer.channel.name;
  }

  get group(): string {
    return "";
  }

  get derivesPacketIds(): boolean {
    return true;
  }

  flush(priority: Priority): Promise<void> {
    return this.consumer.flush(priority);
  }

  get flushes(): Flushes | undefined {
    return this.consumer.channel.provider.flushes;
  }

  get lowest(): Offset | undefined {
    if (this.#carried === undefined) return this.#oldest?.offset;
    return this.entries().reduce((lowest, { offset }) => Math.min(lowest, offset), Infinity);
  }

  get newest(): WindowEntry | undefined {
    return this.#newest;
  }

  *entries(): Generator<WindowEntry> {
    for (let entry = this.#oldest; entry !== undefined; entry = entry.newer) yield entry;
  }

  /** The offsets come in ascending order. */
  offsets(below: Offset = Infinity): Iterable<Offset> {
    const offsets = this.#offsetsAsSent(below);
    return this.#carried === undefined ? offsets : [...offsets].sort((a, b) => a - b);
  }

  *#offsetsAsSent(below: Offset): Iterable<Offset> {
    for (let entry = this.#oldest; entry !== undefined; entry = entry.newer) {
      if (entry.offset < below) yield entry.offset;
    }
  }

  /** Keeps a listed delivery open although the reader will come to its record again. */
  carry(offset: Offset): void {
    (this.#carried ??= new Set()).add(offset);
  }

  carries(offset: Offset): boolean {
    return this.#carried?.has(offset) === true;
  }

  get carriesAny(): boolean {
    return this.#carried !== undefined;
  }

  #dropCarried(offset: Offset): void {
    if (this.#carried?.delete(offset) && this.#carried.size === 0) this.#carried = undefined;
  }

  /** Only QoS 2 makes rows necessary. */
  get usesRows(): boolean {
    return this.#rows !== undefined;
  }

  /**
   * True if a delivery is waiting for the storage write that records it as in flight. Later
   * messages must not overtake that delivery.
   */
  get storing(): boolean {
    return this.#newest?.state === "storing";
  }

  /**
   * True while unacknowledged deliveries from an earlier connection cannot be resent, because the
   * client has lost the permission to read them.
   */
  get withholding(): boolean {
    return this.#withholding;
  }

  /** Lists a delivery that has just been put in the session's window. */
  add(entry: WindowEntry): void {
    if (entry.qos === 2 && this.consumer.session.keepsRows) this.#giveRowsToOlder(this.#useRows());
    this.#append(entry);
  }

  /** Gives rows to the deliveries that were sent before the session was stored, if any needs one. */
  sessionStored(): void {
    for (let entry = this.#oldest; entry !== undefined; entry = entry.newer) {
      if (entry.qos === 2) return this.#giveRowsToOlder(this.#useRows());
    }
  }

  #giveRowsToOlder(rows: ChannelRows): void {
    if (this.consumer.hasAddedFilters) this.consumer.session.rows!.storeFirst(this);
    for (let entry = this.#newest; entry && !rows.has(entry.packetId); entry = entry.older) {
      rows.add(entry, this);
    }
  }

  /** Deliveries must be added in ascending order of their offsets. */
  restore(entry: WindowEntry): void {
    this.#useRows().restore(entry, this);
    this.#append(entry);
  }

  #useRows(): ChannelRows {
    return this.#rows ??= this.consumer.session.rows!.channels;
  }

  #append(entry: WindowEntry): void {
    entry.older = this.#newest;
    if (this.#newest === undefined) this.#oldest = entry;
    else this.#newest.newer = entry;
    this.#newest = entry;
  }

  #has(entry: WindowEntry): boolean {
    return entry.older !== undefined || this.#oldest === entry;
  }

  /** Calls `proceed` once the broker can send the PUBREL. */
  received(entry: WindowEntry, proceed: () => void): void {
    if (this.#rows === undefined) proceed();
    else this.#rows.received(entry, proceed);
  }

  /**
   * Returns false if the delivery was not in the list, for example because the consumer's read
   * position was moved after it was sent.
   */
  finish(entry: WindowEntry): boolean {
    this.#rows?.remove(entry);
    if (!this.#has(entry)) return false;
    this.#dropCarried(entry.offset);
    const { older, newer } = entry;
    if (older === undefined) this.#oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.#newest = older;
    else newer.older = older;
    entry.older = undefined;
    entry.newer = undefined;
    return true;
  }

  /**
   * "reread" means that this and all later deliveries are discarded, and their records must be read
   * from the channel again.
   */
  resend(entry: WindowEntry, denied: boolean): "keep" | "drop" | "reread" {
    if (!this.#has(entry)) {
      if (entry.qos === 1) return "drop";
      // The client may hold the identifier until it gets PUBREL.
      if (entry.state === "sent") entry.state = "released";
      return "keep";
    }
    if (entry.state !== "sent" || (!this.#withholding && !denied)) return "keep";
    if (this.#rows?.has(entry.packetId) !== true && !this.consumer.hasAddedFilters) {
      this.forget(entry.offset);
      return "reread";
    }
    // Reading again from here would repeat QoS 2 records, or skip those that a filter has passed.
    this.consumer.session.outbox.window.withhold(entry);
    this.#withholding = true;
    return "keep";
  }

  /**
   * Resends, in order, the unacknowledged deliveries that were held back because the client had
   * lost the permission to read them. Stops at the first delivery that is still forbidden, and
   * returns it. If the ACL file sets `wide_filters: narrow`, forbidden deliveries are skipped
   * instead. So are those that the session has unsubscribed from, if it has other filters here.
   */
  sendWithheld(): WindowEntry | undefined {
    if (!this.#withholding) return undefined;
    const { consumer, consumer: { session } } = this;
    let next = this.#oldest;
    while (next !== undefined) {
      const entry: WindowEntry = next;
      next = entry.newer;
      if (entry.state !== "withheld" || resendWithheld(consumer, session, entry)) continue;
      if (consumer.paused || session.grant(entry.delivery.message) !== undefined) return entry;
      session.outbox.skip(entry);
    }
    this.#withholding = false;
    return undefined;
  }

  detached(): void {
    this.#withholding = false;
  }

  disown(): void {
    this.consumer.session.outbox.dropUnsent(this.consumer);
    for (let entry = this.#oldest; entry !== undefined; entry = entry.newer) {
      this.#rows?.disown(entry);
    }
    this.#withholding = false;
    this.forget(0);
  }

  forget(offset: Offset): void {
    while (this.#newest !== undefined && this.#newest.offset >= offset) {
      const entry: WindowEntry = this.#newest;
      this.#dropCarried(entry.offset);
      this.#newest = entry.older;
      entry.older = undefined;
      entry.newer = undefined;
    }
    if (this.#newest === undefined) this.#oldest = undefined;
    else this.#newest.newer = undefined;
  }
}
