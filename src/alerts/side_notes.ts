export interface SideNote {
  readonly key: string;
  readonly content: unknown;
  /** The key of the note with whose next write it is stored. */
  readonly owner: string;
  state: "due" | "submitted" | "refused";
}

/**
 * Tracks the notes that are stored in the transaction of another note, but must never hold that up.
 * Each goes with its owner once. After a refusal it gets one more attempt, by itself.
 */
export class SideNotes {
  readonly #unstored = new Map<string, SideNote>();

  add(owner: string, key: string, content: unknown): void {
    this.#unstored.set(key, { key, content, owner, state: "due" });
  }

  cancel(key: string): void {
    this.#unstored.delete(key);
  }

  /** Returns those that go with a write of these notes. */
  takeFor(owners: readonly string[]): SideNote[] {
    if (this.#unstored.size === 0) return [];
    const keys = new Set(owners);
    return this.#take(({ state, owner }) => state === "due" && keys.has(owner));
  }

  takeRefused(): SideNote[] {
    return this.#take(({ state }) => state === "refused");
  }

  #take(isMeant: (note: SideNote) => boolean): SideNote[] {
    const notes = [...this.#unstored.values().filter(isMeant)];
    for (const note of notes) note.state = "submitted";
    return notes;
  }

  refuse(notes: readonly SideNote[]): void {
    for (const note of notes) note.state = "refused";
  }

  /** Forgets the notes, and returns those that nothing has replaced meanwhile. */
  finish(notes: readonly SideNote[]): SideNote[] {
    const newest = notes.filter((note) => this.#unstored.get(note.key) === note);
    for (const { key } of newest) this.#unstored.delete(key);
    return newest;
  }
}
