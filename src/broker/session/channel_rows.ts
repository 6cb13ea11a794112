import { TurnoverMap } from "../../platform/turnover_map.ts";
import type { InFlight, Priority } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import type { Delivery } from "./link.ts";
import type { Outbox } from "./outbox.ts";
import type { WindowEntry, WindowSource } from "./window.ts";

/** The offset in a row that refers to no record. After a restart its exchange is ended with PUBREL. */
export const NO_RECORD: Offset = 0;

/** The reader of a channel on whose behalf a delivery has an in-flight row. */
export interface RowOrigin {
  readonly channel: string;
  /** The consumer group; empty if the session reads for itself. */
  readonly group: string;
  /** Stores the reader's position. A row is removed only after that, or a restart would repeat its record. */
  flush?(priority: Priority): Promise<void>;
  /** The row is stored, and the PUBLISH leaves next. */
  stored?(entry: WindowEntry): void;
}

/** The one writer of a session's in-flight rows. Channels and the broadcast log share its packet identifiers. */
export interface RowWriter {
  put(row: InFlight): void;
  drop(packetId: number, offset: Offset, origin: RowOrigin): void;
  /** Stores `row` now, and then calls `proceed`. */
  putReceipt(row: InFlight, entry: WindowEntry, proceed: () => void): void;
  /** Sends `entry` once all earlier changes are stored. */
  sendWhenStored(entry: WindowEntry): void;
}

interface InFlightRow {
  readonly entry: WindowEntry;
  readonly origin: RowOrigin;
  offset: Offset;
}

/**
 * The in-flight rows of what a durable session gets from channels at QoS 2.
 *
 * ```
 * store "sent" -> PUBLISH -> PUBREC -> store "received" -> PUBREL -> PUBCOMP -> store position -> remove row
 * ```
 *
 * The position may be in another provider than the rows. A crash between the last two steps therefore
 * leaves a row, which costs one more PUBREL.
 */
export class ChannelRows {
  readonly #rows = new TurnoverMap<number, InFlightRow>();

  constructor(private readonly outbox: Outbox, private readonly writer: RowWriter) {}

  get size(): number {
    return this.#rows.size;
  }

  /** True if the delivery with this packet identifier has a row. */
  has(packetId: number): boolean {
    return this.#rows.has(packetId);
  }

  /**
   * Like `Outbox.send`, but the PUBLISH leaves only after the rows that wait now are stored. A QoS 2
   * delivery gets a row; a QoS 1 delivery only keeps its place in the order.
   * @return undefined if the message is larger than the client takes
   */
  send(
    source: WindowSource,
    origin: RowOrigin,
    offset: Offset,
    delivery: Delivery,
    bytes: number,
    packetId = this.outbox.window.nextId(),
  ): WindowEntry | undefined {
    if (this.outbox.link?.takes(delivery) === false) return undefined;
    const entry = this.outbox.prepare(source, offset, delivery, bytes, packetId);
    if (entry.qos === 2) this.add(entry, origin);
    this.writer.sendWhenStored(entry);
    return entry;
  }

  /** Gives a row to a delivery that is in the window already. */
  add(entry: WindowEntry, origin: RowOrigin): void {
    // In a latest channel, the deletion of a topic that had no value lies between two offsets.
    const row = {
      entry,
      origin,
      offset: Number.isInteger(entry.offset) ? entry.offset : NO_RECORD,
    };
    this.#rows.set(entry.packetId, row);
    this.writer.put(inFlight(row));
  }

  /** At the start: the store has this row already. */
  restore(entry: WindowEntry, origin: RowOrigin): void {
    this.#rows.set(entry.packetId, { entry, origin, offset: entry.offset });
  }

  /** Called by the writer just before it sends `entry`. */
  stored(entry: WindowEntry): void {
    this.#rowOf(entry)?.origin.stored?.(entry);
  }

  /** PUBREC arrived. Calls `proceed` once that is stored. */
  received(entry: WindowEntry, proceed: () => void): void {
    const row = this.#rowOf(entry);
    if (row === undefined) proceed();
    else this.writer.putReceipt(inFlight(row), entry, proceed);
  }

  /** Removes the row of `entry`, if it has one. */
  remove(entry: WindowEntry): void {
    const row = this.#rowOf(entry);
    if (row === undefined) return;
    this.#rows.delete(entry.packetId);
    this.writer.drop(entry.packetId, row.offset, row.origin);
  }

  /**
   * The delivery no longer says anything about the reader's position. An open QoS 2 exchange keeps a row
   * for its identifier, because the client would take another message under it for a repeat.
   */
  disown(entry: WindowEntry): void {
    const row = this.#rowOf(entry);
    if (row === undefined || row.offset === NO_RECORD) return;
    const open = entry.qos === 2 && this.outbox.window.get(entry.packetId) === entry;
    if (!open) return this.remove(entry);
    this.writer.drop(entry.packetId, row.offset, row.origin);
    row.offset = NO_RECORD;
    this.writer.put(inFlight(row));
  }

  /** All rows as they would be stored now. */
  image(): InFlight[] {
    return [...this.#rows.values()].map(inFlight);
  }

  #rowOf(entry: WindowEntry): InFlightRow | undefined {
    const row = this.#rows.get(entry.packetId);
    return row?.entry === entry ? row : undefined;
  }
}

function inFlight({ entry, origin: { channel, group }, offset }: InFlightRow): InFlight {
  const { packetId, qos, state } = entry;
  const answered = state === "received" || state === "released";
  return { packetId, offset, qos, state: answered ? "received" : "sent", group, channel };
}
