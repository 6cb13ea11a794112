import { TurnoverMap } from "../../platform/turnover_map.ts";

interface Topic {
  entries: number;
  /** The order (normally the offset) of the newest value of the topic that was sent. */
  sent: number;
  /**
   * The order (normally the offset) of the newest known change of the topic, whether or not it was
   * sent.
   */
  newest: number;
}

/**
 * Tracks the topics of a latest channel that have values in flight to one session, and the newest
 * change of each. The session's window limits its size.
 */
export class TopicsOnWire {
  readonly #topics = new TurnoverMap<string, Topic>();

  /** Records that the topic's value at `order` has been sent and is in flight. */
  enter(topic: string, order: number): void {
    const held = this.#topics.get(topic);
    if (held === undefined) {
      this.#topics.set(topic, { entries: 1, sent: order, newest: order });
      return;
    }
    held.entries++;
    if (order > held.sent) held.sent = order;
    if (order > held.newest) held.newest = order;
  }

  /** Records that an in-flight value of the topic was acknowledged or dropped. */
  leave(topic: string): void {
    const held = this.#topics.get(topic);
    if (held !== undefined && --held.entries === 0) this.#topics.delete(topic);
  }

  /** Records a new change of the topic, if the topic has a value in flight. */
  changed(topic: string, order: number): void {
    const held = this.#topics.get(topic);
    if (held !== undefined && order > held.newest) held.newest = order;
  }

  /**
   * Returns true if the topic has a value in flight, and the value at `order` or a newer one was
   * sent.
   */
  carries(topic: string, order: number): boolean {
    const held = this.#topics.get(topic);
    return held !== undefined && held.sent >= order;
  }

  /** Returns true if the topic has a value in flight, and has changed since `order`. */
  supersedes(topic: string, order: number): boolean {
    const held = this.#topics.get(topic);
    return held !== undefined && held.newest > order;
  }

  clear(): void {
    this.#topics.clear();
  }
}
