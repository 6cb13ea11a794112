import type { DatabaseSync, StatementSync } from "node:sqlite";
import { BROADCAST_LOG, type StoreKind, type StoreSpec } from "../../../contract.ts";
import { segmentOf } from "../../../index/segment.ts";
import { FIRST_OFFSET, type Offset } from "../../../record.ts";
import { reportDamage, unlessDamaged } from "../../errors/damage.ts";
import { FormingSegments, SqliteSegments } from "../bookkeeping/segments.ts";
import { SUMMARY_SQL, ValueRanges } from "../reads/value_ranges.ts";
import { isDamaged, isFailedRead, mayPass } from "../../errors/result_codes.ts";

/** Ends a transaction that can be repeated, because a channel's index is left out from now on. */
export const INDEX_GIVEN_UP = new Error("the index of a channel has met damage");

/**
 * The writer thread's counters for one channel, such as its next offset and its size. The fields
 * include the changes of the running transaction. `committed` keeps the values from before that
 * transaction, for a rollback.
 */
export class StoredChannel {
  next: Offset;
  floor: Offset;
  /** Stays 0 for a `latest` channel. */
  bytes: number;
  /** The number of jobs in a queue, or of topics in a `latest` channel. */
  depth = 0;
  committed: { next: Offset; floor: Offset; bytes: number; depth: number };
  changed = false;
  /** After damage no more segments are stored in this run, and readers build them in memory. */
  indexDamaged = false;
  readonly forming = new FormingSegments();
  /** Undefined unless this is a `latest` channel. */
  ranges: ValueRanges | undefined;

  constructor(
    readonly index: number,
    readonly name: string,
    readonly kind: StoreKind,
    row: { next: Offset; floor: Offset; bytes: number },
  ) {
    this.next = row.next;
    this.floor = row.floor;
    this.bytes = row.bytes;
    this.committed = { ...row, depth: 0 };
  }

  /**
   * True if the channel's messages are indexed by topic and time. The broadcast log needs no index,
   * because it is read only by offset.
   */
  get segmented(): boolean {
    return this.kind === "append" && this.name !== BROADCAST_LOG && !this.indexDamaged;
  }

  /** Sizes are left out, because a wrong one must not keep retention from making room. */
  assertInvariants(): void {
    const { name, floor, next, depth, committed } = this;
    const onlyRise = floor >= committed.floor && next >= committed.next;
    if (onlyRise && FIRST_OFFSET <= floor && floor <= next && depth >= 0) return;
    throw new Error(
      `channel "${name}" would have impossible counters (floor ${floor}, next offset ${next}, ` +
        `${depth} entries); run saguin --check-storage`,
    );
  }
}

/**
 * Maintains each channel's counters in memory and in the `channels` table. All message offsets are
 * assigned from these counters. A change of a counter is written in the same transaction as the
 * messages that caused it.
 */
export class StoredChannels {
  #channels: StoredChannel[] = [];
  #changed: StoredChannel[] = [];
  #update: StatementSync;
  /** The channels whose topic indexes must be rebalanced after the current transaction. */
  #unsettled = new Set<StoredChannel>();
  readonly segments: SqliteSegments;

