import type { Offset } from "../../storage/record.ts";

/** A report follows its commit within a few turns, so few are ever remembered. */
const AHEAD_VALUES = 1_024;

/** Values that a session was sent from the store before their commit was reported. */
export class ValuesAhead {
  readonly #offsets = new Map<string, Offset>();

  sent(topic: string, offset: Offset): void {
    if (this.#offsets.size >= AHEAD_VALUES) {
      this.#offsets.delete(this.#offsets.keys().next().value!);
    }
    this.#offsets.set(topic, offset);
  }

  /** A change is reported. True: the session has it already, or a newer one. */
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
