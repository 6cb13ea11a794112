/**
 * Decides which of the queued publishes share the next transaction. `queue.ts` decides when that
 * transaction begins, and `publish_group.ts` packs its rows.
 */
import type { PublishCommit } from "../../../config/configuration.ts";
import type { ClosedBy, PublishEntry } from "../../contract.ts";
import type { Packer } from "../requests/packing.ts";
import { PublishGroup } from "./publish_group.ts";

/** Limits how much is copied to the database's writer thread at once. */
export const BYTES_PER_GROUP = 8 * 1024 * 1024;

/** The publishes that wait for a transaction, oldest first. */
export interface QueuedPublishes {
  peek(): PublishEntry | undefined;
  /** Removes the oldest one. Returns false if it cannot be written now, and so joins no group. */
  take(): boolean;
}

export interface BuiltGroup {
  readonly group: PublishGroup;
  readonly closedBy: ClosedBy;
  /** The number of entries that count as publishes, deferred or not. */
  readonly publishes: number;
  /** True if nobody waits for any of the entries. */
  readonly isAllDeferred: boolean;
  /** True if deferred publishes share the transaction with ones that somebody waits for. */
  readonly isMixed: boolean;
}

/**
 * Takes publishes from `queued` until the group is full or none is left, and then adds their notes.
 * @param mostAwaited the number of publishes that fill a group. Deferred ones have waited in order
 *   to share their pages, so they do not count.
 */
export function buildGroup(
  queued: QueuedPublishes,
  packer: Packer,
  commit: PublishCommit["kind"],
  mostAwaited: number,
): BuiltGroup {
  const group = new PublishGroup(packer);
  let bytes = 0;
  let awaited = 0;
  let deferred = 0;
  let isOutOfRoom = false;
  for (let entry = queued.peek(); entry !== undefined; entry = queued.peek()) {
    isOutOfRoom = !hasRoomFor(entry, group, bytes);
    if (isOutOfRoom || awaited >= mostAwaited) break;
    const isWritable = queued.take();
    if (!isWritable) continue;
    bytes += entry.bytes;
    group.add(entry);
    if (hasOnlyNotes(entry)) continue;
    if (entry.deferred) deferred++;
    else awaited++;
  }
  group.addNotes();
  return {
    group,
    closedBy: reasonForCommit(commit, isOutOfRoom || awaited >= mostAwaited),
    publishes: awaited + deferred,
    isAllDeferred: deferred === group.length,
    isMixed: awaited > 0 && deferred > 0,
  };
}

/** An empty group takes an entry of any size, which could otherwise never be written. */
function hasRoomFor(entry: PublishEntry, group: PublishGroup, bytesOfGroup: number): boolean {
  return group.length === 0 || bytesOfGroup + entry.bytes <= BYTES_PER_GROUP;
}

function hasOnlyNotes({ marks, rows }: PublishEntry): boolean {
  return marks !== undefined && rows.length === 0;
}

function reasonForCommit(commit: PublishCommit["kind"], isFull: boolean): ClosedBy {
  if (commit === "each") return "unbatched";
  if (isFull) return "records";
  return commit === "interval" ? "interval" : "commit";
}
