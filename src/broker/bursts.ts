import type { Limits } from "../config/configuration.ts";
import { Fifo } from "../platform/fifo.ts";
import type { Timer, Timers } from "../platform/timers.ts";
import type { Message, Offset } from "../storage/record.ts";

/**
 * What a reader may have to take out of the system's socket buffers before the broker sees any of it:
 * Linux lets them grow to 4 MiB and reports room only when a third is free.
 */
export const UNSEEN_BYTES = 2 * 1024 * 1024;

/** The time that `limits.slowest_reader` needs for `bytes` which the system has taken. */
export function readingMs(bytes: number, slowestReader: number | undefined): number {
  return slowestReader === undefined ? 0 : 1_000 * Math.min(bytes, UNSEEN_BYTES) / slowestReader;
}

/** A borrower is looked at this often, or every `limits.write_timeout` where that is shorter. */
const LOOK_MS = 5_000;

/** Memory of a waiting message beside its size, and of each place in a list that it has. */
const MESSAGE_BYTES = 256;
const PLACE_BYTES = 80;

/** What may be borrowed between two signs of reading; less where no allowance is made for slow readers. */
function trustedBytes({ burstBytes, slowestReader }: Limits): number {
  return Math.max(8 * 1024 * 1024, burstBytes / (slowestReader === undefined ? 8 : 2));
}

/** A message in memory, or its offset in the broadcast log. */
type BurstKey = Message | Offset;

/** Who takes deliveries: a session, or the members of a group together. */
export interface Taker {
  readonly connected: boolean;
  /** Changes whenever a delivery leaves or is acknowledged. */
  readonly progress: number;
  /** It may be reading without the broker seeing it: it has acknowledged before, or its socket is full. */
  readonly mayBeReading: boolean;
}

/** A list of waiting deliveries that `limits.session_queue_bytes` bounds. */
export interface Borrower {
  readonly length: number;
  /** Bytes above the bound; zero or less within it. */
  readonly excess: number;
  /** Gives up its first delivery, counts it, and calls `Loan.taken`. */
  dropOldest(): void;
}

/**
 * `limits.burst_bytes`: room that all sessions and groups share, for what waits above their own bounds
 * while they read. A message counts once, however many wait for it. No publisher is ever held back.
 */
export class Bursts {
  readonly loans = new Set<Loan>();
  readonly #waiters = new Map<BurstKey, number>();
  #bytes = 0;

  constructor(readonly limits: Limits, readonly timers: Timers) {}

  get bytes(): number {
    return this.#bytes;
  }

  /** One list more, or one less, has the message above its bound. */
  count(key: BurstKey, bytes: number, by: 1 | -1): void {
    const before = this.#waiters.get(key) ?? 0;
    if (before + by === 0) this.#waiters.delete(key);
    else this.#waiters.set(key, before + by);
    const alone = before === 0 || before + by === 0;
    this.#bytes += by * (PLACE_BYTES + (alone ? bytes + MESSAGE_BYTES : 0));
  }

  /** Whoever is furthest behind loses first, a sixteenth at a time, so that the search is rare. */
  makeRoom(): void {
    while (this.#bytes > this.limits.burstBytes) {
      let largest = 0;
      for (const { lent } of this.loans) largest = Math.max(largest, lent);
      for (const loan of this.loans) loan.shrink(largest * 15 / 16);
    }
  }
}

/** Keeps one list within its bound, or borrows for its newest deliveries while its taker reads. */
export class Loan {
  readonly #keys = new Fifo<BurstKey>();
  readonly #sizes = new Fifo<number>();
  #lent = 0;
  #largest = 0;
  #look: Timer | undefined;
  /** The taker's progress when it was found to have stopped. */
  #stoppedAt = -1;
  /** The taker's progress when the list last grew, and what has been added since it was another. */
  #seenAt = -1;
  #onTrust = 0;

  /** `overhead` is what the bound charges for a delivery beside its size. */
  constructor(
    private readonly bursts: Bursts,
    private readonly list: Borrower,
    private readonly taker: Taker,
    private readonly overhead: number,
  ) {}

  get lent(): number {
    return this.#lent;
  }

  /** The list may grow above its bound. A link that breaks in a burst has until the next look. */
  get granted(): boolean {
    const { taker, bursts: { limits } } = this;
    if (this.#lent > 0) {
      return taker.progress !== this.#seenAt ||
        this.#onTrust < trustedBytes(limits);
    }
    return limits.burstBytes > 0 && taker.connected &&
      taker.progress !== this.#stoppedAt;
  }

  /** A delivery of `bytes` was added to the list, which is above its bound. */
  added(key: BurstKey, bytes: number): void {
    const { bursts, granted, lent, taker: { progress } } = this;
    if (!granted && lent === 0) return this.#bound();
    if (progress !== this.#seenAt) this.#onTrust = 0;
    this.#seenAt = progress;
    this.#onTrust += bytes + PLACE_BYTES;
    this.#keys.push(key);
    this.#sizes.push(bytes);
    this.#lent += bytes + this.overhead;
    this.#largest = Math.max(this.#largest, bytes);
    bursts.count(key, bytes, 1);
    if (this.#look === undefined) {
      bursts.loans.add(this);
      this.#watch(0);
    }
    if (!granted) this.shrink(Math.max(lent, trustedBytes(bursts.limits)));
    bursts.makeRoom();
  }

  /** The list is shorter: what has moved within the bound is paid back. */
  taken(): void {
    const { list } = this;
    while (this.#lent > 0) {
      const rest = this.#lent - this.#sizes.peek()! - this.overhead;
      if (rest < list.excess && this.#keys.length <= list.length) return;
      this.#repay();
    }
  }

  /** Drops the oldest deliveries until no more than `most` is lent; the newest one always stays. */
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
    this.#look?.cancel();
    this.#look = undefined;
    this.#largest = 0;
  }

  #bound(): void {
    const { list } = this;
    while (list.excess > 0 && list.length > 1) list.dropOldest();
  }

  /** Looks are counted and not timed: time in which the broker stood still is not the taker's. */
  #watch(stoodMs: number): void {
    const { taker, bursts: { limits, timers } } = this;
    const lookMs = Math.min(LOOK_MS, limits.writeTimeoutMs ?? LOOK_MS);
    const { progress } = taker;
    this.#look = timers.after(lookMs, () => {
      if (taker.progress !== progress) return this.#watch(0);
      const unseen = taker.mayBeReading ? UNSEEN_BYTES : this.#largest;
      if (taker.connected && stoodMs < readingMs(unseen, limits.slowestReader)) {
        return this.#watch(stoodMs + lookMs);
      }
      this.#stoppedAt = progress;
      this.shrink(0);
    });
  }
}
