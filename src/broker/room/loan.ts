import type { Limits } from "../../config/configuration.ts";
import { Fifo } from "../../platform/collections/fifo.ts";
import type { Timer } from "../../platform/time/timers.ts";
import { type BurstKey, type Bursts, PLACE_BYTES, readingMs, UNSEEN_BYTES } from "../bursts.ts";
import type { RoomBorrower } from "./budget.ts";

/**
 * The interval in ms at which the broker checks that a client is still reading. If
 * `limits.write_timeout` is shorter, it is used instead.
 */
const CHECK_MS = 5_000;

/**
 * How long a restored queue may grow while its client is away. Clients back off while the broker is
 * down, some for ten minutes.
 */
const RETURN_MS = { least: 30_000, most: 900_000 };

/** The part of `PLACE_BYTES` that a `Loan` itself holds. */
const LOAN_PLACE_BYTES = 32;

/**
 * Returns how many bytes a delivery queue may grow beyond its size limit while its client shows no
 * sign of reading. The count starts again from zero whenever a delivery is sent or acknowledged.
 */
function trustedBytes({ burstBytes, slowestReader }: Limits): number {
  return Math.max(8 * 1024 * 1024, burstBytes / (slowestReader === undefined ? 8 : 2));
}

/** Whether a restored queue had passed its limit while its client was connected, or away. */
export type BacklogOrigin = "lag" | "absence";

/**
 * The reader of a delivery queue: one session, or all members of a shared subscription together.
 */
export interface BurstReader {
  readonly connected: boolean;
  /** A counter that changes whenever a delivery is sent or acknowledged. */
  readonly progress: number;
  /**
   * True if the client has acknowledged a message before, or if bytes wait to be written to its
   * socket. In both cases, a client that seems stalled may only be slow: the broker cannot see it
   * read from the kernel's buffers. So if the limit `slowestReader` is set, the broker waits longer
   * before it drops that client's queued messages.
   */
  readonly mayBeReading: boolean;
}

/** A queue of pending deliveries whose size limit is `limits.session_queue_bytes`. */
export interface Borrower {
  readonly length: number;
  /**
   * The number of bytes by which the queue exceeds its limit. It is zero or negative within the
   * limit.
   */
  readonly excess: number;
  readonly isStored: boolean;
  /** True if the oldest delivery has QoS 0. Fresh ones are worth more, so no room is borrowed for it. */
  readonly oldestIsExpendable?: boolean;
  /** Moves the limit by `bytes` of borrowed room, which are negative when it is returned. */
  raiseLimit(bytes: number): void;
  /**
   * Drops all expired deliveries instead, if there are any. It must call `Loan.taken`, which returns the
   * freed memory to the shared pool.
   */
  dropOldest(): void;
}

/**
 * Enforces the size limit of one delivery queue. What exceeds it is first `lent` by the pool for bursts.
 * Only what would then be dropped is `borrowed` from the budget, which also serves absent clients. The
 * pool is repaid first, so a queue takes no more of it than it would without the budget.
 */
export class Loan implements RoomBorrower {
  readonly #keys = new Fifo<BurstKey>();
  readonly #sizes = new Fifo<number>();
  #lent = 0;
  #borrowed = 0;
  #largest = 0;
  #checkTimer: Timer | undefined;
  /**
   * The value of `reader.progress` when the broker decided that the client had stopped reading.
   * Until it changes, the client's queue gets no extra memory and must stay within its size limit.
   */
  #stoppedAt = -1;
  /** The value of `reader.progress` when the queue last grew beyond its size limit. */
  #seenAt = -1;
  #onTrust = 0;
  /**
   * The bytes by which the queue exceeded its limit at the broker's start. It is undefined once the
   * queue is back within the limit.
   */
  #restored: number | undefined;
  /** The value of `reader.progress` at the broker's start. */
  #restoredAt = -1;
  #origin: BacklogOrigin = "lag";
  /** True while the borrowed room is only what a start assumed, and may stand for a burst. */
  #assumed = false;

