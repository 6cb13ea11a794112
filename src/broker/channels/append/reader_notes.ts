import type { Configuration } from "../../../config/configuration.ts";
import type { Provider } from "../../../storage/contract.ts";
import {
  PLACED_READER,
  REFUSED_PROGRESS,
  userTopicOf,
} from "../../../storage/notes/broker_kinds.ts";
import type { NoteOf } from "../../../storage/notes/kind.ts";
import { READER_NOTES } from "../../../storage/notes/rows.ts";
import { hasEarlierStore } from "../../../storage/opening/earlier_store.ts";
import type { AckDrain } from "../../drain.ts";
import { CachedNotes } from "./cached_notes.ts";

/** Without `reader`, it returns the beginning that the topics of all the channel's readers have. */
export function readerTopic(kind: "placed" | "progress", channel: string, reader?: string): string {
  const digest = reader === undefined ? "" : userTopicOf(reader);
  return `${kind}/${encodeURIComponent(channel)}/${digest}`;
}

/** Holds one provider's notes about the readers of `append` channels, also of those that are not configured. */
export class ReaderNotes {
  readonly placed: CachedNotes<NoteOf<typeof PLACED_READER>>;
  readonly progress: CachedNotes<NoteOf<typeof REFUSED_PROGRESS>>;

  constructor(private readonly provider: Provider, drain: AckDrain) {
    const label = `the notes on readers in ${provider.name}`;
    this.placed = new CachedNotes(label, provider, PLACED_READER, drain);
    this.progress = new CachedNotes(label, provider, REFUSED_PROGRESS, drain);
  }

  /** @throws StorageFailure */
  async load(storage: Configuration["storage"]): Promise<void> {
    if (!hasEarlierStore(this.provider, storage, READER_NOTES)) return;
    await this.placed.load("placed/#");
    await this.progress.load("progress/#");
  }

  /** Call it when the reader's position is deleted. */
  forget(channel: string, reader: string): void {
    for (const kind of ["placed", "progress"] as const) {
      if (!this[kind].isEmpty) this[kind].set(readerTopic(kind, channel, reader), undefined);
    }
  }
}
