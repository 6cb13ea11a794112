/**
 * Reads and writes the notes of one kind. It has the one rule for a garbled note: warn, raise a
 * problem, and go on without it, unless somebody could gain a right. It does not send anything again;
 * the owner of a note that `guards` unsent records does.
 *
 * A failed read is repeated once, which gets past a broken connection. A second failure is thrown,
 * and never taken for an absent note.
 */
import { errorText } from "../../platform/log/log.ts";
import type { Nanoseconds } from "../../platform/time/clock.ts";
import { type LatestStore, type Provider, StorageFailure } from "../contract.ts";
import { type MessageRecordRow, noteRow, retainedText, storeRows } from "./rows.ts";
import type { Offset, StoredRecord } from "../record.ts";
import { PAGE_BYTES } from "../paging/value_pages.ts";
import { isLostNote, type NoteKind, parseNote, type StoredValueText } from "./kind.ts";

const PAGE_NOTES = 256;

/** A note as it is given to a write, which changes no part of it. */
export type WrittenNote<T> = T extends object ? { readonly [K in keyof T]: WrittenNote<T[K]> } : T;

export interface FoundNote<T> {
  readonly topic: string;
  readonly offset: Offset;
  readonly timestamp: Nanoseconds;
  /** Undefined if the note is garbled. */
  readonly note: T | undefined;
}

export type SoundNote<T> = FoundNote<T> & { readonly note: T };

export class NoteStore<T> {
  /** The kind's store must be open before the first read or write. */
  constructor(readonly provider: Provider, private readonly kind: NoteKind<T>) {}

  /** @throws StorageFailure */
  static async open<T>(provider: Provider, kind: NoteKind<T>): Promise<NoteStore<T>> {
    await provider.addStores([{ channel: kind.store, kind: "latest" }]);
    return new NoteStore(provider, kind);
  }

  /** The store of this kind, which may have other kinds too. */
  get values(): LatestStore {
    return this.provider.latest(this.kind.store);
  }

