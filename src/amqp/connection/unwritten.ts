import { Fifo } from "../../platform/fifo.ts";
import type { QueueItem } from "../queues/source.ts";

/** Holds deliveries to no-ack consumers until they have been written to the socket. */
export class Unwritten {
  readonly #items = new Fifo<{ readonly item: QueueItem; readonly position: number }>();

  /** @param position the connection's total of written bytes at which this delivery is complete */
  add(item: QueueItem, position: number): void {
    this.#items.push({ item, position });
  }

  /** Removes and yields the deliveries that are complete once `written` bytes have been written. */
  *upTo(written: number): Iterable<QueueItem> {
    for (let next = this.#items.peek(); next !== undefined; next = this.#items.peek()) {
      if (next.position > written) return;
      this.#items.shift();
      yield next.item;
    }
  }

  /** Removes and yields all remaining deliveries, which were never written. */
  *all(): Iterable<QueueItem> {
    yield* this.upTo(Infinity);
  }
}
