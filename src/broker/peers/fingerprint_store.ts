/**
 * Keeps the fingerprints of all senders in the database that has their records, so that a restore takes
 * both back. A sender's `older` ones have a note of their own. Its `newer` ones are part of the note of
 * progress, which the commit of a record writes anyway.
 */
import { untilItWorks } from "../../platform/async/retry.ts";
import { memory } from "../../platform/memory/account.ts";
import type { CommitNote, NoteWrite } from "../../storage/contract.ts";
import {
  FINGERPRINTS_LEVEL,
  SENDER_FINGERPRINTS,
  STREAM_PROGRESS,
} from "../../storage/notes/bridge_kinds.ts";
import { parseNote } from "../../storage/notes/kind.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import type { OptionalSpace } from "../publishing/optional_space.ts";
import { FINGERPRINT_LENGTH, Fingerprints, recordHash } from "./fingerprints.ts";
import type { ProgressStore } from "./progress_store.ts";

/** This is enough for 10,000 senders with one channel each. */
const MOST_BYTES = 64 * 1024 * 1024;
/** The estimated size of a sender without fingerprints. */
const SENDER_BYTES = 256;
/** Fewer would rewrite `older` more often, and more would enlarge every note of progress. */
const MERGED_AT = 32;
/** What the notes of so many lone records have carried in all. A backlog takes longer to reach it. */
const CARRIED_LENGTH = MERGED_AT * (MERGED_AT + 1) / 2 * FINGERPRINT_LENGTH;

export class FingerprintStore {
  bytes = 0;
  /** Undefined until `open` has succeeded, and always without a database. */
  notes: NoteStore<string> | undefined;
  readonly #senders = new Map<string, SenderFingerprints>();
  /** The one that has been away for longest comes first. */
  readonly #absent = new Set<SenderFingerprints>();
  #salvageId = "";
  #wasFull = false;

  /** The records that reach no database have no `room` or `progress`, and a restart forgets them. */
  constructor(
    readonly room: OptionalSpace | undefined,
    private readonly progress: ProgressStore | undefined,
    private readonly failed: (error: unknown) => void,
  ) {}

  /** A storage failure is reported, and the next call tries again. */
  readonly open = untilItWorks(() => this.#open(), (error) => this.failed(error));

  async #open(): Promise<void> {
    if (this.progress === undefined) return;
    await this.progress.open();
    const { provider, salvage } = this.progress;
    const notes = await NoteStore.open(provider, SENDER_FINGERPRINTS);
    const older = await Array.fromAsync(notes.sound(`${FINGERPRINTS_LEVEL}/+`));
    const newer = [];
    for await (const { offset, message, message: { topic } } of notes.records("+/+")) {
      // `ProgressStore` reports a note of progress that is garbled.
      const note = STREAM_PROGRESS.topics.test(topic) && parseNote(STREAM_PROGRESS, message);
      if (note && note.recent) newer.push({ offset, topic, recent: note.recent });
    }
    for (const { topic, note } of older) this.#add(topic.split("/")[1]).kept.older = note;
    for (const { topic, recent } of newer.sort((a, b) => a.offset - b.offset)) {
      this.#add(topic.split("/")[0]).kept.restore(recent);
    }
    for (const sender of this.#senders.values()) sender.count();
    this.#salvageId = salvage?.id ?? "";
    this.notes = notes;
  }

  #add(name: string): SenderFingerprints {
    const sender = this.#senders.getOrInsertComputed(
      name,
      () => new SenderFingerprints(this, name),
    );
    this.left(sender);
    return sender;
  }

  /** Nothing says which records a salvage has lost, so no hash from before it matches any more. */
  hashOf(identity: string): string {
    return recordHash(this.#salvageId + identity);
  }

  get(name: string): SenderFingerprints | undefined {
    return this.#senders.get(name);
  }

  /** Returns what a sender that has just connected has left here. */
  returned(name: string): SenderFingerprints | undefined {
    const sender = this.#senders.get(name);
    if (sender === undefined) return undefined;
    this.#absent.delete(sender);
    sender.kept.connected();
    return sender;
  }

  /** Returns undefined if there is no room for another sender, or if the notes could not be read. */
  admit(name: string): SenderFingerprints | undefined {
    if (this.#senders.has(name)) return this.#senders.get(name);
    if (this.room !== undefined && this.notes === undefined || !this.makeRoom()) return undefined;
    this.#add(name).count();
    return this.returned(name);
  }

  left(sender: SenderFingerprints): void {
    this.#absent.delete(sender);
    this.#absent.add(sender);
  }

  /** Forgets absent senders while the store is full. Returns false if it may not grow. */
  makeRoom(): boolean {
    const most = Math.min(MOST_BYTES, this.room?.reserve ?? Infinity);
    if (this.bytes >= most && !this.#wasFull) {
      this.#wasFull = true;
      this.failed(new Error(`the gateways' last records fill their ${Math.floor(most)} bytes`));
    }
    for (const sender of this.#absent) {
      if (this.bytes < most) break;
      this.#absent.delete(sender);
      this.#senders.delete(sender.name);
      sender.forget().catch(this.failed);
    }
    return this.bytes < most && !memory.full;
  }
}

export class SenderFingerprints implements CommitNote {
  readonly kept = new Fingerprints();
  /** How many fingerprints the sender needs. */
  most = 0;
  /** False if some fingerprints are in no stored note. */
  isStored = true;
  #isQueued = false;
  #isForgotten = false;
  #countedBytes = 0;
  #carriedLength = 0;

  constructor(readonly store: FingerprintStore, readonly name: string) {}

  get #topic(): string {
    return `${FINGERPRINTS_LEVEL}/${this.name}`;
  }

  count(): void {
    const bytes = this.#isForgotten ? 0 : SENDER_BYTES + this.kept.length;
    this.store.bytes += bytes - this.#countedBytes;
    this.#countedBytes = bytes;
  }

  /** Returns what a note of progress must carry. */
  forProgress(): string | undefined {
    this.#carriedLength += this.kept.newer.length;
    return this.kept.newer || undefined;
  }

  /** Call it just before a record is submitted, so that the note shares the record's commit. */
  saveIfDue(): void {
    if (this.kept.newer.length < MERGED_AT * FINGERPRINT_LENGTH) return;
    if (!this.isStored || this.#carriedLength >= CARRIED_LENGTH) this.save();
  }

  /** The provider logs a failure, and the next `save` makes up for it. */
  save(): void {
    const { notes } = this.store;
    if (notes === undefined || this.#isForgotten) return this.#merge();
    if (this.#isQueued) return;
    this.#isQueued = true;
    notes.provider.submit({
      rows: [],
      bytes: 0,
      marks: [{ note: this }],
      // A provider that refuses all writes never calls `begin`.
      settled: (failure) => this.#isQueued &&= failure === undefined,
    });
  }

  begin(): NoteWrite {
    this.#isQueued = false;
    this.#merge();
    this.isStored = true;
    return {
      row: this.store.notes!.row(this.#topic, this.kept.older) as NoteWrite["row"],
      end: (_, noted) => this.isStored &&= noted,
    };
  }

  #merge(): void {
    const present = Math.max(MERGED_AT, this.kept.older.length / FINGERPRINT_LENGTH);
    this.kept.merge(present < this.most && !this.store.makeRoom() ? present : this.most);
    this.#carriedLength = 0;
    this.count();
  }

  /** @throws StorageFailure */
  async forget(): Promise<void> {
    this.#isForgotten = true;
    this.count();
    const found = await this.store.notes?.find(this.#topic);
    if (found !== undefined) await this.store.notes!.remove([found]);
  }
}
