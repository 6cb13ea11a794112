import type { Message, Offset } from "../../../storage/record.ts";
import type { Broadcast } from "../../broadcast/broadcast.ts";
import type { OrderKey } from "../../broadcast/publish_order.ts";
import type { Session } from "../../session/session.ts";

/**
 * Keeps new subscriptions in step with one retained publish. They wait until it is written, and has
 * reached the queue of each subscriber. One that gets it after its SUBSCRIBE needs no stored value.
 */
export class Retaining {
  #offset: Offset | undefined;
  #isDelivered = false;
  #ended: ((offset: Offset) => void) | undefined;

  constructor(private readonly broadcast: Broadcast, topic: string) {
    this.#ended = broadcast.order.writing(topic);
  }

  /** Says where the retained store has the message, or 0 if it has not. Only the first call counts. */
  written(offset: Offset): void {
    this.#offset ??= offset;
    this.#endIfDone();
  }

  /** @param late returns those of `subscribers` that get the message only from the log, or behind it */
  sent(
    message: Message,
    key: OrderKey,
    subscribers: readonly Session[],
    late: () => readonly Session[],
  ): void {
    const { broadcast, broadcast: { order } } = this;
    const { topic } = message;
    const number = order.numberRetained();
    if (order.hasNewcomers) {
      const waiting = new Set(late());
      order.heard(topic, number, subscribers.filter((session) => !waiting.has(session)));
    }
    const queued = () => {
      if (order.hasNewcomers) {
        order.heard(topic, number, late());
        broadcast.deliver(message, order.leftWithOlder(topic, number));
      }
      this.delivered();
    };
    if (order.hasQueued(message, key)) queued();
    else order.whenQueued(order.queuing(message, key), queued);
  }

  /** Call it in place of `sent` if nobody gets the message. */
  delivered(): void {
    this.#isDelivered = true;
    this.#endIfDone();
  }

  #endIfDone(): void {
    const ended = this.#ended;
    if (ended === undefined || !this.#isDelivered || this.#offset === undefined) return;
    this.#ended = undefined;
    ended(this.#offset);
  }
}
