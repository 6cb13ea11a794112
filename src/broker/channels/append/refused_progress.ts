import type { Timers } from "../../../platform/time/timers.ts";
import type { Provider } from "../../../storage/contract.ts";
import type { ReaderPosition } from "./acknowledged.ts";
import { type ReaderNotes, readerTopic } from "./reader_notes.ts";

/** The provider pauses for 10 seconds after a refusal, so an earlier write would not make it try again. */
const RETRY_MS = 11_000;

interface ProgressOwner {
  /** Schedules a write of the position, even if it has not changed. */
  storeAgain(): void;
}

/**
 * Stands in for the `filterProgress` of a channel's positions while their provider refuses it. A start
 * takes a position without it for proof that records were sent in order, and would skip the rest of a
 * replay. So a note says otherwise, and has the beginnings. What the filters have had is left out, which
 * only repeats records.
 */
export class RefusedProgress {
  /** The readers whose positions are stored again when a lock may have ended. */
  readonly #locked = new Set<ProgressOwner>();
  #armed = false;

  constructor(
    private readonly channel: string,
    private readonly provider: Pick<Provider, "progressRefusal">,
    private readonly notes: ReaderNotes["progress"],
    private readonly timers: Timers,
  ) {}

  /** Returns a stored position together with what its note has. */
  complete(reader: string, position: ReaderPosition): ReaderPosition {
    if (this.notes.isEmpty || position.filterProgress !== undefined) return position;
    const filterProgress = this.notes.get(readerTopic("progress", this.channel, reader));
    return filterProgress === undefined ? position : { ...position, filterProgress };
  }

  /**
   * Call it after each write of a position, which is complete only when the result has resolved.
   * @throws StorageFailure
   */
  saved(
    owner: ProgressOwner,
    reader: string,
    { filterProgress }: ReaderPosition,
  ): Promise<void> | undefined {
    const refusal = filterProgress && this.provider.progressRefusal;
    if (refusal === undefined && this.notes.isEmpty) return undefined;
    if (refusal === "lock") this.#locked.add(owner);
    else this.#locked.delete(owner);
    this.#arm();
    const { beginnings } = filterProgress ?? {};
    const note = refusal && { ...beginnings && { beginnings } };
    this.notes.set(readerTopic("progress", this.channel, reader), note);
    return this.notes.dirty ? this.notes.flush() : undefined;
  }

  #arm(): void {
    if (this.#armed || this.#locked.size === 0) return;
    this.#armed = true;
    this.timers.after(RETRY_MS, () => {
      this.#armed = false;
      // One write is enough to learn that the lock still holds.
      const count = this.provider.progressRefusal === "lock" ? 1 : Infinity;
      for (const owner of this.#locked.values().take(count).toArray()) {
        this.#locked.delete(owner);
        owner.storeAgain();
      }
      this.#arm();
    });
  }
}
