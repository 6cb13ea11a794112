import type { Priority } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import type { ChannelRows, RowOrigin } from "../session/channel_rows.ts";
import type { Delivery } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry, WindowSource } from "../session/window.ts";

/** The members of an append consumer that `OpenDeliveries` uses. */
interface ChannelReader extends WindowSource {
  readonly session: Session;
  readonly channel: { readonly name: string };
  flush(priority: Priority): Promise<void>;
}

/**
 * The unacknowledged deliveries of one append consumer, in offset order. Deliveries from before a
 * seek stay in the session's window but are not in this list.
 *
 * For a durable session, a QoS 2 delivery gets an in-flight row before it is sent, and so does
 * every older unacknowledged delivery. After a restart, any record below the highest row that has
 * no row is therefore known to be done. A consumer that gets nothing at QoS 2 has no rows.
 */
export class OpenDeliveries implements RowOrigin {
  #oldest: WindowEntry | undefined;
  #newest: WindowEntry | undefined;
  /** The session's in-flight rows. Undefined until the first delivery needs a row. */
  #rows: ChannelRows | undefined;
  #withholding = false;

  constructor(private readonly consumer: ChannelReader) {}

  get channel(): string {
    return this.consumer.channel.name;
  }

  get group(): string {
    return "";
  }

  flush(priority: Priority): Promise<void> {
    return this.consumer.flush(priority);
  }

  get oldest(): Offset | undefined {
    return this.#oldest?.offset;
  }

  *offsets(): Iterable<Offset> {
    for (let entry = this.#oldest; entry !== undefined; entry = entry.newer) yield entry.offset;
  }

  /** True once any delivery of this consumer has had an in-flight row. */
  get usesRows(): boolean {
    return this.#rows !== undefined;
  }

  /**
   * True while a delivery waits for its in-flight row to be stored. No other delivery may overtake
   * it.
   */
  get storing(): boolean {
    return this.#newest?.state === "storing";
  }

  /**
   * True while deliveries from an earlier connection are held back because the client may not read
   * them.
   */
  get withholding(): boolean {
    return this.#withholding;
  }

  /** Sends a record at QoS 1 or 2. Returns false if it exceeds the client's Maximum Packet Size. */
  send(offset: Offset, delivery: Delivery, bytes: number): boolean {
    const { consumer, consumer: { session } } = this;
    const needsRow = delivery.qos === 2 && logReaders.of(session)?.window.kept === true;
    // Releases that stored no rows derived the identifier from the offset, and a client may still
    // hold it.
    const packetId = needsRow ? session.outbox.window.idOf(offset) : undefined;
    const entry = needsRow || this.storing
      ? this.#useRows().send(consumer, this, offset, delivery, bytes, packetId)
      : session.outbox.send(consumer, offset, 0, delivery, bytes);
    if (entry === undefined) return false;
    if (needsRow) this.#giveRowsToOlder(this.#useRows());
    this.#append(entry);
    return true;
  }

  #giveRowsToOlder(rows: ChannelRows): void {
    for (let entry = this.#newest; entry && !rows.has(entry.packetId); entry = entry.older) {
      rows.add(entry, this);
    }
  }

  /**
   * Registers a restored delivery that has an in-flight row and is back in the session's window.
   * Call it at startup, in ascending order of offsets.
   */
  restore(entry: WindowEntry): void {
    this.#useRows().restore(entry, this);
    this.#append(entry);
  }

  #useRows(): ChannelRows {
    return this.#rows ??= logReaders.of(this.consumer.session)!.window.channelRows;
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

  /** Handles a PUBREC. Calls `proceed` once the PUBREL may be sent. */
  received(entry: WindowEntry, proceed: () => void): void {
    if (this.#rows === undefined) proceed();
    else this.#rows.received(entry, proceed);
  }

  /**
   * Removes an acknowledged delivery. Returns false if it no longer affects the consumer's
   * position, as after a seek.
   */
  finish(entry: WindowEntry): boolean {
    this.#rows?.remove(entry);
    if (!this.#has(entry)) return false;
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
   * Decides what happens to an in-flight entry when the session is resumed. "reread" drops it and
   * all later entries, and the consumer reads again from its offset.
   */
  resend(entry: WindowEntry): "keep" | "drop" | "reread" {
    if (!this.#has(entry)) {
      if (entry.qos === 1) return "drop";
      // The client may hold the identifier until it gets PUBREL.
      if (entry.state === "sent") entry.state = "released";
      return "keep";
    }
    if (entry.state !== "sent" || (!this.#withholding && this.#mayRead(entry))) return "keep";
    if (this.#rows?.has(entry.packetId) !== true) {
      this.forget(entry.offset);
      return "reread";
    }
    // Reading again from here would repeat QoS 2 records that the client has.
    this.consumer.session.outbox.window.withhold(entry);
    this.#withholding = true;
    return "keep";
  }

  /**
   * Resends the withheld deliveries in order. Stops at the first one that the client still may not
   * read, and returns it.
   */
  sendWithheld(): WindowEntry | undefined {
    if (!this.#withholding) return undefined;
    for (let entry = this.#oldest; entry !== undefined; entry = entry.newer) {
      if (entry.state !== "withheld") continue;
      if (!this.#mayRead(entry)) return entry;
      this.consumer.session.outbox.sendWithheld(entry);
    }
    this.#withholding = false;
    return undefined;
  }

  #mayRead({ delivery }: WindowEntry): boolean {
    return this.consumer.session.mayRead(delivery.message.topic, this.channel);
  }

  /**
   * Called when the connection closes. The next connection decides again which deliveries are
   * withheld.
   */
  detached(): void {
    this.#withholding = false;
  }

  /**
   * Detaches all unacknowledged deliveries after a seek, so that they no longer affect the
   * consumer's position.
   */
  disown(): void {
    this.consumer.session.outbox.dropUnsent(this.consumer);
    for (let entry = this.#oldest; entry !== undefined; entry = entry.newer) {
      this.#rows?.disown(entry);
    }
    this.#withholding = false;
    this.forget(0);
  }

  /** Removes the deliveries from `offset` on from the list. */
  forget(offset: Offset): void {
    while (this.#newest !== undefined && this.#newest.offset >= offset) {
      const entry: WindowEntry = this.#newest;
      this.#newest = entry.older;
      entry.older = undefined;
      entry.newer = undefined;
    }
    if (this.#newest === undefined) this.#oldest = undefined;
    else this.#newest.newer = undefined;
  }
}
