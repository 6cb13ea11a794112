export interface SideNote {
  readonly key: string;
  readonly content: unknown;
}

const NONE: readonly SideNote[] = [];

/**
 * Tracks the notes that are stored in the transaction of another note, but must never hold that up.
 * Each goes with its owner at most once. Otherwise it is postponed, and gets one attempt without it.
 */
export class SideNotes {
  /** The newest note of each key, until it is stored or lost. */
  readonly #newest = new Map<string, SideNote>();
  /** By the key of the note with whose next write they are stored. */
  readonly #due = new Map<string, SideNote[]>();
  readonly #postponed = new Map<string, SideNote>();

  /** Without an owner, the note is postponed. */
  add(note: SideNote, owner: string | undefined): void {
    this.#newest.set(note.key, note);
    if (owner === undefined) return this.postpone([note]);
    this.#due.set(owner, [...this.#current(this.#due.get(owner) ?? NONE), note]);
  }

  cancel(key: string): void {
    this.#newest.delete(key);
  }

  /** Returns those that go with a write of this note. */
  takeFor(owner: string): readonly SideNote[] {
    const notes = this.#due.get(owner);
    if (notes === undefined) return NONE;
    this.#due.delete(owner);
    return this.#current(notes);
  }

  postpone(notes: readonly SideNote[]): void {
    for (const note of this.#current(notes)) this.#postponed.set(note.key, note);
  }

  takePostponed(): SideNote[] {
    const notes = this.#current([...this.#postponed.values()]);
    this.#postponed.clear();
    return notes;
  }

  /** Forgets the notes, and returns those that nothing has replaced meanwhile. */
  finish(notes: readonly SideNote[]): SideNote[] {
    const current = this.#current(notes);
    for (const { key } of current) this.#newest.delete(key);
    return current;
  }

  #current(notes: readonly SideNote[]): SideNote[] {
    return notes.filter((note) => this.#newest.get(note.key) === note);
  }
}
