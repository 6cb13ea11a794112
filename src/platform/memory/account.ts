/**
 * Enforces `broker.limits.memory`, the memory limit of the whole process.
 *
 * The broker measures the process itself, so no allocation can escape the limit. Each part of the
 * broker also estimates its own memory use. These estimates only decide whose work is refused
 * first.
 *
 * The state depends on the fraction of the limit that is in use:
 *
 * - `normal`: below 0.70
 * - `short`, from 0.70: caches are dropped, and garbage is collected
 * - `slowing`, from 0.80: connections that send a lot are read more slowly
 * - `refusing`, from 0.85: new work for the largest memory users is refused
 * - `full`, from 1: all new work is refused, except small requests of small memory users, which are
 *   accepted up to 1.05
 *
 * The states before `full` begin earlier if `keepRoom` needs that.
 */
import type { Clock } from "../time/clock.ts";
import type { Timer, Timers } from "../time/timers.ts";
import { MemoryGauge } from "./gauge.ts";
import { type Holdings, measureHoldings, type MemoryHolder, type OwnerKind } from "./holders.ts";
import { LargestUsers } from "./largest.ts";
import type { MemoryReading, ProcessMemory } from "./process_memory.ts";

export const MEMORY_STATES = ["normal", "short", "slowing", "refusing", "full"] as const;
type MemoryState = typeof MEMORY_STATES[number];

const BEGINS_AT = [0, 0.7, 0.8, 0.85, 1];
const [NORMAL, SHORT, SLOWING, REFUSING, FULL] = BEGINS_AT.keys();

/** A state ends only this far below its threshold, which keeps it from flapping. */
const HYSTERESIS = 0.02;

/**
 * A reserved peak must not get other clients refused, so the threshold for `full` rises by the
 * reserved amount, but never by more than this fraction of the limit.
 */
const MOST_RESERVED_PEAK = 0.04;

/**
 * Small requests are accepted up to this multiple of the limit, so that the other clients keep
 * working after a few heavy ones have filled the memory.
 */
const SMALL_WORK_UNTIL = 1.05;
const SMALL_WORK_BYTES = 4 * 1024;

/** At this fraction of the memory limit, the broker refuses all owners but the very small ones. */
const ALL_ARE_LARGE_AT = 0.9;

/** If no owner is large, nobody is refused before memory is full, so holders shrink only from here. */
const SHRINK_AT_LATEST = 0.95;

/**
 * Owners are throttled only if together they use at least this fraction of the memory limit,
 * because less would save almost nothing. The same minimum applies to a whole holder.
 */
const LEAST_CAUSE = 0.01;

/** At most this fraction of the limit is kept free. */
const MOST_KEPT = 1 / 3;

/**
 * Kept room always leaves this fraction of the limit for work, beyond what the idle broker needs.
 * The task that it is kept for may exceed the limit by as much, also because refusals can begin late.
 */
const KEPT_ROOM_SLACK = 0.1;
const MOST_IDLE_BYTES = 130 * 1024 * 1024;

/** That task exceeds the limit only within this fraction of the machine's or container's memory. */
const MOST_OF_AVAILABLE = 0.95;

const MEASURE_EVERY_BYTES = 512 * 1024;
/** While memory is not short, this fraction of it may pass between measurements, if that is more. */
const MEASURE_EVERY_SHARE = 1 / 1024;

/** An idle broker does not run this timer. */
const MEASURE_EVERY_MS = 250;

/**
 * When memory is low, the broker slows down reading from its sockets. At the reduced rate, all
 * connections together would need this many milliseconds to fill the whole memory limit.
 */
const SLOW_FILL_MS = 20_000;

/**
 * Socket reads below this size are never delayed when memory is low, so that acknowledgements and
 * low-volume publishers keep working.
 */
const SMALL_READ_BYTES = 4 * 1024;
const LONGEST_REST_MS = 2_000;

export const NO_MEMORY = "the broker is near its memory limit (broker.limits.memory)";

export interface Reservation {
  /** A second call does nothing. */
  readonly release: () => void;
}

interface MemoryAccountOptions {
  /** The limit of resident memory in bytes. */
  readonly limit: number;
  readonly process: ProcessMemory;
  readonly clock: Pick<Clock, "monotonic">;
  readonly timers: Timers;
  changed(status: MemoryStatus): void;
  trimFailed(error: unknown): void;
}

export interface MemoryStatus extends MemoryReading {
  readonly state: MemoryState;
  readonly limit: number;
}

/**
 * Tracks the memory use of the process and refuses new work near the memory limit. It refuses
 * nothing until `enforce` is called.
 */
