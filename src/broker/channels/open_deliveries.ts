import type { Priority } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import type { ChannelRows, RowOrigin } from "../session/channel_rows.ts";
import type { Delivery } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry, WindowSource } from "../session/window.ts";

/** What `OpenDeliveries` needs of its consumer. */
interface ChannelReader extends WindowSource {
  readonly session: Session;
  readonly channel: { readonly name: string };
  flush(priority: Priority): Promise<void>;
}

/**
 * The deliveries of one append consumer that are not acknowledged, in the order of their offsets. Those
 * from before a seek stay in the session's window, but are not among these.
 *
 * For a durable session, a QoS 2 delivery gets an in-flight row before it is sent, and so does every older
 * delivery that is still open. A restart relies on this: below the highest row, what has no row is done.
 * A reader that gets nothing at QoS 2 has no rows.
 */
export class OpenDeliveries implements RowOrigin {
  #oldest: WindowEntry | undefined;
  #newest: WindowEntry | undefined;
  /** Undefined until the first delivery gets a row. */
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

  /** True once any delivery has had a row. */
  get usesRows(): boolean {
    return this.#rows !== undefined;
  }

  /** A delivery waits for its row to be stored, and nothing may overtake it. */
  get storing(): boolean {
    return this.#newest?.state === "storing";
  }

  /** Deliveries of an earlier connection wait until the client may read them. */
  get withholding(): boolean {
    return this.#withholding;
  }

  /** Sends at QoS 1 or 2. Returns false if the record is larger than the client takes. */
  send(offset: Offset, delivery: Delivery, bytes: number): boolean {
    const { consumer, consumer: { session } } = this;
    const needsRow = delivery.qos === 2 && logReaders.of(session)?.window.kept === true;
    // Releases that stored no rows took the identifier from the offset, and a client may still hold it.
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

  /** At the start, in ascending order: `entry` has a row and is in the session's window again. */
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

  /** PUBREC arrived. Calls `proceed` once PUBREL may leave. */
  received(entry: WindowEntry, proceed: () => void): void {
    if (this.#rows === undefined) proceed();
    else this.#rows.received(entry, proceed);
  }

  /** The delivery is acknowledged. Returns false if it no longer counts for the position. */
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
   * Decides about an entry when the session is resumed. `reread` drops it and all later ones: the consumer
   * reads again from its offset.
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

  /** Sends withheld deliveries again. Returns the first that the client still may not read. */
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

  /** The connection is gone. The next one decides anew what is withheld. */
  detached(): void {
    this.#withholding = false;
  }

  /** The reader moves elsewhere: what is open says nothing about its position any more. */
  disown(): void {
    this.consumer.session.outbox.dropUnsent(this.consumer);
    for (let entry = this.#oldest; entry !== undefined; entry = entry.newer) {
      this.#rows?.disown(entry);
    }
    this.#withholding = false;
    this.forget(0);
  }

  /** Takes the deliveries from `offset` on out of the list. */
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
