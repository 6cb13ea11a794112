/** Finds a channel's counter below one of its stored offsets, as an older page of counters leaves it. */
import type { DatabaseSync } from "node:sqlite";
import type { StoreKind, StoreSpec } from "../../../contract.ts";
import { isDamaged } from "../../errors/result_codes.ts";
import { FIRST_OFFSET, type Offset } from "../../../record.ts";
import { BrokenInvariant, reportDamage } from "../../errors/damage.ts";
import { cached } from "../connection/statements.ts";

/**
 * No index has the offsets of values, so a start looks only at so many of each channel. The others
 * are compared when they are read.
 */
const VALUES_AT_START = 1024;

const HIGHEST: Record<StoreKind, string> = {
  append: "SELECT max(offset) AS offset FROM records WHERE channel = ?",
  queue: "SELECT max(offset) AS offset FROM queue_items WHERE channel = ?",
  latest: "SELECT max(offset) AS offset FROM " +
    `(SELECT offset FROM latest_values WHERE channel = ? LIMIT ${VALUES_AT_START})`,
};

const STORES =
  "SELECT name AS channel, kind FROM channels WHERE kind IN ('append', 'latest', 'queue')";

const TAKEN_OFFSET = /^UNIQUE constraint failed: (records|queue_items)\.channel/;

export class CounterBehind extends BrokenInvariant {
  constructor(channel: string, next: Offset | bigint, stored: Offset | bigint) {
    super(`channel "${channel}" has an entry at offset ${stored}, but its next offset is ${next}`);
  }
}

/**
 * Call it outside a write transaction, before any offset is given out.
 * @param stores by default, all that have counters
 * @throws CounterBehind for a log or a queue. For values it is only reported.
 */
export function demandCounters(database: DatabaseSync, stores?: readonly StoreSpec[]): void {
  stores ??= cached(database, STORES).all() as unknown as StoreSpec[];
  for (const { channel, kind } of stores) {
    const stored = highest(database, HIGHEST[kind], channel);
    if (stored === undefined) continue;
    // The counter is read last, because another connection may be raising it.
    const next = nextOf(database, channel);
    if (stored < next) continue;
    const damage = new CounterBehind(channel, next, stored);
    // Values are stored by topic, so their channel can still be read and written.
    if (kind === "latest") reportDamage(damage);
    else throw damage;
  }
}

/** @throws CounterBehind if the log has a record at `next` or beyond, in the caller's transaction */
export function demandCounterOfLog(database: DatabaseSync, channel: string, next: Offset): void {
  const stored = highest(database, HIGHEST.append, channel) ?? 0;
  if (stored >= next) throw new CounterBehind(channel, next, stored);
}

/** A damaged page is left to whoever needs it, so that it does not stop the other channels. */
function highest(database: DatabaseSync, select: string, channel: string): bigint | undefined {
  try {
    const offset = cached(database, select, "bigints").get(channel)!.offset;
    return typeof offset === "bigint" ? offset : undefined;
  } catch (error) {
    if (!isDamaged(error)) throw error;
  }
}

function nextOf(database: DatabaseSync, channel: string): Offset {
  const row = cached(database, "SELECT next FROM channels WHERE name = ?", "bigints").get(channel);
  return Number(row?.next ?? FIRST_OFFSET);
}

/** Returns the error of a write, or damage if the counter gave out an offset that a row has. */
export function withTakenOffsetAsDamage(error: unknown): unknown {
  if (!(error instanceof Error && TAKEN_OFFSET.test(error.message))) return error;
  return new BrokenInvariant(`a channel's next offset is in use already (${error.message})`);
}

/** Compares the offsets of the values that one connection reads with their counters. */
export class ValueOffsets {
  /** A counter only rises, so it is read again only for an offset that has reached it. */
  readonly #nexts = new Map<string, Offset>();

  constructor(private readonly database: DatabaseSync) {}

  /** Reports damage and returns the rows, since the values themselves are sound. */
  see<Row extends readonly [Offset, ...unknown[]]>(channel: string, rows: Row[]): Row[] {
    let next = this.#nexts.get(channel) ?? FIRST_OFFSET;
    for (const { 0: offset } of rows) {
      if (offset < next) continue;
      this.#nexts.set(channel, next = nextOf(this.database, channel));
      if (offset < next) continue;
      reportDamage(new CounterBehind(channel, next, offset));
      break;
    }
    return rows;
  }
}
