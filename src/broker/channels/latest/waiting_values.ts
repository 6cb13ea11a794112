import {
  type Message,
  type Offset,
  recordSize,
  type StoredRecord,
} from "../../../storage/record.ts";
import type { Erasures } from "../../erasures.ts";

/** The estimated memory overhead of a queued value in bytes. */
const WAITING_BYTES = 80;

interface WaitingValue {
  readonly record: StoredRecord;
  /** The sequence number that orders the changes of a topic. It is normally the storage offset. */
  readonly order: number;
  readonly bytes: number;
  readonly erasures: Erasures;
  /** True if it is only for now, and the client could take it when it arrived. */
  readonly atOnce: boolean;
}

/**
 * Queues the changes of a `latest` channel that cannot be sent to a session yet. The queue keeps
 * only the newest value of each topic, and its total size is limited.
 */
export class WaitingValues {
  readonly #values = new Map<string, WaitingValue>();
  #bytes = 0;

  constructor(private readonly maximumBytes: number) {}

  get size(): number {
    return this.#values.size;
  }

  get(topic: string): WaitingValue | undefined {
    return this.#values.get(topic);
  }

  first(): WaitingValue | undefined {
    for (const value of this.#values.values()) return value;
    return undefined;
  }

  *upcoming(): Generator<Message> {
    for (const { record } of this.#values.values()) yield record.message;
  }

  /**
   * Returns false if the new value does not fit within the size limit. An older value of the topic
   * is removed even then. An empty queue accepts a value of any size.
   */
  put(record: StoredRecord, order: number, erasures: Erasures, atOnce: boolean): boolean {
    const { topic } = record.message;
    const bytes = recordSize(record.message) + WAITING_BYTES;
    const old = this.#values.get(topic);
    const others = this.#bytes - (old?.bytes ?? 0);
    if (others > 0 && others + bytes > this.maximumBytes) {
      this.delete(topic);
      return false;
    }
    this.#values.set(topic, { record, order, bytes, erasures, atOnce });
    this.#bytes = others + bytes;
    return true;
  }

  delete(topic: string): boolean {
    const old = this.#values.get(topic);
    if (old === undefined) return false;
    this.#values.delete(topic);
    this.#bytes -= old.bytes;
    return true;
  }

  /**
   * Returns the lowest storage offset of the queued values, or Infinity if there is none. Values
   * that were never stored have no offset and are ignored.
   */
  lowest(): Offset {
    let lowest = Infinity;
    for (const { record: { offset } } of this.#values.values()) {
      if (offset > 0 && offset < lowest) lowest = offset;
    }
    return lowest;
  }

  clear(): void {
    this.#values.clear();
    this.#bytes = 0;
  }
}
