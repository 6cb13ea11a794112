/** Writes one publisher confirm: basic.ack if `stored` is true, and basic.nack otherwise. */
export type WriteConfirm = (stored: boolean, deliveryTag: number, multiple: boolean) => void;

/**
 * Sends the publisher confirms of one channel in tag order. Consecutive acknowledgements are
 * combined into one basic.ack.
 */
export class Confirms {
  #tag = 0;
  #first = 0;
  #last = 0;

  /**
   * @param wanted is called when a publisher confirm has been buffered, so that the connection
   *   sends it with the next socket write
   */
  constructor(private readonly write: WriteConfirm, private readonly wanted: () => void) {}

  /** Returns the delivery tag for the next publisher confirm. Tags start at 1. */
  next(): number {
    return ++this.#tag;
  }

  acknowledge(tag: number): void {
    if (this.#first === 0) {
      this.#first = tag;
      this.wanted();
    }
    this.#last = tag;
  }

  refuse(tag: number): void {
    this.flush();
    this.write(false, tag, false);
  }

  flush(): void {
    if (this.#first === 0) return;
    const multiple = this.#last > this.#first;
    this.#first = 0;
    this.write(true, this.#last, multiple);
  }
}