  /** `overhead` is the extra bytes that each delivery counts towards the size limit. */
  constructor(
    private readonly bursts: Bursts,
    private readonly list: Borrower,
    private readonly reader: BurstReader,
    private readonly overhead: number,
  ) {}

  get lent(): number {
    return this.#lent;
  }

  get memoryBytes(): number {
    return LOAN_PLACE_BYTES * this.#keys.length;
  }

  get borrowed(): number {
    return this.#borrowed;
  }

  get borrowedMessages(): number {
    const { list, borrowed, bursts: { limits } } = this;
    return list.length * borrowed /
      (limits.sessionQueueBytes + borrowed + Math.max(0, list.excess));
  }

  get isStored(): boolean {
    return this.list.isStored;
  }

  /**
   * A queue may start to use the pool only while its client is connected, or if it was restored. If
   * the client then disconnects, the queue may go on using the pool until the next periodic check
   * finds no progress.
   */
  get granted(): boolean {
    const { reader, bursts: { limits } } = this;
    if (this.#lent > 0) {
      return reader.progress !== this.#seenAt ||
        this.#onTrust < trustedBytes(limits);
    }
    return limits.burstBytes > 0 && (reader.connected || this.#restored !== undefined) &&
      reader.progress !== this.#stoppedAt;
  }

  /**
   * Called at the broker's start for a queue that may have used the pool before. It keeps all its
   * messages, and may grow until its client returns. A queue that is larger than the pool may not,
   * or repeated restarts would let it grow without end.
   */
  restored(origin: BacklogOrigin): void {
    this.#origin = origin;
    this.#restoredAt = this.reader.progress;
    this.#borrowAgain();
    const { excess } = this.list;
    if (excess <= this.bursts.limits.burstBytes) this.#restored = Math.max(0, excess);
    if (this.bursts.room.lends) this.#yieldToOthers();
  }

  /** Lets the budget recall a restored queue's room. A queue far beyond the budget was a burst. */
  #borrowAgain(): void {
    const { list, bursts: { room, limits } } = this;
    const bytes = Math.floor(Math.min(list.excess, room.mostForOne, room.left(list.isStored)));
    if (bytes <= 0 || list.excess - bytes > limits.sessionQueueBytes) return;
    this.#assumed = true;
    this.#borrow(bytes);
  }

