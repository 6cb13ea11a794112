import { Fifo } from "../../platform/fifo.ts";
import type { QueueItem } from "../queues/source.ts";

/** Holds deliveries to no-ack consumers until they have been written to the socket. */
export class Unwritten {
  readonly #items = new Fifo<{ readonly item: QueueItem; readonly position: number }>();

  /**
   * Adds a delivery that is in the output buffer but not yet written to the socket.
   * @param position the offset in the connection's output stream at which the delivery ends
   */
  add(item: QueueItem, position: number): void {
    this.#items.push({ item, position });
  }

  /**
   * Removes and yields the deliveries that have been fully written to the socket. `written` is the
   * total number of bytes that the connection has written.
   */
  *upTo(written: number): Iterable<QueueItem> {
    for (let next = this.#items.peek(); next !== undefined; next = this.#items.peek()) {
      if (next.position > written) return;
      this.#items.shift();
      yield next.item;
    }
  }

  /** Removes and yields all deliveries that have not been written to the socket. */
  *all(): Iterable<QueueItem> {
    yield* this.upTo(Infinity);
  }
}