export class MemoryAccount {
  readonly refused = new Map<string, number>();
  readonly #holders = new Set<MemoryHolder>();
  #options: MemoryAccountOptions | undefined;
  #gauge: MemoryGauge | undefined;
  #level = NORMAL;
  #untilMeasure = MEASURE_EVERY_BYTES;
  #timer: Timer | undefined;
  #largest: LargestUsers | undefined;
  /** The monotonic time at which the list of the largest memory users must be recomputed. */
  #chooseAt = 0;
  /** The highest estimate of the broker's total memory use since the last cleanup, in bytes. */
  #counted = 0;
  /** The fill at which holders last shrank. What they have freed shows only after the next cleanup. */
  #shrunkAt = 0;
  /** The monotonic time at which the last pause in reading from connections ends. */
  #readAgainAt = 0;
  readonly #reserved = { bytes: 0, onHeap: 0 };
  readonly #kept = { bytes: 0, tasks: 0, mostFill: 1 };

  /** Resolves when the first measurement, and any cleanup that it started, has finished. */
  async enforce(options: MemoryAccountOptions): Promise<void> {
    this.#options = options;
    this.#gauge = new MemoryGauge(options.limit, BEGINS_AT[SHORT], options.process, options.clock, {
      dropCaches: () => this.#holders.forEach((holder) => holder.drop?.()),
      cleaned: (failure) => {
        if (failure !== undefined) options.trimFailed(failure);
        this.#counted = this.#chooseAt = this.#shrunkAt = 0;
        this.#judge(true);
      },
    });
    this.#measure();
    await this.#gauge.cleaning;
  }

  /** Returns a function that removes the registration. */
  add(holder: MemoryHolder): () => void {
    this.#holders.add(holder);
    return () => void this.#holders.delete(holder);
  }

  /** Counts memory that was allocated for work that cannot be refused. */
  grew(bytes: number): void {
    if ((this.#untilMeasure -= bytes) <= 0) this.#measure();
  }

  /** `holder` is the part of the broker that would keep the bytes. */
  admits(holder: string, bytes: number, kind: OwnerKind, name: string): boolean {
    this.grew(bytes);
    if (this.#level < REFUSING) return true;
    const hasRoom = this.#level < FULL ||
      bytes < SMALL_WORK_BYTES && this.#gauge!.pressure < SMALL_WORK_UNTIL;
    return hasRoom && !this.isLarge(holder, kind, name) || this.#refuse(holder);
  }

  /**
   * When memory is low, only a client that is among the largest memory users is refused. Others are
   * accepted even at the limit, because delivering messages frees memory.
   */
  admitsReceiver(holder: string, bytes: number, kind: OwnerKind, name: string): boolean {
    this.grew(bytes);
    return this.#level < REFUSING || !this.isLarge(holder, kind, name) || this.#refuse(holder);
  }

  isLarge(holder: string, kind: OwnerKind, name: string): boolean {
    return this.#largest?.include(holder, kind, name) ?? false;
  }

  /**
   * For a large, short-lived task. Returns undefined if there is not enough memory. `onHeap` is how
   * many of the bytes are JavaScript objects and strings, and not buffers.
   */
  reserve(
    holder: string,
    bytes: number,
    kind: OwnerKind,
    name: string,
    onHeap = bytes,
  ): Reservation | undefined {
    if (!this.hasRoom(bytes, onHeap)) return void this.#refuse(holder);
    return this.#reserve(holder, bytes, kind, name, onHeap);
  }

  /**
   * Stops backlogs early enough to leave `bytes` for `reserveKept`, in place of any earlier amount.
   * Returns false, and keeps nothing, if that would take too much of the limit.
   * @param available the memory of the machine or container, above which the process is killed
   */
  keepRoom(bytes: number, available = Infinity): boolean {
    const gauge = this.#gauge;
    if (gauge === undefined) return true;
    const { limit, reading } = gauge;
    const fits = bytes <= MOST_KEPT * limit;
    this.#kept.bytes = fits ? bytes : 0;
    this.#kept.mostFill = Math.min(1 + KEPT_ROOM_SLACK, MOST_OF_AVAILABLE * available / limit);
    gauge.ceiling = Infinity;
    if (this.#kept.bytes > 0) {
      const held = this.holdings().holders.reduce((sum, holder) => sum + holder.bytes, 0);
      const idle = Math.min(reading.resident - held, MOST_IDLE_BYTES);
      gauge.ceiling = Math.max(limit - bytes, idle + KEPT_ROOM_SLACK * limit);
    }
    this.#measure();
    return fits;
  }

  get keptBytes(): number {
    return this.#kept.bytes;
  }

  /** Like `reserve`, for a task of the broker that `keepRoom` was called for. It needs no heap. */
  reserveKept(holder: string, bytes: number, name: string): Reservation | undefined {
    const gauge = this.#gauge;
    if (gauge === undefined) return this.reserve(holder, bytes, "broker", name, 0);
    const kept = this.#kept;
    const fits = this.hasRoom(bytes, 0) || kept.tasks === 0 && bytes <= kept.bytes &&
        gauge.fillWith(this.#reserved.bytes + bytes, 0) <= kept.mostFill;
    if (!fits) return void this.#refuse(holder);
    let reservation: Reservation | undefined = this.#reserve(holder, bytes, "broker", name, 0);
    if (kept.tasks++ === 0) gauge.residentBeforeUse = gauge.reading.resident;
    return {
      release: () => {
        if (reservation === undefined) return;
        reservation.release();
        reservation = undefined;
        if (--kept.tasks === 0) gauge.residentBeforeUse = Infinity;
        // The last measurement may include the memory that the task has just freed.
        this.#measure();
      },
    };
  }

  #reserve(
    holder: string,
    bytes: number,
    kind: OwnerKind,
    name: string,
    onHeap: number,
  ): Reservation {
    const reserved = this.#reserved;
    const reservation: MemoryHolder = { name: holder, measure: (add) => add(bytes, kind, name) };
    this.#holders.add(reservation);
    reserved.bytes += bytes;
    reserved.onHeap += onHeap;
    return {
      release: () => {
        if (!this.#holders.delete(reservation)) return;
        reserved.bytes -= bytes;
        reserved.onHeap -= onHeap;
      },
    };
  }

  /**
   * Returns true if work that will need `bytes` may begin, while other work that has begun will
   * need `expected` bytes. Nothing is reserved.
   */
  admitsBeside(holder: string, bytes: number, expected: number, onHeap = 0): boolean {
    return this.hasRoom(bytes + expected, onHeap, expected === 0) || this.#refuse(holder);
  }

  /**
   * Returns whether `reserve` would succeed now. If not, it starts to free memory. `alone` is false
   * if the bytes are for more than one piece of work.
   */
  hasRoom(bytes: number, onHeap = bytes, alone = true): boolean {
    const gauge = this.#gauge;
    if (gauge === undefined) return true;
    this.grew(bytes);
    const reserved = this.#reserved;
    // Only one piece of work may use the last room, because other clients go on meanwhile.
    const most = alone && reserved.bytes === 0 ? 1 : BEGINS_AT[SLOWING];
    const fits = () => gauge.fillWith(reserved.bytes + bytes, reserved.onHeap + onHeap) <= most;
    // No cleanup can make room if the reservations alone would exceed the limit.
    if (!fits() && reserved.bytes + bytes < gauge.limit) gauge.collectNow();
    return fits();
  }

  /**
   * Returns the running cleanup if work finds no room, which that cleanup may make. A publish waits
   * for it before it is refused. The parameters are those of `hasRoom`, and the promise never rejects.
   */
  cleanupFor(bytes: number, onHeap: number, alone = true): Promise<void> | undefined {
    return this.hasRoom(bytes, onHeap, alone) ? undefined : this.#gauge!.cleaning;
  }

  fits(bytes: number, onHeap: number): boolean {
    return (this.#gauge?.fillWith(bytes, onHeap) ?? 0) <= 1 + HYSTERESIS;
  }

  /** Whether any memory is reserved. Reserved memory is expected to become free soon. */
  get reserving(): boolean {
    return this.#reserved.bytes > 0;
  }

  /**
   * Returns how many milliseconds a connection must wait before it handles a socket read of `bytes`
   * bytes.
   */
  restAfter(bytes: number): number {
    this.grew(bytes);
    const gauge = this.#gauge;
    if (bytes < SMALL_READ_BYTES || gauge === undefined) return 0;
    // Garbage counts here too. Otherwise fast input would pass every state during one cleanup.
    if (this.#level < SLOWING && gauge.measuredFill < BEGINS_AT[SLOWING]) return 0;
    const now = this.#options!.clock.monotonic();
    const ownMs = gauge.slope * bytes / gauge.capacity * SLOW_FILL_MS;
    const restMs = Math.min(Math.max(0, this.#readAgainAt - now) + ownMs, LONGEST_REST_MS);
    this.#readAgainAt = now + restMs;
    return Math.floor(restMs);
  }

  /** A cache must not grow while memory is short. */
  get short(): boolean {
    return this.#level >= SHORT;
  }

  get slowing(): boolean {
    return this.#level >= SLOWING;
  }

  /** The bytes that the process may use, within the limit and the heap. */
  get capacity(): number {
    return this.#gauge?.capacity ?? Infinity;
  }

  get full(): boolean {
    return this.#level === FULL;
  }

  /** Returns undefined if no memory limit is enforced. */
  status(): MemoryStatus | undefined {
    const gauge = this.#gauge;
    if (gauge === undefined) return undefined;
    gauge.measure();
    this.#judge();
    return this.#status;
  }

  get #status(): MemoryStatus {
    const { reading, limit } = this.#gauge!;
    return { ...reading, limit, state: MEMORY_STATES[this.#level] };
  }

  holdings(): Holdings {
    return measureHoldings(this.#holders);
  }

  #giveUp(): void {
    for (const holder of [...this.#holders]) holder.giveUp?.();
  }

  #refuse(holder: string): false {
    this.refused.set(holder, (this.refused.get(holder) ?? 0) + 1);
    return false;
  }

  #measure(): void {
    this.#untilMeasure = MEASURE_EVERY_BYTES;
    const gauge = this.#gauge;
    if (gauge === undefined) return;
    const before = gauge.reading.resident;
    gauge.measure();
    this.#judge();
    if (gauge.measuredFill < BEGINS_AT[SHORT]) {
      this.#untilMeasure = Math.max(MEASURE_EVERY_BYTES, gauge.capacity * MEASURE_EVERY_SHARE);
    }
    // A small request can start work that grows later, so growth is followed until it ends.
    if (gauge.reading.resident > before + MEASURE_EVERY_BYTES) this.#measureLater();
  }

  #measureLater(): void {
    this.#timer ??= this.#options!.timers.after(MEASURE_EVERY_MS, () => {
      this.#timer = undefined;
      this.#measure();
    });
  }

  /** `cleaned` is true if every thread has just collected its garbage. */
  #judge(cleaned = false): void {
    const { pressure: fill, limit } = this.#gauge!;
    // Reserved work ends soon. Its peak is no reason to refuse every other client.
    const peak = Math.min(this.#reserved.bytes / limit, MOST_RESERVED_PEAK);
    const before = this.#level;
    this.#level = BEGINS_AT.findLastIndex((begins, level) =>
      fill >= begins - (level <= before ? HYSTERESIS : 0) + (level === FULL ? peak : 0)
    );
    const beginsToRefuse = before < REFUSING && this.#level >= REFUSING;
    if (beginsToRefuse && !cleaned && this.#gauge!.awaitsCleanup()) this.#level = SLOWING;
    if (this.#level > before) this.#chooseAt = 0;
    if (this.#level < SLOWING) this.#largest = undefined;
    else {
      this.#chooseLargest();
      if (this.#level >= REFUSING) this.#shrink(fill);
      this.#measureLater();
    }
    if (this.#level !== before) this.#options!.changed(this.#status);
  }

  #shrink(fill: number): void {
    const from = this.#largest!.isEmpty ? SHRINK_AT_LATEST : BEGINS_AT[REFUSING] - HYSTERESIS;
    if (fill < from || fill < this.#shrunkAt + HYSTERESIS) return;
    const bytes = (fill - (this.#shrunkAt || from - 2 * HYSTERESIS)) * this.capacity;
    this.#shrunkAt = fill;
    this.#options!.timers.after(0, () => this.#holders.forEach((holder) => holder.shrink?.(bytes)));
  }

  #chooseLargest(): void {
    const { clock } = this.#options!;
    const gauge = this.#gauge!;
    const began = clock.monotonic();
    if (this.#largest !== undefined && began < this.#chooseAt) return;
    const holdings = measureHoldings(
      this.#holders.values().filter(({ drop, shrink }) => !drop && !shrink),
    );
    // The fuller the process is, the more owners count as large: first half, and finally all.
    const progress = (gauge.pressure - BEGINS_AT[REFUSING]) /
      (ALL_ARE_LARGE_AT - BEGINS_AT[REFUSING]);
    const share = 0.5 + Math.max(0, progress) / 2;
    const leastBytes = LEAST_CAUSE * gauge.capacity;
    this.#largest = new LargestUsers(holdings, share, leastBytes);
    // Asking the holders may take a twentieth of the time at most.
    this.#chooseAt = began + Math.max(MEASURE_EVERY_MS / 5, 20 * (clock.monotonic() - began));
    // The caller may be in the middle of writing to a connection that a holder would close.
    if (this.#level >= REFUSING) this.#options!.timers.after(0, () => this.#giveUp());
    const counted = holdings.holders.reduce((sum, { bytes }) => sum + bytes, 0);
    // Memory that the holders have given up is garbage until a cleanup runs.
    if (counted < this.#counted - 2 * leastBytes) gauge.cleanSoon();
    this.#counted = Math.max(this.#counted, counted);
  }
}

export const memory = new MemoryAccount();
