import type { Offset } from "../../storage/record.ts";

/**
 * The maximum number of values that are remembered. A commit is reported within a few event-loop
 * turns, so few are ever needed.
 */
const AHEAD_VALUES = 1_024;

/**
 * Remembers the values that a session was sent from the store before their commit was reported, so
 * that the report does not send them again.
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
   * Called when a change is reported. Returns true if the session has already been sent that change
   * or a newer one.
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
