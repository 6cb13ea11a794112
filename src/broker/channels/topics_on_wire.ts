import { TurnoverMap } from "../../platform/turnover_map.ts";

interface Topic {
  entries: number;
  /**
   * The sequence number (normally the storage offset) of the newest value of the topic that was
   * sent to the session.
   */
  sent: number;
  /**
   * The sequence number (normally the storage offset) of the newest known change of the topic,
   * whether or not that change was sent.
   */
  newest: number;
}

/**
 * Tracks which topics of a `latest` channel have unacknowledged deliveries to one session. For each
 * such topic, it also remembers the newest change. Memory use is bounded by the session's limit on
 * in-flight messages.
 */
export class TopicsOnWire {
  readonly #topics = new TurnoverMap<string, Topic>();

  /**
   * Records that a value of `topic` has been sent and is not yet acknowledged. `order` is the
   * value's sequence number, normally its storage offset.
   */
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
   * Returns true if the value with the sequence number `order`, or a newer one, was already sent.
   * Always returns false if `topic` has no unacknowledged delivery.
   */
  carries(topic: string, order: number): boolean {
    const held = this.#topics.get(topic);
    return held !== undefined && held.sent >= order;
  }

  /**
   * Returns true if `topic` has changed since the value with the sequence number `order`. Always
   * returns false if `topic` has no unacknowledged delivery.
   */
  supersedes(topic: string, order: number): boolean {
    const held = this.#topics.get(topic);
    return held !== undefined && held.newest > order;
  }

  clear(): void {
    this.#topics.clear();
  }
}
