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
 * Tracks the topics that have unacknowledged deliveries from a `latest` channel (the newest value
 * of each topic) to one session. When the session is resumed, this shows which values are outdated
 * or already sent. Memory use is bounded by the session's limit on in-flight messages.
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

  /**
   * Records that `topic` has a newer value, with the sequence number `order`, so that its older
   * in-flight values are not resent. Does nothing if the topic has no unacknowledged delivery.
   */
  changed(topic: string, order: number): void {
    const held = this.#topics.get(topic);
    if (held !== undefined && order > held.newest) held.newest = order;
  }

  /**
   * Returns true if `topic` has an unacknowledged delivery, and the newest value sent on `topic`
   * has a sequence number of at least `order`.
   */
  carries(topic: string, order: number): boolean {
    const held = this.#topics.get(topic);
    return held !== undefined && held.sent >= order;
  }

  /**
   * Returns true if `topic` has an unacknowledged delivery, and has a newer value than the one with
   * the sequence number `order`.
   */
  supersedes(topic: string, order: number): boolean {
    const held = this.#topics.get(topic);
    return held !== undefined && held.newest > order;
  }

  clear(): void {
    this.#topics.clear();
  }
}
