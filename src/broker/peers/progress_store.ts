/** Reads the notes that a database has of the bridges that send to it. */
import { untilItWorks } from "../../platform/async/retry.ts";
import type { Provider } from "../../storage/contract.ts";
import {
  LAST_SALVAGE,
  LAST_SALVAGE_TOPIC,
  STREAM_PROGRESS,
} from "../../storage/notes/bridge_kinds.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import {
  MOST_STREAMS,
  type ProgressNote,
  type Salvage,
  type StreamClaim,
  type StreamVerdict,
} from "./progress_format.ts";
import { emptyNote } from "./received_progress.ts";

/** By the id of the stream, the last written first. */
export type SenderNotes = ReadonlyMap<string, ProgressNote>;

/** `recent` has the sender's newest fingerprints, which only `FingerprintStore` reads. */
type StoredProgress = ProgressNote & { readonly recent?: string | undefined };

export class ProgressStore {
  /** Undefined until `open` has succeeded. */
  notes: NoteStore<StoredProgress> | undefined;
  salvage: Salvage | undefined;

  constructor(readonly provider: Provider) {}

  /** @throws StorageFailure; the next call then tries again */
  readonly open = untilItWorks(() => this.#open(), (error) => Promise.reject(error));

  async #open(): Promise<NoteStore<StoredProgress>> {
    const notes = await NoteStore.open<StoredProgress>(this.provider, STREAM_PROGRESS);
    this.salvage = await new NoteStore(this.provider, LAST_SALVAGE).read(LAST_SALVAGE_TOPIC);
    return this.notes = notes;
  }

  /**
   * Also removes the oldest of the notes that the sender no longer asks for.
   * @throws StorageFailure
   */
  async notesOf(sender: string, askedIds: readonly string[]): Promise<SenderNotes> {
    const store = await this.open();
    const idOf = (topic: string) => topic.slice(sender.length + 1);
    const found = (await Array.fromAsync(store.sound(`${sender}/+`)))
      .sort((a, b) => b.offset - a.offset);
    const unused = found.filter(({ topic }) => !askedIds.includes(idOf(topic)));
    if (unused.length > MOST_STREAMS) await store.remove(unused.slice(MOST_STREAMS));
    return new Map(found.map(({ topic, note: { recent: _, ...note } }) => [idOf(topic), note]));
  }
}

/**
 * Answers a claim that `resumes`.
 * @param kept returns the notes of a stream that are in memory. They are newer than the stored ones.
 */
export function findStream(
  claim: StreamClaim,
  stores: readonly { readonly provider: Pick<Provider, "name"> }[],
  stored: readonly SenderNotes[],
  kept: (id: string) => readonly ProgressNote[] | undefined,
): Omit<StreamVerdict, "sender"> {
  const all = stored.flatMap((notes) => [...notes]);
  const [id] = all.find(([id]) => id === claim.id) ??
    all.find(([, { name }]) => name === claim.name) ?? [claim.id];
  const notes = stores.map(({ provider }, at) =>
    newerOf(kept(id)?.[at], stored[at].get(id)) ?? emptyNote(provider.name)
  );
  const versions = notes.map(({ provider, version }) => [provider, version] as const);
  return { found: { id, notes }, versions, behind: [], base: claim.base };
}

/** A note in memory is older only if it was begun without reading the stored one. */
export function newerOf(
  kept: ProgressNote | undefined,
  stored: ProgressNote | undefined,
): ProgressNote | undefined {
  return kept !== undefined && kept.version >= (stored?.version ?? 0) ? kept : stored;
}
