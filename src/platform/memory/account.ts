/**
 * Enforces `broker.limits.memory`, the one limit for the whole process.
 *
 * The account measures the process to learn how full it is, so no allocation can escape the limit.
 * The holders only estimate their sizes. Their estimates decide whose work is refused first.
 *
 *     fill   0 ......... 0.70 ....... 0.80 ........ 0.85 ............. 1
 *     state    normal       short        slowing       refusing           full
 *
 * - `short`: caches are dropped, and garbage is collected
 * - `slowing`: connections that send much are read more slowly
 * - `refusing`: new work for the largest users of memory is refused
 * - `full`: all new work is refused, except small work of small users up to a fill of 1.05
 */
import type { Clock } from "../clock.ts";
import type { Timer, Timers } from "../timers.ts";
import { MemoryGauge } from "./gauge.ts";
import { type Holdings, measureHoldings, type MemoryHolder, type OwnerKind } from "./holders.ts";
import { LargestUsers } from "./largest.ts";
import type { MemoryReading, ProcessMemory } from "./process_memory.ts";

export const MEMORY_STATES = ["normal", "short", "slowing", "refusing", "full"] as const;
export type MemoryState = typeof MEMORY_STATES[number];

/** The fill at which each state begins, in the order of `MEMORY_STATES`. */
const BEGINS_AT = [0, 0.7, 0.8, 0.85, 1];
const [NORMAL, SHORT, SLOWING, REFUSING, FULL] = BEGINS_AT.keys();

/** A state ends only this far below its beginning, so that the state does not flap. */
const HYSTERESIS = 0.02;

/** While memory is reserved, the state `full` begins later by at most this share of the limit. */
const MOST_RESERVED_PEAK = 0.04;

/**
 * Up to this fill, the state `full` admits small work of owners that are no large users. Other
 * clients can push the process over its limit until the next cleanup ends.
 */
const SMALL_WORK_UNTIL = 1.05;
const SMALL_WORK_BYTES = 4 * 1024;

/** From this fill on, every owner that holds a noticeable amount counts as a large user. */
const ALL_ARE_LARGE_AT = 0.9;

/** A group of owners with less than this share of the limit is never the cause of a shortage. */
const LEAST_CAUSE = 0.01;

/** The process is measured again after this many bytes of new work. */
const MEASURE_EVERY_BYTES = 512 * 1024;

/** The interval of measurements while memory grows or is short. An idle broker has no timer. */
const MEASURE_EVERY_MS = 250;

/** While reading is slowed, all connections together need this long to send the limit's bytes. */
const SLOW_FILL_MS = 20_000;

/** Smaller reads are never slowed, so that acknowledgements and modest publishers go on. */
const SMALL_READ_BYTES = 4 * 1024;
const LONGEST_REST_MS = 2_000;

/** The reason that clients get when the broker refuses work for lack of memory. */
export const NO_MEMORY = "the broker is near its memory limit (broker.limits.memory)";

/** Memory that was set aside for one large piece of work. */
export interface Reservation {
  /** Gives the memory back. A second call does nothing. */
  readonly release: () => void;
}

export interface MemoryAccountOptions {
  /** The limit of resident memory in bytes. */
  readonly limit: number;
  readonly process: ProcessMemory;
  readonly clock: Pick<Clock, "monotonic">;
  readonly timers: Timers;
  /** Called after the state has changed. */
  changed(status: MemoryStatus): void;
  /** Called if freed memory could not be returned to the operating system. */
  trimFailed(error: unknown): void;
}

/** The limit and the current memory use of the process. */
export interface MemoryStatus extends MemoryReading {
  readonly state: MemoryState;
  readonly limit: number;
}

/** The account of the process's memory. It refuses nothing until `enforce` is called. */
export class MemoryAccount {
  /** The number of requests that were refused for lack of memory, by holder. */
  readonly refused = new Map<string, number>();
  readonly #holders = new Set<MemoryHolder>();
  #options: MemoryAccountOptions | undefined;
  #gauge: MemoryGauge | undefined;
  #level = NORMAL;
  #untilMeasure = MEASURE_EVERY_BYTES;
  #timer: Timer | undefined;
  #largest: LargestUsers | undefined;
  /** The monotonic time at which the largest users must be chosen again. */
  #chooseAt = 0;
  /** The most bytes that the holders have counted since the last cleanup. */
  #counted = 0;
  /** The monotonic time at which the slowed connections have all finished their rests. */
  #readAgainAt = 0;
  readonly #reserved = { bytes: 0, onHeap: 0 };

