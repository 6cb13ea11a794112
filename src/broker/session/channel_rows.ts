import { TurnoverMap } from "../../platform/collections/turnover_map.ts";
import type { Flushes, InFlight, Priority } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import type { Delivery } from "./link.ts";
import type { Outbox } from "./outbox.ts";
import { isReceived, newEntry, type WindowEntry, type WindowSource } from "./window.ts";
import type { RowWriter } from "./row_writer.ts";
import type { Outgoing } from "./outgoing.ts";

/**
 * A special offset that means "no message". It is stored for an unfinished QoS 2 delivery whose
 * message is no longer needed. After a restart, the broker sends only the PUBREL of such a
 * delivery.
 */
export const NO_RECORD: Offset = 0;

/** The channel and the reader that a row belongs to. */
export interface RowOrigin {
  readonly channel: string;
  /** The name of the consumer group, or empty if the session reads the channel on its own. */
  readonly group: string;
  /** Releases without rows derived the identifier from the offset, and a client may still hold it. */
  readonly derivesPacketIds?: boolean;
  /**
   * Stores the reader's position in the channel. Call it before deleting the stored state of a
   * finished delivery. In the opposite order, a crash between the two writes would deliver the
   * message again.
   */
  flush?(priority: Priority): Promise<void>;
  /** Those of the provider that has the position. */
  readonly flushes?: Flushes | undefined;
  /** Called when the row has been stored, just before its PUBLISH is sent. */
  stored?(entry: WindowEntry): void;
}

/** No channel can have this name, so a start ends such a row with a PUBREL. */
const FROM_MEMORY: RowOrigin = { channel: "$memory", group: "" };

interface InFlightRow {
  readonly entry: WindowEntry;
  readonly origin: RowOrigin;
  offset: Offset;
}

/**
 * Stores the state of the QoS 2 deliveries from channels to one persistent session, so that they
 * survive a restart. Each delivery has one storage row, and goes through these steps:
 *
 * 1. Store the row as "sent", and send PUBLISH.
 * 2. On PUBREC, store the row as "received", and send PUBREL.
 * 3. On PUBCOMP, store how far the client has read the channel, and then remove the row.
 *
 * The two writes in step 3 may go to different databases, so a crash can leave the row behind. That
 * only causes one extra PUBREL.
 */
export class ChannelRows {
  readonly #rows = new TurnoverMap<number, InFlightRow>();

  constructor(private readonly outbox: Outbox, private readonly writer: RowWriter) {}

  get size(): number {
    return this.#rows.size;
  }

  has(packetId: number): boolean {
    return this.#rows.has(packetId);
  }

  /**
   * A QoS 2 delivery is stored before its PUBLISH is sent. A QoS 1 delivery is not stored, but
   * waits behind earlier deliveries to keep the order.
   * Returns undefined if the message exceeds the client's Maximum Packet Size.
   */
  send(
    source: WindowSource,
    origin: RowOrigin,
    { offset, bytes }: Outgoing,
    delivery: Delivery,
  ): WindowEntry | undefined {
    const packetId = this.outbox.nextId(delivery.qos, origin.derivesPacketIds ? offset : undefined);
    const entry = newEntry(source, offset, delivery, bytes, packetId);
    if (!this.outbox.reserve(entry)) return undefined;
    if (entry.qos === 2) this.add(entry, origin);
    this.writer.sendWhenStored(entry);
    return entry;
  }

  /** Stores the state of a delivery that is already in the session's in-flight window. */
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

  /**
   * Stores only the packet identifier of a QoS 2 delivery that was sent without a row. Neither its
   * PUBLISH nor its PUBREL waits for the write, because storage may refuse that as it did the message.
   */
  addIdentifier(entry: WindowEntry): void {
    const row = { entry, origin: FROM_MEMORY, offset: NO_RECORD };
    this.#rows.set(entry.packetId, row);
    this.outbox.window.afterRemoval ??= (ended) => {
      if (this.#rowOf(ended)?.origin === FROM_MEMORY) this.remove(ended);
    };
    this.writer.put(inFlight(row));
    // The background flush repeats a write that fails, and logs it.
    this.writer.flush().catch(() => {});
  }

  /** Registers an in-flight delivery that was loaded from storage at startup. Writes nothing. */
  restore(entry: WindowEntry, origin: RowOrigin): void {
    this.#rows.set(entry.packetId, { entry, origin, offset: entry.offset });
  }

  stored(entry: WindowEntry): void {
    this.#rowOf(entry)?.origin.stored?.(entry);
  }

  received(entry: WindowEntry, proceed: () => void): void {
    const row = this.#rowOf(entry);
    if (row === undefined) proceed();
    else this.writer.putReceipt(inFlight(row), entry, proceed);
  }

  remove(entry: WindowEntry): void {
    const row = this.#rowOf(entry);
    if (row === undefined) return;
    this.#rows.delete(entry.packetId);
    this.writer.drop(entry.packetId, row.offset, row.origin);
  }

  /**
   * Unlinks a stored in-flight delivery from its message in the channel. After a restart, the
   * broker will not use this delivery to work out where the client continues reading.
   *
   * Usually the delivery is just deleted from storage. An unfinished QoS 2 delivery stays stored
   * without its message offset, so that its packet identifier stays reserved. If a new message
   * reused the identifier, the client would discard that message as a duplicate.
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

  image(): InFlight[] {
    return [...this.#rows.values()].map(inFlight);
  }

  #rowOf(entry: WindowEntry): InFlightRow | undefined {
    const row = this.#rows.get(entry.packetId);
    return row?.entry === entry ? row : undefined;
  }
}

function inFlight({ entry, origin: { channel, group }, offset }: InFlightRow): InFlight {
  const { packetId, qos } = entry;
  return { packetId, offset, qos, state: isReceived(entry) ? "received" : "sent", group, channel };
}
