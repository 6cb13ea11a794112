import type { DatabaseSync, StatementSync } from "node:sqlite";
import { BROADCAST_LOG, type StoreKind, type StoreSpec } from "../../contract.ts";
import { segmentOf } from "../../index/segment.ts";
import { FIRST_OFFSET, type Offset } from "../../record.ts";
import { FormingSegments, SqliteSegments } from "./segments.ts";
import { SUMMARY_SQL, ValueRanges } from "./value_ranges.ts";

/**
 * The writer's counters of one store: what the running transaction has made of them, and what was
 * committed before it.
 */
export class StoredChannel {
  next: Offset;
  floor: Offset;
  /** Sum of record sizes; of a latest store always 0. */
  bytes: number;
  /** Jobs of a queue; topics of a latest store. */
  depth = 0;
  committed: { next: Offset; floor: Offset; bytes: number; depth: number };
  changed = false;
  readonly forming = new FormingSegments();
  /** Of a latest store. */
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

  /** Whether it has segments. The broadcast log is read by offsets alone. */
  get segmented(): boolean {
    return this.kind === "append" && this.name !== BROADCAST_LOG;
  }
}

/**
 * The counter rows of the stores a provider was opened with. Offsets are assigned here and nowhere
 * else, and whatever changes a counter does it inside its own transaction.
 */
export class StoredChannels {
  #channels: StoredChannel[] = [];
  #changed: StoredChannel[] = [];
  #update: StatementSync;
  /** Latest stores that changed since `settleRanges`. */
  #unsettled = new Set<StoredChannel>();
  readonly segments: SqliteSegments;

  constructor(database: DatabaseSync) {
    this.segments = new SqliteSegments(database);
    this.#update = database.prepare(
      "UPDATE channels SET next = ?, floor = ?, bytes = ? WHERE name = ?",
    );
  }

  /**
   * Reads, or inside the caller's transaction creates, the row of each store.
   * @throws Error when a stored channel is of another type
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

  at(index: number): StoredChannel {
    return this.#channels[index];
  }

  all(): readonly StoredChannel[] {
    return this.#channels;
  }

  named(name: string): StoredChannel | undefined {
    return this.#channels.find((channel) => channel.name === name);
  }

  /** Says that the running transaction changes this store's counters. */
  touch(channel: StoredChannel): void {
    if (channel.changed) return;
    channel.changed = true;
    this.#changed.push(channel);
  }

  /** Writes each changed row once: the last statements before a commit. */
  write(): void {
    for (const channel of this.#changed) {
      const { next, floor, bytes, committed } = channel;
      const rowBytes = channel.kind === "queue" ? 0 : bytes;
      const rowHad = channel.kind === "queue" ? 0 : committed.bytes;
      if (next === committed.next && floor === committed.floor && rowBytes === rowHad) continue;
      this.#update.run(next, floor, rowBytes, channel.name);
      if (channel.segmented) this.#writeSegments(channel);
    }
  }

  #writeSegments({ name, next, floor, committed, forming }: StoredChannel): void {
    if (segmentOf(floor) > segmentOf(committed.floor)) this.segments.dropBelow(name, floor);
    const completed = segmentOf(next) - segmentOf(committed.next);
    // One more catches up with what a full file had no room for at the start.
    if (completed > 0) this.segments.seal(name, floor, next, completed + 1, forming);
  }

  /** Called between transactions: a summary must not miss a row that a rollback brings back. */
  settleRanges(): void {
    if (this.#unsettled.size === 0) return;
    for (const { ranges, depth } of this.#unsettled) ranges?.settle(depth);
    this.#unsettled.clear();
  }

  /** After a commit: what was changed is now what was committed. Adds the stores to `touched`. */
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
    this.#changed.length = 0;
  }

  /** After a rollback: every offset taken is given back. */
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
    this.#changed.length = 0;
  }
}

/** Counters as an answer carries them. */
export function countersOf(channels: Iterable<StoredChannel>): number[] {
  const counters: number[] = [];
  for (const { index, committed } of channels) {
    counters.push(index, committed.next, committed.floor, committed.bytes, committed.depth);
  }
  return counters;
}
