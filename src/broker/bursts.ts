import type { Limits } from "../config/configuration.ts";
import { Fifo } from "../platform/fifo.ts";
import type { Timer, Timers } from "../platform/timers.ts";
import type { Message, Offset } from "../storage/record.ts";

/**
 * The number of bytes that a client may have to read from the kernel's socket buffers before the
 * broker notices any progress. Linux lets these buffers grow to 4 MiB and reports them writable
 * only when a third is free.
 */
export const UNSEEN_BYTES = 2 * 1024 * 1024;

/**
 * Returns the time in ms that a client reading at `limits.slowest_reader` needs for `bytes` in the
 * kernel's socket buffers.
 */
export function readingMs(bytes: number, slowestReader: number | undefined): number {
  return slowestReader === undefined ? 0 : 1_000 * Math.min(bytes, UNSEEN_BYTES) / slowestReader;
}

/**
 * The interval in ms at which the broker checks that the reader of a queue with borrowed memory
 * makes progress. `limits.write_timeout` is used if that is shorter.
 */
const CHECK_MS = 5_000;

/**
 * The estimated memory overhead of a queued message, in bytes. `PLACE_BYTES` is the overhead of
 * each queue entry that refers to it.
 */
const MESSAGE_BYTES = 256;
const PLACE_BYTES = 80;

/**
 * Returns how many bytes a queue may borrow without a new sign that its client is reading. The
 * amount is smaller if `limits.slowest_reader` is off.
 */
function trustedBytes({ burstBytes, slowestReader }: Limits): number {
  return Math.max(8 * 1024 * 1024, burstBytes / (slowestReader === undefined ? 8 : 2));
}

/**
 * Identifies a queued message: either the message object in memory, or its offset in the broadcast
 * log.
 */
type BurstKey = Message | Offset;

/** The reader of a delivery queue: one session, or all members of a shared group together. */
export interface Taker {
  readonly connected: boolean;
  /** A counter that changes whenever a delivery is sent or acknowledged. */
  readonly progress: number;
  /**
   * True if the client may be reading although the broker sees no progress, because it has
   * acknowledged a message before or its socket buffer is full.
   */
  readonly mayBeReading: boolean;
}

/**
 * A queue of pending deliveries that is limited by `limits.session_queue_bytes` and may borrow
 * burst memory above that limit.
 */
export interface Borrower {
  readonly length: number;
  /**
   * The number of bytes by which the queue exceeds its limit. It is zero or negative within the
   * limit.
   */
  readonly excess: number;
  /** Drops the oldest delivery, counts the drop, and calls `Loan.taken`. */
  dropOldest(): void;
}

/**
 * The memory pool of `limits.burst_bytes`. Sessions and shared groups borrow from it to queue
 * deliveries above their own limits while their clients keep reading. A message counts once,
 * however many queues hold it. Publishers are never slowed down.
 */
export class Bursts {
  readonly loans = new Set<Loan>();
  readonly #waiters = new Map<BurstKey, number>();
  #bytes = 0;

  constructor(readonly limits: Limits, readonly timers: Timers) {}

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Updates the pool's usage when one more queue (`by` is 1) or one queue fewer (`by` is -1) holds
   * the message above its limit.
   */
  count(key: BurstKey, bytes: number, by: 1 | -1): void {
    const before = this.#waiters.get(key) ?? 0;
    if (before + by === 0) this.#waiters.delete(key);
    else this.#waiters.set(key, before + by);
    const alone = before === 0 || before + by === 0;
    this.#bytes += by * (PLACE_BYTES + (alone ? bytes + MESSAGE_BYTES : 0));
  }

  /**
   * Drops deliveries until the pool is within `limits.burst_bytes`. The queues that have borrowed
   * most shrink first, by a sixteenth at a time, so that the search for them is rarely needed.
   */
  makeRoom(): void {
    while (this.#bytes > this.limits.burstBytes) {
      let largest = 0;
      for (const { lent } of this.loans) largest = Math.max(largest, lent);
      for (const loan of this.loans) loan.shrink(largest * 15 / 16);
    }
  }
}

/**
 * Enforces the size limit of one delivery queue. While the queue's client keeps reading, the newest
 * deliveries may borrow from the burst pool instead of forcing old ones out.
 */
