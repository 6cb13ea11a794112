import { type AppendStore, sessionReader } from "../../../storage/contract.ts";
import type { Offset } from "../../../storage/record.ts";
import type { Session } from "../../session/session.ts";
import { type ReaderNotes, readerTopic } from "./reader_notes.ts";

interface PlacingChannel {
  readonly name: string;
  readonly store: AppendStore;
  readonly end: Offset;
  consumer(session: Session): { readonly position: Offset } | undefined;
}

/**
 * Knows the sessions that a change of the configuration has made readers of a channel while they were
 * absent. They never asked for its records, so its retention must not end them. That holds until they
 * have returned and read all that waited then. This class stores no positions.
 */
export class PlacedReaders {
  constructor(
    private readonly channel: PlacingChannel,
    private readonly notes: ReaderNotes["placed"],
  ) {}

  add(session: Session): void {
    this.notes.set(this.#topicOf(session), {});
  }

  /** A failed write is logged and retried. */
  store(): Promise<void> {
    return this.notes.store();
  }

  has(session: Session): boolean {
    const note = this.notes.isEmpty ? undefined : this.notes.get(this.#topicOf(session));
    if (note === undefined) return false;
    return (this.channel.consumer(session)?.position ?? 0) < (note.until ?? Infinity);
  }

  /** Call it when the session is resumed. */
  returned(session: Session): void {
    if (this.notes.isEmpty) return;
    const topic = this.#topicOf(session);
    const note = this.notes.get(topic);
    if (note === undefined) return;
    const { until = this.channel.end } = note;
    const position = this.channel.consumer(session)?.position ?? until;
    this.notes.set(topic, position < until ? { until } : undefined);
  }

  /** Deletes the notes of the sessions that have caught up, or have no position any more. */
  dropOutdated(): void {
    const { name, store } = this.channel;
    const start = readerTopic("placed", name);
    const outdated = new Set(this.notes.topics().filter((topic) => topic.startsWith(start)));
    if (outdated.size === 0) return;
    for (const [reader, offset] of store.readers()) {
      const topic = readerTopic("placed", name, reader);
      if (offset < (this.notes.get(topic)?.until ?? Infinity)) outdated.delete(topic);
    }
    for (const topic of outdated) this.notes.set(topic, undefined);
  }

  #topicOf({ clientId }: Session): string {
    return readerTopic("placed", this.channel.name, sessionReader(clientId));
  }
}
