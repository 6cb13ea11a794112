/**
 * Deletes the old data of one provider whose period nobody wrote, when its room is needed. It decides
 * when to look, and who yields to which bound. A written period, a written `none`, rollups and retained
 * messages are not its business.
 */
import type { Broker } from "../../../broker/broker.ts";
import { MOST_GROWTH } from "../../../broker/deletions/room_watch.ts";
import type { Ingest } from "../../../ingest/ingest.ts";
import { endsWithin } from "../../../platform/async/waiting.ts";
import { errorText } from "../../../platform/log/log.ts";
import { EARLIEST_TRUE_TIME, toMilliseconds } from "../../../platform/time/clock.ts";
import type { Timer } from "../../../platform/time/timers.ts";
import {
  type Provider,
  type PublishEntry,
  usedBytes,
  type WriteWatcher,
} from "../../../storage/contract.ts";
import type { LimitedData } from "../limited_data.ts";
import { type OldData, oldDataOf } from "./old_data.ts";
import { deleteOldestFirst } from "./oldest_first.ts";
import { type RoomBound, type RoomCause, RoomMeter } from "./room_meter.ts";
import { TableSize } from "./table_size.ts";
import { usefulBytesFor, weighOldValues } from "./value_gain.ts";
import { YieldedData } from "./yielded_data.ts";

/** Other programs fill a disk too, and not every write is a publish. */
const LOOK_EVERY_MS = 5_000;

/** A store without old data is asked again after this time, and so is the size of a table. */
const ASK_AGAIN_MS = 600_000;

/** Tables are measured sooner, once the provider has taken this part of their limit. */
const WRITTEN_A_MEASURE = 1 / 128;

/** No publish, start or stop waits longer for a deletion, which may itself wait for a publish. */
const LONGEST_WAIT_MS = 2_000;

/** Publishes wait for the deletion when less than half of the headroom is free, and less than this. */
const URGENT_BYTES = 16 * 1024 ** 2;

/** At least and at most so many bytes are written between two looks while room is scarce. */
const BETWEEN_LOOKS = { least: 1024, withoutOldData: 64 * 1024 };

/**
 * The parts of the headroom below which a deletion begins, and up to which it goes on. A value is
 * all that is known of its topic, so values wait until room is scarcer.
 */
const HISTORY = { begin: 1, end: 9 / 8 };
const VALUES = { begin: 2 / 3, end: 3 / 4 };

/** A table that exceeds its limit is cut to this part of it. */
const TABLE_CUT_TO = 31 / 32;

interface YieldingStore {
  readonly data: LimitedData;
  readonly old: OldData;
  /** Only a table has it. */
  readonly size: TableSize | undefined;
  /** The Unix time in ms at which it had nothing more to yield. */
  exhaustedAt: number;
  /** The room of its old values, and the Unix time in ms at which they were weighed. */
  weight?: { readonly bytes: number; readonly at: number };
}

function lackOf(bounds: Iterable<RoomBound>, share: number): { bytes: number; cause?: RoomCause } {
  let most: { bytes: number; cause?: RoomCause } = { bytes: -Infinity };
  for (const { cause, free, headroom } of bounds) {
    const bytes = share * headroom - free;
    if (bytes > most.bytes) most = { bytes, cause };
  }
  return most;
}

/** Values go for the waiting writes only if those might not fit, since their room is overrated. */
function forValues(bound: RoomBound): RoomBound {
  const { free, headroom, coming = 0 } = bound;
  return { ...bound, free: free + Math.min(coming, headroom / 2) };
}

function isUrgent({ cause, free, headroom }: RoomBound): boolean {
  const refuses = cause === "max_bytes" || cause === "channel" || cause === "disk";
  return refuses && free < Math.min(headroom / 2, URGENT_BYTES);
}

