/**
 * The readers that are still in the history that they have asked for, as new readers or by a seek. Its
 * deletion is no alert, also after a restart. `alerts/replay_note.ts` stores them.
 */
import type { REPLAYS } from "../../storage/notes/broker_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import type { Offset } from "../../storage/record.ts";
import { digestOf } from "./absences.ts";
import { keyOf, type ReaderOfChannel } from "./names.ts";

/** The note must stay small. After a restart, the others may raise an alert too many. */
const MOST_STORED = 500;

export type ReplayNote = NoteOf<typeof REPLAYS>;

interface ReplayingReader {
  readonly owedFrom: Offset;
  /** True while it has records below `owedFrom` to acknowledge. */
  readonly isReplaying: boolean;
}

export class HistoryReplays {
  /** Is told that the note may have changed. Undefined while there are no alerts. */
  changed: (() => void) | undefined;
  /** Those that have caught up stay until the next note, since an offset that they have passed is harmless. */
  readonly #readers = new Map<ReplayingReader, ReaderOfChannel>();
  /** The offsets of the last run. A session's position is loaded only when it is needed, so they may stay. */
  #stored = new Map<string, Offset>();

  /** Call it when `owedFrom` has been set, and the reader has moved. */
  add(reader: ReplayingReader, names: ReaderOfChannel): void {
    if (this.#stored.size > 0) this.#stored.delete(idOf(names));
    if (this.changed === undefined || !reader.isReplaying) return;
    this.#readers.set(reader, names);
    this.changed();
  }

  get note(): ReplayNote {
    for (const reader of this.#readers.keys()) {
      if (!reader.isReplaying) this.#readers.delete(reader);
    }
    const present = this.#readers.entries().take(MOST_STORED)
      .map(([{ owedFrom }, names]): [string, Offset] => [idOf(names), owedFrom]);
    return [...present, ...this.#stored].slice(0, MOST_STORED);
  }

  /** Call it before the readers are restored. */
  load(note: ReplayNote): void {
    this.#stored = new Map(note);
  }

  /** Returns the `owedFrom` of the last run, or 0. A power cut may have moved the channel's `end` back. */
  recall(names: ReaderOfChannel, end: Offset): Offset {
    if (this.#stored.size === 0) return 0;
    return Math.min(end, this.#stored.get(idOf(names)) ?? 0);
  }

  /** Takes all positions that a start has found, and forgets the replays that are over. */
  restored(positions: Iterable<ReaderOfChannel & { readonly offset: Offset }>): void {
    const stored = this.#stored;
    if (stored.size === 0) return;
    this.#stored = new Map();
    for (const each of positions) {
      const id = idOf(each);
      const owedFrom = stored.get(id) ?? 0;
      if (each.offset < owedFrom) this.#stored.set(id, owedFrom);
    }
    this.changed?.();
  }
}

function idOf(names: ReaderOfChannel): string {
  return digestOf(keyOf(names));
}
