/** The readers of one channel that its alert `reader_passed` covers. Times are monotonic. */
import type { READER_LOSSES } from "../../storage/notes/broker_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { NAMED_IN_ALERT } from "./names.ts";
import { AFTER_START_MS, GAP_MS, LASTS_MS } from "./tally.ts";

/** Beyond this many, the oldest are forgotten. The newer ones keep the alert up. */
const MOST_READERS = 1_000;

export type ReaderLossNote = NoteOf<typeof READER_LOSSES>;

type ChannelLossNote = Omit<ReaderLossNote[number], "channel">;

interface PassedReader {
  /** It is quoted. */
  readonly name: string;
  readonly since: number;
  endsAt: number;
  /** True if it lost records while it was connected, so that no return ends its hour. */
  wasConnected: boolean;
}

export class PassedReaders {
  /** The names in the last announcement, and one more if there were others. */
  announced: string[] = [];
  /** By digest, oldest first. */
  readonly #readers = new Map<string, PassedReader>();
  #isDue = false;
  #announcedAt = -Infinity;
  #gapMs = 0;

  static of({ announced, readers }: ChannelLossNote, now: number, wallMs: number): PassedReaders {
    const passed = new PassedReaders();
    passed.announced = announced;
    for (const { id, name, endsAt, wasConnected } of readers) {
      const leftMs = Math.max(AFTER_START_MS, Math.min(LASTS_MS, endsAt - wallMs));
      passed.#readers.set(id, { name, since: now, endsAt: now + leftMs, wasConnected });
      passed.#isDue ||= !announced.includes(name);
    }
    return passed;
  }

  note(now: number, wallMs: number): ChannelLossNote {
    const readers = this.#newest.map(([id, { name, endsAt, wasConnected }]) => (
      { id, name, endsAt: Math.round(wallMs + endsAt - now), wasConnected }
    ));
    return { announced: this.announced, readers };
  }

  get #newest(): [string, PassedReader][] {
    return [...this.#readers].slice(-NAMED_IN_ALERT - 1);
  }

  get isEmpty(): boolean {
    return this.#readers.size === 0;
  }

  /** Newest first, with one more than an alert names if there are others. */
  get names(): string[] {
    return this.#newest.map(([, { name }]) => name).reverse();
  }

  /** Begins or prolongs a reader's hour. Returns true if the reader is new. */
  raise(id: string, name: string, wasConnected: boolean, now: number): boolean {
    const known = this.#readers.get(id);
    if (known !== undefined) {
      known.endsAt = now + LASTS_MS;
      known.wasConnected ||= wasConnected;
      return false;
    }
    this.#readers.set(id, { name, since: now, endsAt: now + LASTS_MS, wasConnected });
    if (this.#readers.size > MOST_READERS) this.#readers.delete(this.#readers.keys().next().value!);
    this.#isDue = true;
    return true;
  }

  /** Ends the part of a reader whose absence is over, but not before it has lasted `leastMs`. */
  end(id: string, leastMs: number): void {
    const reader = this.#readers.get(id);
    if (reader?.wasConnected === false) {
      reader.endsAt = Math.min(reader.endsAt, reader.since + leastMs);
    }
  }

  /** Restoring the sessions may have taken long. */
  outlastStart(now: number): void {
    for (const each of this.#readers.values()) {
      each.endsAt = Math.max(each.endsAt, now + AFTER_START_MS);
    }
  }

  /** Forgets the readers whose time is over, and announces new ones if it is time. Returns true if it did either. */
  advance(now: number): boolean {
    const { size } = this.#readers;
    for (const [id, { endsAt }] of this.#readers) if (now >= endsAt) this.#readers.delete(id);
    if (!this.#isDue || now - this.#announcedAt < this.#gapMs) return this.#readers.size < size;
    this.#gapMs = Math.min(GAP_MS.factor * this.#gapMs || GAP_MS.first, GAP_MS.forNewcomer);
    this.#isDue = false;
    this.#announcedAt = now;
    this.announced = this.names;
    return true;
  }
}
