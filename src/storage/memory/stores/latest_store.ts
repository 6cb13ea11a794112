import { adjustForClockStep, type Nanoseconds } from "../../../platform/time/clock.ts";
import { matches } from "../../../topics/filter.ts";
import type {
  LatestStore,
  Removed,
  Scan,
  Spares,
  StorageFailure,
  TopicScan,
} from "../../contract.ts";
import { stampOf, type ValueStamp } from "../../contract/latest.ts";
import { literalsOf } from "../../index/levels.ts";
import { expiryOf, type RemovalCutoffs } from "../../index/value_summary.ts";
import {
  type BorrowedMessage,
  type Message,
  type Offset,
  ownedMessage,
  recordSize,
  type StoredRecord,
} from "../../record.ts";
import { MemoryStore } from "./memory_store.ts";
import type { ChannelSnapshot } from "../state.ts";
import { ENTRIES_A_TURN, nextTurn } from "./scan_pause.ts";
import { ValueBlocks } from "./value_blocks.ts";

const WILDCARD = /[+#]/;

/** Stores the latest message of each topic, for `latest` channels and retained messages. */
export class MemoryLatestStore extends MemoryStore implements LatestStore {
  #bytes = 0;
  readonly kind = "latest";
  #values = new ValueBlocks();

  size(): number {
    return this.#values.size;
  }

  /** This kind of store has no size limit of its own. */
  refusal(): StorageFailure | undefined {
    return undefined;
  }

  growth(message: BorrowedMessage, bytes: number): number {
    const held = this.#values.get(message.topic);
    if (message.payload.byteLength === 0 && (held === undefined || isDeletion(held))) return 0;
    return bytes - (held === undefined ? 0 : recordSize(held.message));
  }

  put(message: BorrowedMessage): StoredRecord | undefined {
    const held = this.#values.get(message.topic);
    if (message.payload.byteLength === 0 && (held === undefined || isDeletion(held))) {
      return undefined;
    }
    this.#track(message, held?.message);
    const record = { offset: this.nextOffset++, message: ownedMessage(message) };
    this.#values.set(record);
    return record;
  }

  bytes(): number {
    return this.#bytes;
  }

  #track(added: BorrowedMessage | undefined, removed: Message | undefined): void {
    this.count.track(added, removed);
    this.#bytes += (added ? recordSize(added) : 0) - (removed ? recordSize(removed) : 0);
  }

  /** In bytes, or 0 if the topic has no value. */
  sizeOf(topic: string): number {
    const held = this.#values.get(topic);
    return held === undefined ? 0 : recordSize(held.message);
  }

  /** Removes a value without leaving a tombstone. The caller must update the count of bytes. */
  erase(topic: string): void {
    this.#track(undefined, this.#values.get(topic)?.message);
    this.#values.delete(topic);
  }

  get(topic: string): Promise<StoredRecord | undefined> {
    return Promise.resolve(this.#values.get(topic));
  }

  stamps(topics: readonly string[]): Promise<(ValueStamp | undefined)[]> {
    const found = topics.map((topic) => this.#values.get(topic));
    return Promise.resolve(found.map((record) => record && stampOf(record)));
  }

  scan(filter: string, from: Offset, deletions: boolean): Scan {
    const wanted = (record: StoredRecord) =>
      record.offset >= from && (deletions || !isDeletion(record));
    if (!WILDCARD.test(filter)) return new ValueScan(this.#one(filter), wanted);
    const literals = literalsOf(filter);
    return new ValueScan(
      this.#values.values((summary) => summary.mayHave(literals, from)),
      (record) => wanted(record) && matches(filter, record.message.topic),
    );
  }

  topics(outside: readonly string[]): TopicScan {
    const scan = new ValueScan(
      this.#values.values(),
      (record) =>
        !isDeletion(record) && !outside.some((filter) => matches(filter, record.message.topic)),
    );
    return { next: async (max) => (await scan.next(max)).map(({ message }) => message.topic) };
  }

  *#one(topic: string): Generator<StoredRecord> {
    const record = this.#values.get(topic);
    if (record !== undefined) yield record;
  }

  trim(valuesBefore: Nanoseconds, deletionsBefore: Nanoseconds, spares?: Spares): Promise<Removed> {
    return this.#remove({ valuesBefore, deletionsBefore, expiredAt: 0n }, spares);
  }

  /** After the clock has jumped, the timestamps in the blocks' summaries are wrong. */
  restamp(): void {
    for (const block of this.#values.blocks(() => true)) block.summarize();
  }

  removeExpired(now: Nanoseconds): Promise<Removed> {
    return this.#remove({ valuesBefore: 0n, deletionsBefore: 0n, expiredAt: now });
  }

  async #remove(due: RemovalCutoffs, spares?: Spares): Promise<Removed> {
    let removed = 0;
    let freed = 0;
    let looked = 0;
    for (const block of this.#values.blocks((summary) => summary.mayBeDue(due))) {
      for (const record of block.places) {
        if (record === undefined || !isDue(record, due)) continue;
        if (spares?.(record.offset, record.message.timestamp, record.message.topic)) continue;
        freed += this.#takeOut(record);
        removed++;
      }
      block.summarize();
      looked += block.places.length;
      if (looked < ENTRIES_A_TURN) continue;
      looked = 0;
      await nextTurn();
    }
    return { removed, freed };
  }

  #takeOut({ message }: StoredRecord): number {
    const bytes = recordSize(message);
    this.erase(message.topic);
    this.count.adjust(-bytes);
    return bytes;
  }

  removeMany(
    values: readonly { readonly topic: string; readonly offset: Offset }[],
  ): Promise<Removed> {
    let removed = 0;
    let freed = 0;
    for (const { topic, offset } of values) {
      const record = this.#values.get(topic);
      if (record === undefined || record.offset !== offset) continue;
      removed++;
      freed += this.#takeOut(record);
    }
    return Promise.resolve({ removed, freed });
  }

  copy(): ChannelSnapshot {
    return {
      name: this.channel,
      kind: this.kind,
      next: this.nextOffset,
      floor: this.floorOffset,
      records: [...this.#values.values()],
      jobs: [],
      positions: [],
      holds: this.holds(),
    };
  }

  override restore(state: ChannelSnapshot): void {
    super.restore(state);
    for (const { offset, message } of state.records) {
      this.#values.set({ offset, message: ownedMessage(message) });
      this.count.adjust(recordSize(message));
      this.#track(message, undefined);
    }
  }
}

function isDeletion(record: StoredRecord): boolean {
  return record.message.payload.byteLength === 0;
}

function isDue(record: StoredRecord, due: RemovalCutoffs): boolean {
  const { properties } = record.message;
  const timestamp = adjustForClockStep(record.message.timestamp);
  if (timestamp === 0n) return false;
  return timestamp < (isDeletion(record) ? due.deletionsBefore : due.valuesBefore) ||
    expiryOf(timestamp, properties.messageExpiry) <= due.expiredAt;
}

/** Reads the values a page at a time, without copying the store first. */
class ValueScan implements Scan {
  constructor(
    private readonly values: Iterator<StoredRecord>,
    private readonly wanted: (record: StoredRecord) => boolean,
  ) {}

  async next(max: number): Promise<readonly StoredRecord[]> {
    const page: StoredRecord[] = [];
    for (let looked = 1; page.length < max; looked++) {
      const { value, done } = this.values.next();
      if (done === true) break;
      if (this.wanted(value)) page.push(value);
      if (looked % ENTRIES_A_TURN === 0) await nextTurn();
    }
    return page;
  }
}
