/**
 * The retention of undated records and rows, whose times come from an unset clock. They keep those
 * times. The first sweep that finds them stores a mark, and their retention counts from it.
 */
import { errorText } from "../platform/log/log.ts";
import {
  ageOf,
  datedFrom,
  fromMilliseconds,
  isUndated,
  type Nanoseconds,
} from "../platform/time/clock.ts";
import type { AppendStore, LatestStore, Provider, Removed } from "../storage/contract.ts";
import { storeRows } from "../storage/notes/rows.ts";
import { RETENTION_MARKS, UNDATED_DELETION } from "../storage/notes/broker_kinds.ts";
import { NoteStore } from "../storage/notes/store.ts";
import type { Offset } from "../storage/record.ts";
import type { Context } from "./context.ts";

/** A further mark replaces the newest one, which only delays a deletion. */
const MOST_MARKS = 32;

export class UndatedRetention {
  constructor(private readonly provider: Provider, private readonly context: Context) {}

  /**
   * Starts the retention of all that is undated below `end`, unless it has begun. Returns the offset
   * or row id below which it has ended. A failure is logged and ends nothing.
   */
  async expiredBelow(name: string, end: number, periodMs: number): Promise<number> {
    const { provider } = this;
    const now = this.context.clock.wall();
    try {
      const notes = await NoteStore.open(provider, RETENTION_MARKS);
      const marks = (await notes.read(name) ?? []).filter(([, at]) => !isUndated(BigInt(at), now));
      const over = marks.findLastIndex(([, at]) =>
        ageOf(BigInt(at), now) > fromMilliseconds(periodMs)
      );
      if (end > (marks.at(-1)?.[0] ?? 0)) {
        const kept = marks.slice(Math.max(0, over)).slice(0, MOST_MARKS - 1);
        const row = { ...notes.row(name, [...kept, [end, `${now}`]]), usesReserve: true };
        // A full disk must not prevent the deletion that frees it.
        await storeRows(provider, [row]).catch((error) => this.#failed(name, error));
      }
      return marks[over]?.[0] ?? 0;
    } catch (error) {
      this.#failed(name, error);
      return 0;
    }
  }

  /** Notes that undated rows are deleted, which arrived before `ms`. A failure is logged. */
  async noteDeleted(table: string, ms: number): Promise<void> {
    try {
      const row = { ...(await this.#deletions()).row(table, ms), usesReserve: true };
      await storeRows(this.provider, [row]);
    } catch (error) {
      this.#failed(table, error);
    }
  }

  async deletedBefore(table: string): Promise<number> {
    return await (await this.#deletions()).read(table) ?? -Infinity;
  }

  /** Rollups outlive the undated rows that they lack, so these notes remember those. */
  #deletions(): Promise<NoteStore<number>> {
    return NoteStore.open(this.provider, UNDATED_DELETION);
  }

  /** Removes the marks that `expiredBelow` has read, so that the ids may be used again. */
  async forget(name: string): Promise<void> {
    const notes = new NoteStore(this.provider, RETENTION_MARKS);
    const found = await notes.find(name);
    if (found !== undefined) await notes.remove([found]);
  }

  /** Returns the offset of the first record that must not be deleted for its age. */
  async firstKept(store: AppendStore, now: Nanoseconds, periodMs: number): Promise<Offset> {
    const { channel } = store;
    const next = store.next();
    const before = now - fromMilliseconds(periodMs);
    const dated = before < datedFrom(now) ? before : datedFrom(now);
    if (dated <= 0n || store.floor() === next) return next;
    const allUndated = async (from: Offset, to: Offset) =>
      (await store.firstAtOrAfter(dated, from)).offset >= to;
    try {
      // An undated record is older than any dated one after it. The last records have no such bound,
      // so they are marked before retention reaches them.
      if (await allUndated(next - 1, next)) await this.expiredBelow(channel, next, periodMs);
      const { offset: end } = await store.firstAtOrAfter(before);
      let low = store.floor();
      let high = end - 1;
      if (high < low || !await allUndated(high, end)) return end;
      // This searches for the start of the undated records, which is usually the floor.
      for (let tried = low; low < high; tried = Math.floor((low + high) / 2)) {
        if (await allUndated(tried, end)) high = tried;
        else low = tried + 1;
      }
      return Math.max(low, await this.expiredBelow(channel, end, periodMs));
    } catch (error) {
      // Times that cannot be read count as undated, so that damage only delays retention.
      this.#failed(channel, error);
      return this.expiredBelow(channel, next, periodMs);
    }
  }

  /** Deletes the values, or the deletion markers, whose retention has ended. */
  async trimLatest(
    store: LatestStore,
    kind: "values" | "deletions",
    now: Nanoseconds,
    periodMs: number | undefined,
    isKept?: (topic: string, offset: Offset) => boolean,
  ): Promise<Removed> {
    if (periodMs === undefined) return { removed: 0, freed: 0 };
    const before = now - fromMilliseconds(periodMs);
    let lowest = Infinity;
    let end = 0;
    const trim = (keptFrom: Offset) =>
      store.trim(
        kind === "values" ? before : 0n,
        kind === "values" ? 0n : before,
        (offset, at, topic) => {
          if (isKept?.(topic, offset)) return true;
          if (offset < keptFrom || !isUndated(at, now)) return false;
          lowest = Math.min(lowest, offset);
          end = Math.max(end, offset + 1);
          return true;
        },
      );
    const dated = await trim(0);
    const below = end === 0
      ? 0
      : await this.expiredBelow(`${kind}/${store.channel}`, end, periodMs);
    if (below <= lowest) return dated;
    const { removed, freed } = await trim(below);
    return { removed: dated.removed + removed, freed: dated.freed + freed };
  }

  #failed(channel: string, error: unknown): void {
    this.context.log.error("a retention sweep failed; it runs again at its next turn", {
      channel,
      error: errorText(error),
    });
  }
}
