import { Fifo } from "../../platform/collections/fifo.ts";
import type { Parcel } from "./lane.ts";

/** Returns the closest earlier message of the order that is not finished. */
export function unfinishedBefore(parcel: Parcel): Parcel | undefined {
  while (parcel.before?.finished) parcel.before = parcel.before.before;
  return parcel.before;
}

/**
 * The order in which the stored Sparkplug messages of one lane leave. A node numbers its messages
 * across its topics, and a host asks for a rebirth at each break. The lane keeps held topics out of
 * this order, and decides when the next message may go.
 */
export class SparkplugOrder {
  #waiting = new Fifo<Parcel>();
  /** The messages that are ready or in flight. */
  readonly #out = new Set<Parcel>();
  #last: Parcel | undefined;
  #ranks = 0;
  #allowed = Infinity;

  /** The newest message that has been let out, unless all of them are finished. */
  get last(): Parcel | undefined {
    return this.#last;
  }

  /** @param held true if its topic is held, so that it only joins the order with a `refill` */
  add(parcel: Parcel, held: boolean): void {
    parcel.rank = ++this.#ranks;
    if (!held) this.#waiting.push(parcel);
  }

  /** Returns the message whose turn it is, unless `window` messages are out. */
  next(window: number): Parcel | undefined {
    return this.#out.size < Math.min(window, this.#allowed) ? this.#waiting.peek() : undefined;
  }

  /** Lets out the message that `next` has returned. */
  letOut(): void {
    const parcel = this.#waiting.shift()!;
    parcel.before = this.#last;
    this.#out.add(this.#last = parcel);
  }

  finished(parcel: Parcel): void {
    this.#allowed++;
    parcel.before = unfinishedBefore(parcel);
    this.#out.delete(parcel);
    if (this.#out.size === 0) this.#last = undefined;
  }

  /** Replaces the waiting messages. Each returns to the place that `add` gave it. */
  refill(parcels: Parcel[]): void {
    this.#waiting = new Fifo();
    for (const parcel of parcels.sort((a, b) => a.rank! - b.rank!)) this.#waiting.push(parcel);
  }

  /** Forgets the messages that are out. Call it when none of them will be answered any more. */
  restart(): void {
    this.#out.clear();
    this.#last = undefined;
  }

  /**
   * Lets out one message at a time, and one more for each that is finished. A saguin refuses all that
   * follow a refused message, so a full one would otherwise get a whole window for each topic.
   */
  slowDown(): void {
    this.#allowed = 1;
  }
}
