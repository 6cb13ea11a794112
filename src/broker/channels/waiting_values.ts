import { type Offset, recordSize, type StoredRecord } from "../../storage/record.ts";

/**
 * The estimated memory overhead of a queued value in bytes. It is counted in addition to the size
 * of its message.
 */
const WAITING_BYTES = 80;

interface WaitingValue {
  readonly record: StoredRecord;
  /**
   * The value's position among the changes of its topic: its offset, or a fraction after the newest
   * offset for a deletion that used none.
   */
  readonly order: number;
  readonly bytes: number;
}

/**
 * Queues the changes of a latest channel that a session cannot be sent yet. It keeps only the
 * newest value of each topic, and its total size is limited.
 */
export class WaitingValues {
  readonly #values = new Map<string, WaitingValue>();
  #bytes = 0;

  constructor(private readonly maximumBytes: number) {}

  get size(): number {
    return this.#values.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get(topic: string): WaitingValue | undefined {
    return this.#values.get(topic);
  }

  /** Returns the value whose topic has been waiting longest. */
  first(): WaitingValue | undefined {
    for (const value of this.#values.values()) return value;
    return undefined;
  }

  /**
   * Queues a value, in the place of an older value of its topic if there is one. Returns false if
   * it does not fit, and the older value is then removed too. A single value always fits, whatever
   * its size.
   */
  put(record: StoredRecord, order: number): boolean {
    const { topic } = record.message;
    const bytes = recordSize(record.message) + WAITING_BYTES;
    const old = this.#values.get(topic);
    const others = this.#bytes - (old?.bytes ?? 0);
    if (others > 0 && others + bytes > this.maximumBytes) {
      this.delete(topic);
      return false;
    }
    this.#values.set(topic, { record, order, bytes });
    this.#bytes = others + bytes;
    return true;
  }

  /** Removes the queued value of a topic. Returns true if there was one. */
  delete(topic: string): boolean {
    const old = this.#values.get(topic);
    if (old === undefined) return false;
    this.#values.delete(topic);
    this.#bytes -= old.bytes;
    return true;
  }

  /** Returns the lowest offset of the queued values, or Infinity if none of them has an offset. */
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