  /** Starts to enforce a limit. Resolves when the state reflects the memory that is in use. */
  async enforce(options: MemoryAccountOptions): Promise<void> {
    this.#options = options;
    this.#gauge = new MemoryGauge(options.limit, BEGINS_AT[SHORT], options.process, options.clock, {
      dropCaches: () => this.#holders.forEach((holder) => holder.drop?.()),
      cleaned: (failure) => {
        if (failure !== undefined) options.trimFailed(failure);
        this.#counted = this.#chooseAt = 0;
        this.#judge();
      },
    });
    this.#measure();
    await this.#gauge.cleaning;
  }

  /** Registers a holder or a cache. Returns a function that removes the registration. */
  add(holder: MemoryHolder): () => void {
    this.#holders.add(holder);
    return () => void this.#holders.delete(holder);
  }

  /** Tells the account that about `bytes` were allocated for work that cannot be refused. */
  grew(bytes: number): void {
    if ((this.#untilMeasure -= bytes) <= 0) this.#measure();
  }

  /** Returns whether new work may add about `bytes` to the memory of an owner in a holder. */
  admits(holder: string, bytes: number, kind: OwnerKind, name: string): boolean {
    this.grew(bytes);
    if (this.#level < REFUSING) return true;
    const hasRoom = this.#level < FULL ||
      bytes < SMALL_WORK_BYTES && this.#gauge!.pressure < SMALL_WORK_UNTIL;
    return hasRoom && !this.isLarge(holder, kind, name) || this.#refuse(holder);
  }

  /**
   * Returns whether a client may connect or subscribe. Receivers free memory, so they are admitted
   * even when memory is full. They are refused only if they are among the largest users themselves.
   */
  admitsReceiver(holder: string, bytes: number, kind: OwnerKind, name: string): boolean {
    this.grew(bytes);
    return this.#level < REFUSING || !this.isLarge(holder, kind, name) || this.#refuse(holder);
  }

  /** Returns whether memory is near the limit and the owner is among its largest users. */
  isLarge(holder: string, kind: OwnerKind, name: string): boolean {
    return this.#largest?.include(holder, kind, name) ?? false;
  }

  /**
   * Sets memory aside for large work that ends soon. Returns undefined if there is no room.
   * @param onHeap how many of the bytes are JavaScript objects and strings, and not buffers
   */
  reserve(
    holder: string,
    bytes: number,
    kind: OwnerKind,
    name: string,
    onHeap = bytes,
  ): Reservation | undefined {
    if (!this.hasRoom(bytes, onHeap)) return void this.#refuse(holder);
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

  /** Returns whether `reserve` would succeed now. If not, it starts to free memory. */
  hasRoom(bytes: number, onHeap = bytes): boolean {
    const gauge = this.#gauge;
    if (gauge === undefined) return true;
    this.grew(bytes);
    const reserved = this.#reserved;
    // Only one piece of work may use the last room, because other clients go on meanwhile.
    const most = reserved.bytes === 0 ? 1 : BEGINS_AT[SLOWING];
    const fits = () => gauge.fillWith(reserved.bytes + bytes, reserved.onHeap + onHeap) <= most;
    // No cleanup can make room if the reservations alone would exceed the limit.
    if (!fits() && reserved.bytes + bytes < gauge.limit) gauge.collectNow();
    return fits();
  }

  /** Returns whether reserved bytes still fit beside the memory that is in use now. */
  fits(bytes: number, onHeap: number): boolean {
    return (this.#gauge?.fillWith(bytes, onHeap) ?? 0) <= 1 + HYSTERESIS;
  }

  /** Whether any memory is reserved. Reserved memory is expected to become free soon. */
  get reserving(): boolean {
    return this.#reserved.bytes > 0;
  }

  /**
   * Counts bytes that were read from a connection. Returns the time in milliseconds that the
   * connection must wait before it handles them. Small reads never wait.
   */
  restAfter(bytes: number): number {
    this.grew(bytes);
    const gauge = this.#gauge;
    if (bytes < SMALL_READ_BYTES || gauge === undefined) return 0;
    // Garbage counts here too. Otherwise fast input would pass every state during one cleanup.
    if (this.#level < SLOWING && gauge.fillWith(0, 0) < BEGINS_AT[SLOWING]) return 0;
    const now = this.#options!.clock.monotonic();
    const ownMs = bytes / gauge.capacity * SLOW_FILL_MS;
    const restMs = Math.min(Math.max(0, this.#readAgainAt - now) + ownMs, LONGEST_REST_MS);
    this.#readAgainAt = now + restMs;
    return Math.floor(restMs);
  }

  /** Whether memory is near the limit. A cache must not grow while memory is short. */
  get short(): boolean {
    return this.#level >= SHORT;
  }

  /** Whether all new work is refused. */
  get full(): boolean {
    return this.#level === FULL;
  }

  /** Measures the process and returns the result. Returns undefined if no limit is enforced. */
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

  /** Asks every holder how much memory it holds, and for whom. */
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
    // A small request can start work that grows later, so growth is followed until it ends.
    if (gauge.reading.resident > before + MEASURE_EVERY_BYTES) this.#measureLater();
  }

  #measureLater(): void {
    this.#timer ??= this.#options!.timers.after(MEASURE_EVERY_MS, () => {
      this.#timer = undefined;
      this.#measure();
    });
  }

  /** Derives the state from the fill, and keeps the choice of the largest users up to date. */
  #judge(): void {
    const { pressure: fill, limit } = this.#gauge!;
    // Reserved work ends soon. Its peak is no reason to refuse every other client.
    const peak = Math.min(this.#reserved.bytes / limit, MOST_RESERVED_PEAK);
    const before = this.#level;
    this.#level = BEGINS_AT.findLastIndex((begins, level) =>
      fill >= begins - (level <= before ? HYSTERESIS : 0) + (level === FULL ? peak : 0)
    );
    if (this.#level > before) this.#chooseAt = 0;
    if (this.#level < SLOWING) this.#largest = undefined;
    else {
      this.#chooseLargest();
      this.#measureLater();
    }
    if (this.#level !== before) this.#options!.changed(this.#status);
  }

  #chooseLargest(): void {
    const { clock } = this.#options!;
    const gauge = this.#gauge!;
    const began = clock.monotonic();
    if (this.#largest !== undefined && began < this.#chooseAt) return;
    const holdings = measureHoldings(this.#holders.values().filter(({ drop }) => !drop));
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

/** The one account of the process. */
export const memory = new MemoryAccount();
