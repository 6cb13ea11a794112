/**
 * Remembers the topics whose current value a seek has stored. Any other value of an erased topic was
 * set after the deletion, whatever the clocks say.
 */
const MOST_TOPICS = 50_000;

export class SoughtValues {
  #recent = new Set<string>();
  #older = new Set<string>();

  /** Call it for each publish that sets or deletes a value. */
  changed(topic: string, bySeek: boolean): void {
    if (bySeek) this.#recent.add(topic);
    else if (this.#recent.size + this.#older.size > 0) {
      this.#recent.delete(topic);
      this.#older.delete(topic);
    }
    if (this.#recent.size < MOST_TOPICS) return;
    this.#older = this.#recent;
    this.#recent = new Set();
  }

  has(topic: string): boolean {
    return this.#recent.has(topic) || this.#older.has(topic);
  }
}