export class RoomKeeper implements WriteWatcher {
  readonly yielded: YieldedData;
  readonly #meter: RoomMeter;
  readonly #startedAt: number;
  #stores: readonly YieldingStore[] = [];
  /** Those of them that have a `max_bytes` of their own. */
  #bounded: readonly YieldingStore[] = [];
  #bytesUntilLook = 0;
  #tablesDue = { at: -Infinity, bytes: 0 };
  /** Whether the clock was set when undated data was last marked. */
  #markedWith: boolean | undefined;
  #freeing: Promise<void> | undefined;
  #tending: Promise<void> | undefined;
  #isHolding = false;
  #isRunning = false;
  #timer: Timer | undefined;

  constructor(
    private readonly provider: Provider,
    private readonly broker: Broker,
    private readonly tables: () => Ingest | undefined,
  ) {
    this.yielded = new YieldedData(provider, broker);
    this.#meter = new RoomMeter(provider, broker);
    this.#startedAt = broker.context.clock.monotonic();
  }

  /** Takes all the data of the provider, at a start and at a reload. */
  configure(all: readonly LimitedData[]): void {
    const { broker, tables } = this;
    const runMs = () => broker.context.clock.monotonic() - this.#startedAt;
    this.#stores = all.filter(({ wanted }) => wanted.yieldAfterMs !== undefined).map((data) => ({
      data,
      old: oldDataOf(data, broker, tables, runMs),
      size: data.place!.kind === "table" ? new TableSize(data.place!.name) : undefined,
      exhaustedAt: -Infinity,
    }));
    this.#bounded = this.#stores.filter(({ data }) =>
      (data.room?.({})?.size ?? Infinity) < Infinity
    );
    this.#tablesDue.at = -Infinity;
    this.#markedWith = undefined;
    if (this.#isRunning) this.#watch();
  }

  /** False if all its data has a written period. */
  get hasStores(): boolean {
    return this.#stores.length > 0;
  }

  /** Call it once the channels and tables are open. It frees full storage for the first client. */
  async start(): Promise<void> {
    this.#isRunning = true;
    this.#watch();
    await endsWithin(this.look(), LONGEST_WAIT_MS);
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    this.#watch();
    await endsWithin(Promise.all([this.#freeing, this.#tending]), LONGEST_WAIT_MS);
  }

  #watch(): void {
    const isNeeded = this.#isRunning && this.hasStores;
    this.provider.roomKeeper = isNeeded ? this : undefined;
    this.#bytesUntilLook = 0;
    this.#timer?.cancel();
    if (!isNeeded) return;
    this.#timer = this.broker.context.timers.after(LOOK_EVERY_MS, () => {
      this.#watch();
      void this.look();
    }, "roughly");
  }

  /** Measures the disk and the tables, and deletes what must go. It never rejects. */
  async look(): Promise<void> {
    if (!this.#isRunning || !this.hasStores) return;
    this.#tending ??= this.#tend().finally(() => this.#tending = undefined);
    // A disk that hangs must not keep `max_bytes` from being heeded.
    await Promise.all([this.#makeRoom(), this.#tending]);
  }

  /** Data that has waited for a day may yield from now on. */
  waitEnded(): void {
    this.#tablesDue.at = -Infinity;
    if (this.provider.roomKeeper === this) this.#lookAtWrite(0);
    void this.look();
  }

  /** Keeps the database below a size from now on, and resolves when it has done what it can. */
  async limitForBackups(bytes: number): Promise<void> {
    this.#meter.largestBackedUp = bytes;
    await this.#freeing;
    await this.#makeRoom();
  }

  /** Returns true if the subject would have to yield now, were it not for the day's wait. */
  needsRoomOf(subject: string): boolean {
    const store = this.#stores.find(({ data }) => data.subject === subject);
    if (store === undefined) return false;
    const { size, data: { wanted: { yieldAboveBytes = Infinity } } } = store;
    const bounds = [...this.#meter.bounds(), ...this.#ownBound(store)];
    return (size?.bytes ?? 0) > yieldAboveBytes || lackOf(bounds, HISTORY.begin).bytes > 0;
  }

  submitted(bytes: number, rows: PublishEntry["rows"] = []): void {
    for (const { data: { place } } of this.#bounded) {
      const isOwn = rows.some((row) => row.kind === "append" && row.store.channel === place!.name);
      if (isOwn) this.#meter.sentTo(place!.name, bytes);
    }
    this.#tablesDue.bytes += bytes;
    if ((this.#bytesUntilLook -= bytes) <= 0) this.#lookAtWrite(bytes);
  }

  refusedForRoom(by: "limit" | "disk"): void {
    queueMicrotask(() => {
      if (!this.#isRunning) return;
      if (by === "disk") this.#meter.refusedAt ??= usedBytes(this.provider.statistics());
      void this.#makeRoom();
    });
  }

  #lookAtWrite(nextBytes: number): void {
    const ofProvider = [...this.#meter.bounds(nextBytes)];
    const mayYield = this.#stores.filter((store) => this.#mayYield(store));
    const ofChannels = this.#bounded.filter((store) => mayYield.includes(store))
      .flatMap((store) => [...this.#ownBound(store, nextBytes)]);
    const bounds = [...ofProvider, ...ofChannels];
    const spare = -lackOf(bounds, HISTORY.begin).bytes;
    const least = mayYield.length > 0 ? BETWEEN_LOOKS.least : BETWEEN_LOOKS.withoutOldData;
    this.#bytesUntilLook = Math.max(least, spare / MOST_GROWTH);
    if (mayYield.length === 0) return;
    if (this.provider.kind === "sqlite") void this.#meter.measure();
    if (spare >= 0) return;
    const freed = this.#makeRoom();
    if (this.#isHolding || !bounds.some(isUrgent) || !this.provider.publishAfter) return;
    this.#isHolding = true;
    const held = endsWithin(freed, LONGEST_WAIT_MS).then(() => void (this.#isHolding = false));
    this.provider.publishAfter(held);
  }

  #ownBound({ data }: YieldingStore, nextBytes = 0): Iterable<RoomBound> {
    const applied = this.broker.retention.limits.of(data.subject);
    return this.#meter.ofChannel(data.place!.name, data.room?.(applied), nextBytes);
  }

  get #now(): number {
    return toMilliseconds(this.broker.context.clock.wall());
  }

  #mayYield({ data, exhaustedAt }: YieldingStore): boolean {
    return this.broker.retention.limits.of(data.subject).yieldAfterMs !== undefined &&
      Math.abs(this.#now - exhaustedAt) >= ASK_AGAIN_MS;
  }

  /** It begins after the running write, and never rejects. */
  #makeRoom(): Promise<void> {
    return this.#freeing ??= Promise.resolve().then(() => this.#free()).finally(() => {
      this.#freeing = this.#meter.refusedAt = undefined;
      this.#bytesUntilLook = 0;
      // The note is a publish, so it cannot be part of what publishes wait for.
      void this.yielded.store();
    });
  }

  async #free(): Promise<void> {
    for (const store of this.#bounded) {
      await this.#yieldTo([store], () => this.#ownBound(store), HISTORY);
    }
    const { history = [], values = [] } = Object.groupBy(
      this.#stores,
      ({ data }) => data.place!.kind === "latest" ? "values" : "history",
    );
    if (await this.#yieldTo(history, () => this.#meter.bounds(), HISTORY)) return;
    await this.#yieldValues(values);
  }

  /** Values yield only to the bounds to which they make a real difference. */
  async #yieldValues(stores: readonly YieldingStore[]): Promise<void> {
    const bounds = () => Array.from(this.#meter.bounds(), forValues);
    if (lackOf(bounds(), VALUES.begin).bytes <= 0) return;
    let bytes = 0;
    for (const store of stores) if (this.#mayYield(store)) bytes += await this.#weigh(store);
    const helped = [...this.#meter.bounds()].filter((bound) => bytes >= usefulBytesFor(bound));
    const causes = new Set(helped.map(({ cause }) => cause));
    await this.#yieldTo(stores, () => bounds().filter(({ cause }) => causes.has(cause)), VALUES);
  }

  /** A shortage can last, and must not have the values read at each write. */
  async #weigh(store: YieldingStore): Promise<number> {
    const at = this.#now;
    if (store.weight && Math.abs(at - store.weight.at) < ASK_AGAIN_MS) return store.weight.bytes;
    const bytes = await weighOldValues(store.data, at).catch((error) => {
      this.#failed(store, error);
      return Infinity;
    });
    store.weight = { bytes, at };
    if (bytes === 0) store.exhaustedAt = at;
    return bytes;
  }

  /** Returns false if these stores cannot free enough. */
  async #yieldTo(
    stores: readonly YieldingStore[],
    bounds: () => Iterable<RoomBound>,
    { begin, end }: typeof HISTORY,
  ): Promise<boolean> {
    if (!this.#isRunning) return true;
    const { bytes, cause } = lackOf(bounds(), begin);
    return bytes <= 0 || await this.#delete(stores, cause!, () => lackOf(bounds(), end).bytes);
  }

  async #delete(
    stores: readonly YieldingStore[],
    cause: RoomCause,
    lacking: (removed: number) => number,
  ): Promise<boolean> {
    const configured = this.#stores;
    const able = stores.filter((store) => this.#mayYield(store));
    const isEnough = await deleteOldestFirst(able, {
      now: () => this.#now,
      // A reload may have written a period.
      lacking: (removed) => this.#isRunning && this.#stores === configured ? lacking(removed) : 0,
      deleted: (store, count, before) => {
        store.size?.removed(count);
        store.weight = undefined;
        this.yielded.add(store.data, cause, before);
      },
      failed: (store, error) => this.#failed(store, error),
    });
    if (!isEnough) { for (const store of able) store.exhaustedAt = this.#now; }
    return isEnough;
  }

  /** Does what needs reads, and can therefore be slow. */
  async #tend(): Promise<void> {
    await this.#meter.measure();
    await this.#freeing;
    await this.#makeRoom();
    const stores = this.#stores;
    const isSet = this.#now >= EARLIEST_TRUE_TIME;
    if (this.#markedWith !== isSet) {
      this.#markedWith = isSet;
      for (const store of stores) {
        if (this.#isRunning) await store.old.markUndated().catch((e) => this.#failed(store, e));
      }
    }
    const limits = stores.map(({ data }) => data.wanted.yieldAboveBytes ?? Infinity);
    const { at, bytes } = this.#tablesDue;
    const isDue = bytes >= WRITTEN_A_MEASURE * Math.min(...limits);
    if (!isDue && Math.abs(this.#now - at) < ASK_AGAIN_MS) return;
    this.#tablesDue = { at: this.#now, bytes: 0 };
    for (const store of stores) await this.#cutTable(store).catch((e) => this.#failed(store, e));
    await this.yielded.store();
  }

  async #cutTable(store: YieldingStore): Promise<void> {
    const { provider } = this;
    const { size, data: { subject, wanted: { yieldAboveBytes: wanted } } } = store;
    if (!this.#isRunning || size === undefined || wanted === undefined) return;
    // The scans of SQLite need a thread, which a small database is spared.
    if (provider.kind === "sqlite" && usedBytes(provider.statistics()) < wanted / 2) return;
    await size.measure(provider.ingest(), wanted);
    const { yieldAboveBytes: limit = Infinity } = this.broker.retention.limits.of(subject);
    if (size.bytes <= limit) return;
    const lacking = (rows: number) => size.bytes - rows * size.rowBytes - TABLE_CUT_TO * limit;
    await this.#delete([store], "table", lacking);
  }

  #failed({ data }: YieldingStore, error: unknown): void {
    if (!this.#isRunning) return;
    this.broker.context.log.error("a retention sweep failed; it runs again at its next turn", {
      channel: data.subject,
      error: errorText(error),
    });
  }
}
