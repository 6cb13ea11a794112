import { matches } from "../../../topics/filter.ts";
import {
  type DeferredValues,
  type LatestStore,
  type PublishEntry,
  type Scan,
  StorageFailure,
} from "../../contract.ts";
import { orderFor } from "../../index/topic_ranges.ts";
import { type Message, type Offset, recordSize, type StoredRecord } from "../../record.ts";
import type { StateHolder } from "../writes/publish_group.ts";
import type { WriteQueue } from "../writes/queue.ts";

/** The estimated memory of a waiting value, besides its message. */
const OVERHEAD_BYTES = 1024;
const TOPICS_PER_LOOKUP = 256;
/** Bounds the topics that need no lookup after each commit. */
const REMEMBERED = { topics: 4_096, topicLength: 256 };

interface DeferredValue {
  readonly record: StoredRecord;
  readonly entry: PublishEntry;
  /** The provisional offset, and after the commit the real one too. */
  readonly offsets: Offset[];
}

/**
 * Shows readers the retained messages that wait in the write queue. Any other write takes them
 * along first, so they never overwrite a later value or deletion.
 */
export class DatabaseDeferredValues implements DeferredValues {
  readonly #values = new Map<string, DeferredValue>();
  /** The waiting topics that the database lacks, and those that are still to be looked up. */
  readonly #added = new Set<string>();
  readonly #unknown = new Set<string>();
  #counting = false;
  #nextOffset: Offset = 2 ** 52;

  /** @param areStored answers for the first of the topics, and for as many more as it likes */
  constructor(
    private readonly store: LatestStore & StateHolder,
    private readonly writes: WriteQueue,
    private readonly areStored: (topics: readonly string[]) => Promise<boolean[]>,
  ) {}

  set(message: Message, lost: (failure: StorageFailure) => void): void {
    const { topic } = message;
    this.store.state.prefixes?.add(topic);
    const older = this.#values.get(topic);
    const replaced = older !== undefined && this.writes.withdraw(older.entry);
    const record = { offset: this.#nextOffset++, message };
    const offsets = [record.offset];
    const row = { kind: "retain" as const, store: this.store, message, offset: 0 };
    let waits = true;
    // It may settle only after a flush, while a newer value of its commit is read already.
    const committed = () => {
      if (!waits) return;
      waits = false;
      this.#added.delete(topic);
      if (this.get(topic) === record) {
        this.#values.delete(topic);
        this.#unknown.delete(topic);
      } else if (this.#values.has(topic)) this.#lookUp(topic);
      if (row.offset > 0) offsets.push(row.offset);
    };
    const settled = (failure: StorageFailure | undefined) => {
      committed();
      if (failure !== undefined) lost(failure);
    };
    const bytes = recordSize(message) + OVERHEAD_BYTES;
    const entry: PublishEntry = { rows: [row], bytes, deferred: true, committed, settled };
    this.#values.set(topic, { record, entry, offsets });
    this.writes.submit(entry);
    if (!replaced) this.#lookUp(topic);
  }

  #lookUp(topic: string): void {
    this.#unknown.add(topic);
    if (!this.#counting) void this.#countAdded();
  }

  async #countAdded(): Promise<void> {
    const { foundTopics } = this.store.state;
    this.#counting = true;
    try {
      while (this.#unknown.size > 0) {
        // A write that is under way may add or delete one of the topics.
        await this.writes.lull();
        const { commits } = this.writes;
        for (const topic of this.#unknown) if (foundTopics.has(topic)) this.#unknown.delete(topic);
        const topics = [...this.#unknown.values().take(TOPICS_PER_LOOKUP)];
        const found = topics.length === 0 ? [] : await this.areStored(topics);
        if (commits !== this.writes.commits) continue;
        for (const [i, isStored] of found.entries()) {
          if (!isStored && this.#unknown.has(topics[i])) this.#added.add(topics[i]);
          this.#unknown.delete(topics[i]);
          if (isStored) this.#remember(topics[i]);
        }
      }
    } catch (error) {
      if (!(error instanceof StorageFailure)) throw error;
      // The commit corrects the count, or reports the values as lost.
      void this.commit();
    } finally {
      this.#counting = false;
    }
  }

  #remember(topic: string): void {
    const { foundTopics } = this.store.state;
    if (foundTopics.size >= REMEMBERED.topics) foundTopics.clear();
    if (topic.length <= REMEMBERED.topicLength) foundTopics.add(topic);
  }

  sizeWith(stored: number): number {
    return Math.max(stored + this.#added.size, this.#values.size);
  }

  async commit(isDue: (message: Message) => boolean = () => true): Promise<void> {
    if (!this.#values.values().some(({ record }) => isDue(record.message))) return;
    await this.writes.commitDeferred();
  }

  get(topic: string): StoredRecord | undefined {
    return this.#values.get(topic)?.record;
  }

  topics(filter: string): string[] {
    if (!/[+#]/.test(filter)) return this.#values.has(filter) ? [filter] : [];
    return [...this.#values.keys().filter((topic) => matches(filter, topic))];
  }

  snapshot(filters: readonly string[]): (record: StoredRecord) => boolean {
    const offsets = new Map<string, readonly Offset[]>();
    for (const filter of filters) {
      for (const topic of this.topics(filter)) offsets.set(topic, this.#values.get(topic)!.offsets);
    }
    return ({ offset, message }) => offsets.get(message.topic)?.includes(offset) ?? false;
  }

  /** Only the waiting topics are noted, so that a slow reader keeps no replaced payload alive. */
  mergedWith(stored: Scan, filter: string, defaultBytes: number): Scan {
    const waiting = this.topics(filter).sort((a, b) => isBefore(a, b) ? -1 : 1);
    if (waiting.length === 0) return stored;
    const replaced = new Set(waiting);
    let ahead: StoredRecord[] = [];
    let ended = false;
    const next = async (max: number, maxBytes = defaultBytes) => {
      const page: StoredRecord[] = [];
      for (let bytes = 0; page.length === 0 || page.length < max && bytes < maxBytes;) {
        while (ahead.length === 0 && !ended) {
          const read = await stored.next(max, maxBytes);
          ended = read.length === 0;
          ahead = read.filter(({ message }) => !replaced.has(message.topic));
        }
        if (ended && waiting.length === 0) break;
        const waits = waiting.length > 0 && (ended || isBefore(waiting[0], ahead[0].message.topic));
        const record = waits ? await this.store.get(waiting.shift()!) : ahead.shift();
        if (record === undefined) continue;
        page.push(record);
        bytes += record.message.payload.length;
      }
      return page;
    };
    return { next };
  }
}

function isBefore(topic: string, other: string): boolean {
  return orderFor(topic)(topic, other);
}
