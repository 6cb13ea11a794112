import type { Clock } from "../../platform/time/clock.ts";
import type { Provider } from "../../storage/contract.ts";
import type { NoteKind } from "../../storage/notes/kind.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import type { DelayedDeletions } from "./delayed_deletions.ts";

/** Keeps an owner's waits in one note, by name. Failures are logged, and can only lengthen a wait. */
export class StoredWaits<T> {
  #stored = "{}";

  constructor(
    private readonly provider: Provider,
    private readonly kind: NoteKind<Record<string, T>>,
    private readonly topic: string,
    private readonly clock: Clock,
    private readonly deletions: DelayedDeletions,
  ) {}

  async load(): Promise<Map<string, T>> {
    const note = await NoteStore.open(this.provider, this.kind)
      .then((notes) => notes.read(this.topic))
      .catch((error) => this.deletions.failed(this.provider, error)) ?? {};
    this.#stored = JSON.stringify(note);
    return new Map(Object.entries(note));
  }

  /** Writes only if they have changed, or if the last write has failed. */
  async store(waits: Iterable<readonly [string, T]>): Promise<void> {
    const text = JSON.stringify(Object.fromEntries(waits));
    if (text === this.#stored) return;
    this.#stored = text;
    try {
      const notes = await NoteStore.open(this.provider, this.kind);
      await notes.writeWithReserve(this.topic, JSON.parse(text), this.clock.wall());
    } catch (error) {
      this.#stored = "";
      this.deletions.failed(this.provider, error);
    }
  }
}