  /** A store that was never written needs no read, which spares a start its round trips to a server. */
  get #isUnused(): boolean {
    return this.provider.kind === "postgresql" && this.values.next() === 1;
  }

  /**
   * Returns undefined if there is no such note, or if it is garbled.
   * @throws StorageFailure, or an Error for a garbled note that guards rights
   */
  async read(topic: string): Promise<T | undefined> {
    return (await this.find(topic))?.note;
  }

  /** Like `read`, but tells a garbled note from an absent one. */
  async find(topic: string): Promise<FoundNote<T> | undefined> {
    if (this.#isUnused) return undefined;
    const record = await this.values.get(topic).catch((error) => {
      if (!(error instanceof StorageFailure)) throw error;
      return this.values.get(topic);
    });
    return record && await this.#judge(record);
  }

  /** Yields the sound notes that match a topic filter. It throws as `read` does. */
  async *sound(filter: string, pageNotes = PAGE_NOTES): AsyncGenerator<SoundNote<T>> {
    for await (const found of this.scan(filter, pageNotes)) {
      if (found.note !== undefined) yield found as SoundNote<T>;
    }
  }

  /** Like `sound`, but also yields the garbled notes. */
  async *scan(filter: string, pageNotes = PAGE_NOTES): AsyncGenerator<FoundNote<T>> {
    for await (const record of this.records(filter, pageNotes)) yield await this.#judge(record);
  }

  /** Yields the notes unparsed, for an owner that passes each to `parse` at its first use. */
  async *records(filter: string, pageNotes = PAGE_NOTES): AsyncGenerator<StoredRecord> {
    if (this.#isUnused) return;
    // A note with rights is deleted without a marker, so an empty one is garbled.
    const begin = () => this.values.scan(filter, 0, this.kind.guards === "rights");
    const seen = new Set<string>();
    let scan = begin();
    let hasFailed = false;
    for (;;) {
      const page = await scan.next(pageNotes, PAGE_BYTES).catch((error) => {
        if (hasFailed || !(error instanceof StorageFailure)) throw error;
        // A scan that has failed may have passed notes that it did not return.
        scan = begin();
        hasFailed = true;
      });
      if (page?.length === 0) return;
      for (const record of page ?? []) {
        if (seen.has(record.message.topic)) continue;
        seen.add(record.message.topic);
        yield record;
      }
    }
  }

  /**
   * Warns of a garbled note and returns undefined. It leaves the note in storage.
   * @throws Error if the garbled note guards rights
   */
  parse(stored: StoredValueText): T | undefined {
    const { kind, provider: { name: provider, log, garbled } } = this;
    if (kind.guards === "rights") return parseRights(kind, stored, provider);
    const note = parseNote(kind, stored);
    if (note !== undefined) return note;
    log.warn("a stored note is garbled; the broker goes on without it", {
      provider,
      store: kind.store,
      note: stored.topic,
      effect: kind.effect,
    });
    // The salvage that has marked a note as lost has also reported it.
    if (kind.problem === "by_owner" || isLostNote(stored)) return;
    garbled[kind.problem ?? "warning"].add(kind.effect);
  }

  /** A note that guards records stays until it is replaced, so that a kill cannot hide its loss. */
  async #judge({ offset, message }: StoredRecord): Promise<FoundNote<T>> {
    const { topic, timestamp } = message;
    const found = { topic, offset, timestamp, note: this.parse(message) };
    if (found.note !== undefined || this.kind.guards !== undefined) return found;
    await this.remove([found]).catch((error) =>
      this.provider.log.warn("cannot remove a garbled note; its next read tries again", {
        provider: this.provider.name,
        note: topic,
        error: errorText(error),
      })
    );
    return found;
  }

  /** Returns the row that stores a note, for a transaction of the caller. */
  row(topic: string, note: WrittenNote<T>, at?: Nanoseconds): MessageRecordRow {
    return noteRow(this.values, topic, note, at);
  }

  /** Returns the row that deletes a note. Unlike `set`, `retain` leaves no marker behind. */
  deletion(topic: string): MessageRecordRow {
    return { kind: "retain", store: this.values, message: retainedText(topic, ""), offset: 0 };
  }

  /** @throws StorageFailure */
  write(topic: string, note: WrittenNote<T>): Promise<void> {
    return storeRows(this.provider, [this.row(topic, note)]);
  }

  /**
   * Like `write`, but a full provider takes the note too. Only for a few notes of a bounded size.
   * @throws StorageFailure
   */
  writeWithReserve(topic: string, note: WrittenNote<T>, at: Nanoseconds): Promise<void> {
    const row = { ...this.row(topic, note, at), usesReserve: true };
    return storeRows(this.provider, [row]);
  }

  /**
   * Replaces a note that exists. It needs no room, and shares the commit of a position.
   * @throws StorageFailure
   */
  rewrite(topic: string, note: WrittenNote<T>): Promise<void> {
    return this.values.rewrite?.(topic, new TextEncoder().encode(JSON.stringify(note))) ??
      this.write(topic, note);
  }

  /**
   * Keeps a note that was written again since it was found. It also works in a full provider.
   * @throws StorageFailure
   */
  async remove(notes: readonly Pick<FoundNote<T>, "topic" | "offset">[]): Promise<void> {
    await this.values.removeMany(notes.map(({ topic, offset }) => ({ topic, offset })));
  }
}

/** @throws Error if the note is garbled */
export function parseRights<T>(kind: NoteKind<T>, stored: StoredValueText, provider: string): T {
  const note = parseNote(kind, stored);
  if (note !== undefined) return note;
  throw new Error(
    `storage provider ${provider} holds a damaged user in ${kind.store}, under ${stored.topic}; ` +
      "restore a backup, or run saguin --salvage and add that user again",
  );
}
