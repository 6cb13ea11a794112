/**
 * Finds and deletes the oldest part of a channel, a table or a buffer. It runs the owner's usual sweep
 * with a period of its choice, so readers, rollups and wrong clocks are treated as by any retention.
 */
import type { Broker } from "../../../broker/broker.ts";
import { removeFutureValues } from "../../../broker/channels/future_records.ts";
import { UndatedRetention } from "../../../broker/undated.ts";
import { YIELD_AFTER_MS } from "../../../config/unwritten_period.ts";
import type { Ingest } from "../../../ingest/ingest.ts";
import {
  adjustForClockStep,
  datedFrom,
  fromMilliseconds,
  isUndated,
  toMilliseconds,
  withoutStep,
} from "../../../platform/time/clock.ts";
import { ROW_OVERHEAD_BYTES } from "../../../storage/contract.ts";
import { diedAt } from "../../../storage/jobs/death_time.ts";
import { type LimitedData, visitValues } from "../limited_data.ts";

/** The oldest row is found to within this part of its distance from the end of the search. */
const PRECISION = 1 / 64;

/** Its methods reject with a StorageFailure if they cannot read or write. Times are in Unix ms. */
export interface OldData {
  /** Returns about the earliest time from `from` on. It is `to` or later if there is none before. */
  oldest(from: number, to: number): Promise<number>;
  /**
   * Deletes some or all of what is older than the period, and returns how many records or rows.
   * @param lacking returns the bytes that must still be freed once so many rows are deleted
   */
  remove(periodMs: number, lacking: (removed: number) => number): Promise<number>;
  /** Lets the age of what an unset clock has dated begin to count, so that it can yield in time. */
  markUndated(): Promise<unknown>;
}

export function oldDataOf(
  data: LimitedData,
  broker: Broker,
  tables: () => Ingest | undefined,
  runMs: () => number,
): OldData {
  const { kind } = data.place!;
  if (kind === "table") return oldRows(data, broker, () => tables()!);
  return kind === "latest" ? oldValues(data, broker, runMs) : oldRecords(data, broker);
}

function oldRecords({ provider, place }: LimitedData, { context, retention }: Broker): OldData {
  const { kind, name } = place!;
  const { clock } = context;
  const undated = new UndatedRetention(provider, context);
  // No rule may have opened a buffer yet, and it is then empty.
  const open = async () => {
    await provider.addStores([{ channel: name, kind: "append" }]);
    return provider.append(name);
  };
  const opened = () => kind === "buffer" ? open() : provider.append(name);
  return {
    async oldest(from) {
      const store = await opened();
      // A dead letter has the timestamp of its job, so no search finds its time of death.
      const isDead = kind === "dead_letters";
      const first = isDead ? undefined : await store.firstAtOrAfter(fromMilliseconds(from));
      const page = await store.readFrom(first?.offset ?? store.floor(), 1, 1);
      if (page.belowFloor) return from;
      const message = page.records.at(0)?.message;
      if (message === undefined) return Infinity;
      const at = isDead ? diedAt(message) : message.timestamp;
      return isDead && isUndated(at, clock.wall())
        ? Infinity
        : toMilliseconds(adjustForClockStep(at));
    },
    async remove(periodMs, lacking) {
      const store = await opened();
      const floor = store.floor();
      if (floor === store.next()) return 0;
      const recordBytes = ROW_OVERHEAD_BYTES + store.bytes() / (store.next() - floor);
      const below = Math.min(store.next(), floor + Math.ceil(lacking(0) / recordBytes));
      const trim = kind === "buffer"
        ? retention.limits.bufferTrims.get(name)
        : retention.trimOnce.bind(retention, name);
      if (trim !== undefined) await withoutStep(clock, () => trim(periodMs, below));
      return store.floor() - floor;
    },
    async markUndated() {
      const store = await opened();
      await withoutStep(clock, () => undated.firstKept(store, clock.wall(), YIELD_AFTER_MS));
    },
  };
}

function oldValues({ provider, place }: LimitedData, broker: Broker, runMs: () => number): OldData {
  const { name } = place!;
  const { context, context: { clock, log } } = broker;
  const store = provider.latest(name);
  const undated = new UndatedRetention(provider, context);
  return {
    async oldest(from, to) {
      let oldest = Infinity;
      await visitValues(store, to, false, (at) => {
        const ms = toMilliseconds(adjustForClockStep(at));
        if (ms >= from) oldest = Math.min(oldest, ms);
      });
      return oldest;
    },
    remove: (periodMs) =>
      withoutStep(clock, async () => {
        let { removed } = await undated.trimLatest(store, "values", clock.wall(), periodMs);
        // A value from the future is at least as old as this run.
        if (removed === 0 && runMs() > periodMs) {
          ({ removed } = await removeFutureValues(store, clock));
        }
        if (removed === 0) return 0;
        const channel = broker.routes.channel(name);
        if (channel?.kind === "latest") channel.retentionRemoved += removed;
        log.info("retention removed values of a channel", { channel: name, removed });
        return removed;
      }),
    async markUndated() {
      let end = 0;
      await visitValues(store, toMilliseconds(datedFrom(clock.wall())), false, () => {
        end = store.next();
      });
      if (end > 0) await undated.expiredBelow(`values/${name}`, end, YIELD_AFTER_MS);
    },
  };
}

function oldRows({ place }: LimitedData, { context }: Broker, tables: () => Ingest): OldData {
  const index = () => tables().store.tables.findIndex(({ name }) => name === place!.name);
  const newest = async (from: number, to: number) => {
    const query = { table: index(), from, to, conditions: [], limit: 1 };
    return (await tables().store.query(query)).rows.at(0)?.receivedAt;
  };
  return {
    // A table is read newest first, so this is a binary search.
    async oldest(from, to) {
      let found = await newest(from, to) ?? Infinity;
      for (let low = from; found < to && found - low > Math.max(1, PRECISION * (to - found));) {
        const middle = Math.floor((low + found) / 2);
        const earlier = await newest(low, middle);
        if (earlier === undefined) low = middle;
        else found = earlier;
      }
      return found;
    },
    async remove(periodMs, lacking) {
      if (!await tables().maintenance.mayTrimOld(index())) return 0;
      const isEnough = (removed: number) => lacking(removed) <= 0;
      return await withoutStep(
        context.clock,
        () => tables().retention.trimOnce(index(), periodMs, isEnough),
      );
    },
    markUndated: () => tables().retention.markUndated(index()),
  };
}