  constructor(database: DatabaseSync) {
    this.segments = new SqliteSegments(database);
    this.#update = database.prepare(
      "UPDATE channels SET next = ?, floor = ?, bytes = ? WHERE name = ?",
    );
  }

  /**
   * A missing row is created in the caller's transaction. Throws if a stored channel has a
   * different type than the configured one.
   */
  load(database: DatabaseSync, stores: readonly StoreSpec[]): void {
    const select = database.prepare("SELECT kind, next, floor, bytes FROM channels WHERE name = ?");
    const insert = database.prepare("INSERT INTO channels VALUES (?, ?, 1, 1, 0)");
    const summary = database.prepare(SUMMARY_SQL);
    for (const { channel, kind } of stores) {
      const row = select.get(channel) as
        | { kind: string; next: number; floor: number; bytes: number }
        | undefined;
      if (row === undefined) insert.run(channel, kind);
      else if (row.kind !== kind) {
        throw new Error(
          `channel "${channel}" is stored as type ${row.kind} and configured as ${kind}; ` +
            `give it the stored type, or another name or storage`,
        );
      }
      const counters = row ?? { next: FIRST_OFFSET, floor: FIRST_OFFSET, bytes: 0 };
      const stored = new StoredChannel(this.#channels.length, channel, kind, counters);
      if (kind === "latest") stored.ranges = new ValueRanges(channel, summary);
      this.#channels.push(stored);
    }
  }

  /** Forgets the channels from `index` on, after the transaction that loaded them has failed. */
  unloadFrom(index: number): void {
    this.#channels.length = index;
  }

  at(index: number): StoredChannel {
    return this.#channels[index];
  }

  all(): readonly StoredChannel[] {
    return this.#channels;
  }

  named(name: string): StoredChannel | undefined {
    return this.#channels.find((channel) => channel.name === name);
  }

  touch(channel: StoredChannel): void {
    if (channel.changed) return;
    channel.changed = true;
    this.#changed.push(channel);
  }

  /** Call it just before the commit. */
  write(isSecondTry = false): void {
    for (const channel of this.#changed) {
      channel.assertInvariants();
      const { next, floor, bytes, committed } = channel;
      const rowBytes = channel.kind === "queue" ? 0 : bytes;
      const rowHad = channel.kind === "queue" ? 0 : committed.bytes;
      if (next === committed.next && floor === committed.floor && rowBytes === rowHad) continue;
      this.#update.get(next, floor, rowBytes, channel.name);
      if (!channel.segmented) continue;
      try {
        this.#writeSegments(channel);
      } catch (error) {
        // SQLite lets no transaction go on that has met damage, so the caller makes the second try.
        if (!isDamaged(error) || isFailedRead(error) || mayPass(error) && !isSecondTry) throw error;
        reportDamage(error, true);
        channel.indexDamaged = true;
        throw INDEX_GIVEN_UP;
      }
    }
  }

  #writeSegments({ name, next, floor, committed, forming }: StoredChannel): void {
    if (segmentOf(floor) > segmentOf(committed.floor)) this.segments.dropBelow(name, floor);
    const completed = segmentOf(next) - segmentOf(committed.next);
    // Store one extra segment, to catch up on those that a full database had no space for at
    // startup.
    if (completed > 0) this.segments.seal(name, floor, next, completed + 1, forming);
  }

  /**
   * Rebalances the in-memory topic indexes of the channels that have gained or lost topics. Call
   * this only between transactions, because it reads the topics from the database. Otherwise a
   * rollback could restore a deleted topic that the index no longer lists.
   */
  settleRanges(): void {
    if (this.#unsettled.size === 0) return;
    for (const { ranges, depth } of this.#unsettled) {
      unlessDamaged(() => ranges?.settle(depth), () => {});
    }
    this.#unsettled.clear();
  }

  /**
   * Call this after a commit. The changed channels are added to `touched`, so that the caller can
   * report their new values to the main thread.
   */
  keep(touched: Set<StoredChannel>): void {
    for (const channel of this.#changed) {
      const { committed } = channel;
      if (channel.ranges !== undefined && channel.depth !== committed.depth) {
        this.#unsettled.add(channel);
      }
      committed.next = channel.next;
      committed.floor = channel.floor;
      committed.bytes = channel.bytes;
      committed.depth = channel.depth;
      channel.changed = false;
      touched.add(channel);
    }
    this.#changed = [];
  }

  /** The offsets that the failed transaction assigned will be assigned again. */
  revert(): void {
    for (const channel of this.#changed) {
      const { committed } = channel;
      channel.forming.forget();
      channel.next = committed.next;
      channel.floor = committed.floor;
      channel.bytes = committed.bytes;
      channel.depth = committed.depth;
      channel.changed = false;
    }
    this.#changed = [];
  }
}

export function countersOf(channels: Iterable<StoredChannel>): number[] {
  const counters: number[] = [];
  for (const { index, committed } of channels) {
    counters.push(index, committed.next, committed.floor, committed.bytes, committed.depth);
  }
  return counters;
}