  /** Called when a delivery of `bytes` was added to a queue that is above its size limit. */
  added(key: BurstKey, bytes: number): void {
    const { bursts, granted, lent, reader: { progress } } = this;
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
    if (!granted) this.shrink(Math.max(lent, trustedBytes(bursts.limits) + (this.#restored ?? 0)));
    bursts.makeRoom();
    this.#yieldToOthers();
  }

  /** What a queue holds while the broker waits for its client must not evict the messages of others. */
  #yieldToOthers(): void {
    if (!this.#seemsAbandoned) return;
    this.bursts.room.whenStorageIsTight(this, () => {
      if (!this.#seemsAbandoned) return;
      this.#giveUp();
      this.#enforceLimit();
    });
  }

  /**
   * True if the client has not been back since the start, and its queue filled in its absence, may be
   * in borrowed room, or has doubled its excess.
   */
  get #seemsAbandoned(): boolean {
    const { reader } = this;
    if (reader.connected || reader.progress !== this.#restoredAt) return false;
    return this.#origin === "absence" || this.#assumed || this.#lent > (this.#restored ?? Infinity);
  }

  #giveUp(): void {
    this.#stoppedAt = this.reader.progress;
    this.shrink(0);
  }

  /** Called when the delivery queue has become shorter. */
  taken(): void {
    const { list } = this;
    if (this.#restored !== undefined && list.excess + this.#borrowed <= 0) {
      this.#restored = undefined;
    }
    while (this.#lent > 0) {
      const rest = this.#lent - this.#sizes.peek()! - this.overhead;
      if (rest < list.excess && this.#keys.length <= list.length) return;
      this.#repay();
    }
    if (this.#borrowed === 0) return;
    const unused = list.length === 0 ? this.#borrowed : Math.min(this.#borrowed, -list.excess);
    if (unused > 0) this.#borrow(-unused);
  }

  /** The newest delivery is never dropped. */
  shrink(most: number): void {
    if (this.#lent > most && this.#mayBorrow) {
      while (this.#lent > most) this.#repay();
      return this.#borrowRest();
    }
    while (this.#lent > most) {
      if (this.list.length > 1 && this.list.excess > 0) this.list.dropOldest();
      else this.#repay();
    }
  }

  recall(most: number): void {
    if (this.#borrowed <= most) return;
    const { list } = this;
    const ofBurst = Math.max(list.excess, this.#lent);
    this.#borrow(most - this.#borrowed);
    const isBurst = this.#origin === "lag" || this.reader.connected || this.#lent > 0;
    if (this.#assumed && isBurst) return;
    while (list.excess > ofBurst && list.length > 1) list.dropOldest();
  }

  get #mayBorrow(): boolean {
    const { list, bursts: { room } } = this;
    return room.mostForOne > 0 && !list.oldestIsExpendable &&
      (!list.isStored || room.storedSize > 0);
  }

  /** Borrows room for all that neither the limit nor the pool covers. */
  #borrowRest(): void {
    const { room } = this.bursts;
    const missing = this.list.excess - this.#lent;
    this.#assumed = false;
    if (missing <= 0) return;
    this.#borrow(missing);
    this.recall(room.mostForOne);
    room.makeRoom();
  }

  #borrow(bytes: number): void {
    this.#borrowed += bytes;
    this.list.raiseLimit(bytes);
    this.bursts.room.count(this, bytes);
  }

  #repay(): void {
    const bytes = this.#sizes.shift()!;
    this.#lent -= bytes + this.overhead;
    this.bursts.count(this.#keys.shift()!, bytes, -1);
    if (this.#lent > 0) return;
    this.bursts.loans.delete(this);
    this.bursts.room.whenStorageIsTight(this, undefined);
    this.#checkTimer?.cancel();
    this.#checkTimer = undefined;
    this.#largest = 0;
  }

  #enforceLimit(): void {
    if (this.#mayBorrow) return this.#borrowRest();
    const { list } = this;
    while (list.excess > 0 && list.length > 1) list.dropOldest();
  }

  /**
   * Checks periodically that the client is still reading. If the client has stopped, its queue
   * drops messages until it is back within its size limit.
   * @param stalledMs how long the client has made no progress. It is the sum of the check intervals
   *   instead of clock time, so that a pause of the broker does not count against the client.
   */
  #watch(stalledMs: number): void {
    const { reader, bursts: { limits, timers } } = this;
    const checkMs = Math.min(CHECK_MS, limits.writeTimeoutMs ?? CHECK_MS);
    const { progress } = reader;
    this.#checkTimer = timers.after(checkMs, () => {
      if (this.bursts.stopping) return;
      if (reader.progress !== progress) return this.#watch(0);
      if (stalledMs < this.#patienceMs()) return this.#watch(stalledMs + checkMs);
      this.#giveUp();
    });
  }

  /** Returns how long the client may make no progress. */
  #patienceMs(): number {
    const { reader } = this;
    const restored = this.#restored;
    if (reader.connected) {
      // The broker does not store whether a client has acknowledged anything.
      const unseen = reader.mayBeReading || restored !== undefined ? UNSEEN_BYTES : this.#largest;
      return readingMs(unseen, this.bursts.limits.slowestReader);
    }
    if (restored === undefined) return 0;
    // After a kill, an abandoned queue is a little above its limit too, since its last drops were
    // not stored. It must not fill the storage, so the long wait ends when the excess has doubled.
    return this.#lent > restored ? RETURN_MS.least : RETURN_MS.most;
  }
}
