import { fromMilliseconds, type Nanoseconds } from "../../../platform/time/clock.ts";
import type { LatestStore, Removed, Scan, ScanFilter, Spares, TopicScan } from "../../contract.ts";
import { stampOf, type ValueStamp } from "../../contract/latest.ts";
import { isOwnStore } from "../../channels/channel_data.ts";
import type { TopicPrefixes } from "../../index/topic_prefixes.ts";
import { EVERY_TOPIC, pastBranch, rangesOf } from "../../index/topic_ranges.ts";
import type { RemovalCutoffs } from "../../index/value_summary.ts";
import { FIRST_OFFSET, type Offset, type StoredRecord } from "../../record.ts";
import type {
  DueAnswer,
  TopicsAnswer,
  ValuesAnswer,
  ValueSetsAnswer,
} from "../requests/messages.ts";
import type { RecordPack } from "../requests/packing.ts";
import { DatabaseRecordStore } from "./record_store.ts";
import { ValueWalk } from "./value_walk.ts";
import { DatabaseDeferredValues } from "./deferred_values.ts";

const LITERAL_AFTER_WILDCARD = /\+\/(?![+#])/;

const SCAN_BYTES = 1024 * 1024;

const ITEMS_OF_STAMP = 5;
const NO_EXPIRY = {};

const VALUES_PER_REMOVAL = 500;

/** The topics of earlier runs are listed once, after this many lookups, unless they are too many. */
const LISTING = { afterLookups: 64, mostTopics: 100_000, pageTopics: 500 };

/**
 * Stores the latest message of each topic in a database. It is used for `latest` channels and for
 * retained messages.
 */
export class DatabaseLatest extends DatabaseRecordStore implements LatestStore {
  readonly kind = "latest";
  readonly deferred: DatabaseDeferredValues = new DatabaseDeferredValues(
    this,
    this.deps.writes,
    (topics) => this.#areStored(topics),
  );
  /** Retained messages and notes are read without a wait for the disk. */
  readonly #isOfChannel = !isOwnStore(this.channel);
  #lookups = 0;
  #listed = false;

  size(): number {
    return this.deferred.sizeWith(this.state.depth);
  }

  mayMatch(filter: string): boolean {
    const { prefixes } = this.state;
    if (prefixes === undefined) return true;
    if (this.#listed) return prefixes.mayMatch(filter);
    this.#lookups++;
    if (this.#lookups === LISTING.afterLookups && this.size() <= LISTING.mostTopics) {
      // The read pool counts a failure. Every lookup then goes on to a scan, which reports its own.
      this.#list(prefixes).catch(() => {});
    }
    return true;
  }

  async #list(prefixes: TopicPrefixes): Promise<void> {
    const scan = this.#storedTopics([]);
    while (!this.#listed) {
      const topics = await scan.next(LISTING.pageTopics);
      for (const topic of topics) prefixes.add(topic);
      this.#listed = topics.length === 0;
    }
  }

  async get(topic: string): Promise<StoredRecord | undefined> {
    return this.deferred.get(topic) ?? await this.#stored(topic);
  }

  async stamps(topics: readonly string[], onlySound = false): Promise<(ValueStamp | undefined)[]> {
    const stamps = topics.map((topic) => {
      const waiting = this.deferred.get(topic);
      return waiting && stampOf(waiting);
    });
    const read = { op: "stamps", store: this.state.index, topics, onlySound } as const;
    const items = JSON.parse(await this.deps.reads.read<string>(read));
    for (let at = 0; at < items.length; at += ITEMS_OF_STAMP) {
      stamps[items[at]] ??= {
        topic: topics[items[at]],
        offset: items[at + 1],
        timestamp: BigInt(items[at + 2]),
        payloadBytes: items[at + 3],
        properties: items[at + 4] < 0 ? NO_EXPIRY : { messageExpiry: items[at + 4] },
      };
    }
    return stamps;
  }

  async #areStored(topics: readonly string[]): Promise<boolean[]> {
    if (this.state.depth === 0) return topics.map(() => false);
    const filters = topics.map((filter) => ({ filter, from: 0, deletions: true }));
    const sets = topics.length > 1 ? await this.#storedSets(filters, SCAN_BYTES) : [];
    if (sets.length > 0) return sets.map((values) => values.length > 0);
    return [await this.#stored(topics[0]) !== undefined];
  }

  async #stored(topic: string): Promise<StoredRecord | undefined> {
    const found = await this.deps.reads.read<RecordPack>({
      op: "value",
      store: this.state.index,
      topic,
    });
    return (await this.#readable(found))[0];
  }

  /**
   * Waits for the flush of the values whose publishers wait for it. The values that they have replaced
   * are gone, so nothing could be returned in their place.
   */
  async #readable(pack: RecordPack): Promise<StoredRecord[]> {
    const values = this.unpack(pack);
    const { ends } = this.state;
    if (ends !== undefined && this.#isOfChannel) {
      await ends.untilReadable(values.reduce((newest, { offset }) => Math.max(newest, offset), 0));
    }
    return values;
  }

  rewrite(topic: string, payload: Uint8Array): Promise<void> {
    const write = { op: "rewriteValue", store: this.state.index, topic, payload } as const;
    return this.deps.writes.write("answering", write);
  }

  scan(filter: string, from: Offset, deletions: boolean, toErase?: boolean): Scan {
    const { reads } = this.deps;
    const sought = from > FIRST_OFFSET || LITERAL_AFTER_WILDCARD.test(filter)
      ? { filter, from }
      : undefined;
    const walk = new ValueWalk(reads, this.state.index, rangesOf(filter), sought);
    const page = async (max: number, maxBytes = SCAN_BYTES): Promise<readonly StoredRecord[]> => {
      for (;;) {
        const answer = await walk.step(async (step) => {
          const { records, left } = await reads.read<ValuesAnswer>({
            op: "values",
            ...step,
            filter,
            from,
            deletions,
            toErase,
            max,
            maxBytes,
          });
          return { left, values: await this.#whole(records, deletions) };
        });
        if (answer === undefined) return [];
        if (answer.values.length > 0) return answer.values;
      }
    };
    return this.deferred.mergedWith({ next: page }, filter, SCAN_BYTES);
  }

  async readTogether(filters: readonly ScanFilter[], maxBytes: number): Promise<StoredRecord[][]> {
    // A filter with waiting values is left to `scan`.
    const end = filters.findIndex(({ filter }) => this.deferred.topics(filter).length > 0);
    if (end === 0) return [];
    return await this.#storedSets(end < 0 ? filters : filters.slice(0, end), maxBytes);
  }

  async #storedSets(filters: readonly ScanFilter[], maxBytes: number): Promise<StoredRecord[][]> {
    const read = { op: "valueSets", store: this.state.index, filters, maxBytes } as const;
    const { records, counts } = await this.deps.reads.read<ValueSetsAnswer>(read);
    const values = await this.#readable(records);
    return counts.map((count) => values.splice(0, count));
  }

  /**
   * If a message with a large payload was replaced in the meantime, the newer message is returned.
   */
  async #whole(pack: RecordPack, deletions: boolean): Promise<StoredRecord[]> {
    const page = await this.#readable(pack);
    if (pack.leftOut === undefined) return page;
    const current = ({ message }: StoredRecord) => this.get(message.topic);
    const whole = await this.withLargePayloads(
      page,
      pack.leftOut,
      (large) => Promise.all(large.map(current)),
    );
    const values = await Promise.all(whole.map((value, i) => value ?? current(page[i])));
    return values.filter((value): value is StoredRecord =>
      value !== undefined && (deletions || value.message.payload.length > 0)
    );
  }

  topics(outside: readonly string[]): TopicScan {
    const scan = this.#storedTopics(outside);
    let committed: Promise<void> | undefined;
    const page = async (max: number): Promise<readonly string[]> => {
      committed ??= this.deferred.commit();
      await committed;
      return scan.next(max);
    };
    return { next: page };
  }

  #storedTopics(outside: readonly string[]): TopicScan {
    let after: string | undefined = "";
    const page = async (max: number): Promise<readonly string[]> => {
      while (after !== undefined) {
        const answer: TopicsAnswer = await this.deps.reads.read<TopicsAnswer>({
          op: "topics",
          store: this.state.index,
          outside,
          after,
          max,
        });
        after = answer.after && pastBranch(answer.after, outside);
        if (answer.topics.length > 0) return answer.topics;
      }
      return [];
    };
    return { next: page };
  }

  trim(valuesBefore: Nanoseconds, deletionsBefore: Nanoseconds, spares?: Spares): Promise<Removed> {
    return this.#remove({ valuesBefore, deletionsBefore, expiredAt: 0n }, spares);
  }

  removeExpired(now: Nanoseconds): Promise<Removed> {
    return this.#remove({ valuesBefore: 0n, deletionsBefore: 0n, expiredAt: now });
  }

  /**
   * A read connection finds the due values first, and the write connection then deletes them. If a
   * topic gets a new value in between, the new value is kept.
   */
  async #remove(due: RemovalCutoffs, spares?: Spares): Promise<Removed> {
    const { reads } = this.deps;
    await this.deferred.commit(({ timestamp, properties: { messageExpiry } }) =>
      timestamp < due.valuesBefore ||
      messageExpiry !== undefined &&
        timestamp + fromMilliseconds(1_000 * messageExpiry) <= due.expiredAt
    );
    const walk = new ValueWalk(reads, this.state.index, EVERY_TOPIC, due);
    let removed = 0;
    let freed = 0;
    while (this.size() > 0) {
      const answer = await walk.step((step) =>
        reads.read<DueAnswer>({ op: "dueValues", ...step, ...due })
      );
      if (answer === undefined) break;
      // A value that is about to be replaced is not worth a commit.
      const values = answer.values.filter(({ topic, offset, timestamp }) =>
        this.deferred.get(topic) === undefined && !spares?.(offset, timestamp, topic)
      );
      const went = await this.removeMany(values);
      removed += went.removed;
      freed += went.freed;
    }
    return { removed, freed };
  }

  async removeMany(
    values: readonly { topic: string; offset: Offset }[],
  ): Promise<Removed> {
    let removed = 0;
    let freed = 0;
    for (let at = 0; at < values.length; at += VALUES_PER_REMOVAL) {
      const went = await this.deps.writes.write<Removed>("maintenance", {
        op: "removeValues",
        store: this.state.index,
        values: values.slice(at, at + VALUES_PER_REMOVAL),
      });
      this.state.foundTopics.clear();
      removed += went.removed;
      freed += went.freed;
    }
    return { removed, freed };
  }
}
