import { TurnoverMap } from "../../platform/turnover_map.ts";
import type { InFlight, Priority } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import type { Delivery } from "./link.ts";
import type { Outbox } from "./outbox.ts";
import type { WindowEntry, WindowSource } from "./window.ts";

/**
 * The offset of an in-flight row that refers to no record. After a restart, the broker ends the QoS
 * 2 exchange of such a row with PUBREL.
 */
export const NO_RECORD: Offset = 0;

/**
 * Identifies the channel reader (a session or a consumer group) that an in-flight row belongs to.
 */
export interface RowOrigin {
  readonly channel: string;
  /** The name of the consumer group, or empty if the session reads the channel on its own. */
  readonly group: string;
  /**
   * Stores the reader's position. An in-flight row is removed only after that, or a restart would
   * deliver its record again.
   */
  flush?(priority: Priority): Promise<void>;
  /** Called when the in-flight row has been stored, just before the PUBLISH is sent. */
  stored?(entry: WindowEntry): void;
}

/**
 * Writes a session's in-flight rows to storage. Each session has one writer, because deliveries
 * from channels and from the broadcast log share the same packet identifiers.
 */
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
 * The stored in-flight rows of the QoS 2 messages that channels deliver to a durable session.
 *
 * ```
 * store "sent" -> PUBLISH -> PUBREC -> store "received" -> PUBREL -> PUBCOMP -> store position -> remove row
 * ```
 *
 * The reader's position and the rows may be in different storage providers. A crash between the
 * last two steps therefore leaves a row behind, which only causes one extra PUBREL.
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
   * Works like `Outbox.send`, but sends the PUBLISH only after all pending in-flight rows are
   * stored. A QoS 2 delivery gets a row. A QoS 1 delivery gets none and waits only to keep the
   * order.
   * @return undefined if the message exceeds the client's Maximum Packet Size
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

  /** Stores an in-flight row for a delivery that is already in the session's window. */
  add(entry: WindowEntry, origin: RowOrigin): void {
    // In a latest channel, deleting a topic that had no value gives a fractional offset, which
    // cannot be stored.
    const row = {
      entry,
      origin,
      offset: Number.isInteger(entry.offset) ? entry.offset : NO_RECORD,
    };
    this.#rows.set(entry.packetId, row);
    this.writer.put(inFlight(row));
  }

  /** Registers an in-flight row that was loaded from storage at startup. Writes nothing. */
  restore(entry: WindowEntry, origin: RowOrigin): void {
    this.#rows.set(entry.packetId, { entry, origin, offset: entry.offset });
  }

  /** Called by the writer just before it sends `entry`. */
  stored(entry: WindowEntry): void {
    this.#rowOf(entry)?.origin.stored?.(entry);
  }

  /** Stores that the PUBREC for `entry` has arrived, and then calls `proceed`. */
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
   * Detaches a delivery from its record, so that its row no longer affects the reader's position.
   * An unfinished QoS 2 exchange keeps a row that reserves its packet identifier, because the
   * client would treat another message with that identifier as a duplicate.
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

  /** Returns all in-flight rows in their stored form. */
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
