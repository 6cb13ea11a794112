import { Serial } from "../../../platform/async/serial.ts";
import type { Provider } from "../../../storage/contract.ts";
import type { NoteKind } from "../../../storage/notes/kind.ts";
import { storeRows } from "../../../storage/notes/rows.ts";
import { NoteStore, type WrittenNote } from "../../../storage/notes/store.ts";
import type { AckDrain, Flushable } from "../../drain.ts";

const NOTES_A_WRITE = 256;

/**
 * Keeps all notes of one kind in memory, and stores their changes as acknowledgements are stored. Their
 * store is created by the first write. They go with positions, and so may use the reserve as those do.
 */
export class CachedNotes<T> implements Flushable {
  readonly #notes = new Map<string, WrittenNote<T>>();
  readonly #unwritten = new Set<string>();
  readonly #writes = new Serial();

  constructor(
    readonly label: string,
    private readonly provider: Provider,
    private readonly kind: NoteKind<T>,
    private readonly drain: AckDrain,
  ) {}

  /** @throws StorageFailure */
  async load(filter: string): Promise<void> {
    const store = await NoteStore.open(this.provider, this.kind);
    for await (const { topic, note } of store.sound(filter)) {
      this.#notes.set(topic, note as WrittenNote<T>);
    }
  }

  get isEmpty(): boolean {
    return this.#notes.size === 0;
  }

  get size(): number {
    return this.#notes.size;
  }

  topics(): IteratorObject<string> {
    return this.#notes.keys();
  }

  get(topic: string): WrittenNote<T> | undefined {
    return this.#notes.get(topic);
  }

  /** Undefined deletes the note. An equal one is not written again. */
  set(topic: string, note: WrittenNote<T> | undefined): void {
    if (JSON.stringify(note) === JSON.stringify(this.#notes.get(topic))) return;
    if (note === undefined) this.#notes.delete(topic);
    else this.#notes.set(topic, note);
    this.#unwritten.add(topic);
    this.drain.add(this);
  }

  get dirty(): boolean {
    return this.#unwritten.size > 0;
  }

  /** A failed write is logged and retried. */
  async store(): Promise<void> {
    if (this.dirty) await this.drain.write(this, "answering");
  }

  /** @throws StorageFailure */
  flush(): Promise<void> {
    return this.#writes.run(async () => {
      while (this.dirty) await this.#write(this.#unwritten.values().take(NOTES_A_WRITE).toArray());
    });
  }

  async #write(topics: readonly string[]): Promise<void> {
    const store = await NoteStore.open(this.provider, this.kind);
    const notes = topics.map((topic) => this.#notes.get(topic));
    const rows = topics.map((topic, i) => ({
      ...notes[i] === undefined ? store.deletion(topic) : store.row(topic, notes[i]),
      usesReserve: true,
    }));
    const stored = storeRows(this.provider, rows);
    this.provider.hurry?.();
    await stored;
    // A note that has changed meanwhile must be written again.
    for (const [i, topic] of topics.entries()) {
      if (this.#notes.get(topic) === notes[i]) this.#unwritten.delete(topic);
    }
  }
}
