import type { Offset } from "../../storage/record.ts";

/**
 * The maximum number of recently sent values that are remembered to prevent duplicates. A value is
 * remembered only until storage reports its commit. That takes a few event-loop turns, so a small
 * limit is enough.
 */
const AHEAD_VALUES = 1_024;

/**
 * Prevents duplicate deliveries from a `latest` channel. A storage read can find and send a new
 * value before the notification of its commit arrives. This class remembers such values, so that
 * the notification does not send them again.
 */
export class ValuesAhead {
  readonly #offsets = new Map<string, Offset>();

  sent(topic: string, offset: Offset): void {
    if (this.#offsets.size >= AHEAD_VALUES) {
      this.#offsets.delete(this.#offsets.keys().next().value!);
    }
    this.#offsets.set(topic, offset);
  }

  /**
   * Returns true if the session has already been sent this value of `topic`, or a newer one. Call
   * it when storage reports that the value is committed.
   * @param order the sequence number of the value, which is normally its storage offset
   */
  reported(topic: string, order: number): boolean {
    const ahead = this.#offsets.size === 0 ? undefined : this.#offsets.get(topic);
    if (ahead === undefined) return false;
    if (order >= ahead) this.#offsets.delete(topic);
    return order <= ahead;
  }

  clear(): void {
    this.#offsets.clear();
  }
}