export class Loan {
  readonly #keys = new Fifo<BurstKey>();
  readonly #sizes = new Fifo<number>();
  #lent = 0;
  #largest = 0;
  #checkTimer: Timer | undefined;
  /** The value of `taker.progress` when the reader was found to have stopped reading. */
  #stoppedAt = -1;
  /**
   * The value of `taker.progress` when the queue last grew. `#onTrust` counts the bytes added since
   * that value last changed.
   */
  #seenAt = -1;
  #onTrust = 0;

  /**
   * `overhead` is the number of bytes that each delivery counts towards the queue's limit, in
   * addition to its size.
   */
  constructor(
    private readonly bursts: Bursts,
    private readonly list: Borrower,
    private readonly taker: Taker,
    private readonly overhead: number,
  ) {}

  get lent(): number {
    return this.#lent;
  }

  /**
   * True if the queue may grow above its limit. If the connection breaks during a burst, the queue
   * keeps its borrowed memory until the next progress check.
   */
  get granted(): boolean {
    const { taker, bursts: { limits } } = this;
    if (this.#lent > 0) {
      return taker.progress !== this.#seenAt ||
        this.#onTrust < trustedBytes(limits);
    }
    return limits.burstBytes > 0 && taker.connected &&
      taker.progress !== this.#stoppedAt;
  }

  /**
   * Called when a delivery of `bytes` was added to a queue that is above its limit. Borrows memory
   * for it, or drops the oldest deliveries.
   */
  added(key: BurstKey, bytes: number): void {
    const { bursts, granted, lent, taker: { progress } } = this;
    if (!granted && lent === 0) return this.#enforceLimit();
    if (progress !== this.#seenAt) this.#onTrust = 0;
    this.#seenAt = progress;
    this.#onTrust += bytes + PLACE_BYTES;
    this.#keys.push(key);
    this.#sizes.push(bytes);
    this.#lent += bytes + this.overhead;
    this.#largest = Math.max(this.#largest, bytes);
    bursts.count(key, bytes, 1);
    if (this.#checkTimer === undefined) {
      bursts.loans.add(this);
      this.#watch(0);
    }
    if (!granted) this.shrink(Math.max(lent, trustedBytes(bursts.limits)));
    bursts.makeRoom();
  }

  /**
   * Called when the queue has become shorter. Returns to the pool the memory of the deliveries that
   * now fit within the queue's limit.
   */
  taken(): void {
    const { list } = this;
    while (this.#lent > 0) {
      const rest = this.#lent - this.#sizes.peek()! - this.overhead;
      if (rest < list.excess && this.#keys.length <= list.length) return;
      this.#repay();
    }
  }

  /**
   * Drops the oldest deliveries until at most `most` bytes are borrowed. The newest delivery is
   * never dropped.
   */
  shrink(most: number): void {
    while (this.#lent > most) {
      if (this.list.length > 1 && this.list.excess > 0) this.list.dropOldest();
      else this.#repay();
    }
  }

  #repay(): void {
    const bytes = this.#sizes.shift()!;
    this.#lent -= bytes + this.overhead;
    this.bursts.count(this.#keys.shift()!, bytes, -1);
    if (this.#lent > 0) return;
    this.bursts.loans.delete(this);
    this.#checkTimer?.cancel();
    this.#checkTimer = undefined;
    this.#largest = 0;
  }

  #enforceLimit(): void {
    const { list } = this;
    while (list.excess > 0 && list.length > 1) list.dropOldest();
  }

  /**
   * Checks the reader's progress periodically, and takes back the borrowed memory if it has
   * stopped. `stalledMs` adds up check intervals and not clock time, so that a pause of the broker
   * itself does not count against the reader.
   */
  #watch(stalledMs: number): void {
    const { taker, bursts: { limits, timers } } = this;
    const checkMs = Math.min(CHECK_MS, limits.writeTimeoutMs ?? CHECK_MS);
    const { progress } = taker;
    this.#checkTimer = timers.after(checkMs, () => {
      if (taker.progress !== progress) return this.#watch(0);
      const unseen = taker.mayBeReading ? UNSEEN_BYTES : this.#largest;
      if (taker.connected && stalledMs < readingMs(unseen, limits.slowestReader)) {
        return this.#watch(stalledMs + checkMs);
      }
      this.#stoppedAt = progress;
      this.shrink(0);
    });
  }
}
