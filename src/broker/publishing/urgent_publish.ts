import { type Message, ownedMessage } from "../../storage/record.ts";
import type { Destination } from "../destination.ts";
import { passOn } from "./one_row.ts";
import { OwnPublish } from "./own_publish.ts";
import type { Accepted } from "./pipeline.ts";

/** A publish of the broker that can go out from memory while it waits for storage. */
export class UrgentPublish extends OwnPublish {
  /**
   * True if a newer message of the topic follows. Only the newest goes to a subscriber a second
   * time, because a SUBSCRIBE may have brought it the older retained message since.
   */
  superseded = false;
  /** The sessions, groups, channels and lanes of bridges that have got it from memory. */
  readonly #told = new WeakSet<object>();
  readonly #isUntold = (receiver: object) => !this.#told.has(receiver);
  #message: Message | undefined;

  /** Sends the message to all who lack it and can take it now. Returns what bridges have begun. */
  passOn(): Promise<void>[] {
    const { copying, destinations: { routes, broadcast, shares } } = this.publisher;
    const { topic } = this.request;
    const channel = routes.holder(topic);
    const message = this.#messageIn(channel);
    const sessions = channel ? [] : broadcast.subscribers(topic).filter(({ link }) => link);
    const groups = shares.matching(topic).filter(({ connected }) => connected);
    broadcast.deliver(message, sessions.filter(this.#isUntold));
    for (const group of groups.filter(this.#isUntold)) group.offer(message, channel !== undefined);
    if (channel && this.#isUntold(channel) && !this.isIn(channel)) passOn(channel, message);
    for (const each of [...sessions, ...groups, channel]) if (each) this.#told.add(each);
    return copying.flatMap((each) => each.passOn?.(message, this.#told) ?? []);
  }

  protected override accept(channel: Destination | undefined): Accepted {
    const accepted = this.publisher.accept(this.#messageIn(channel), channel, undefined);
    if (!this.superseded) return accepted;
    const subscribers = accepted.subscribers.filter(this.#isUntold);
    return { ...accepted, subscribers, groups: accepted.groups.filter(this.#isUntold) };
  }

  /** A message that has an id keeps it, so that its stored copy is recognized. */
  #messageIn(channel: Destination | undefined): Message {
    if (!this.#message?.messageId) {
      this.#message = ownedMessage(this.publisher.messageOf(this.request, channel, ""));
    }
    return this.#message;
  }
}
