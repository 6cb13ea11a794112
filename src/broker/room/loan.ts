import type { Limits } from "../../config/configuration.ts";
import { Fifo } from "../../platform/collections/fifo.ts";
import type { Timer } from "../../platform/time/timers.ts";
import { type BurstKey, type Bursts, PLACE_BYTES, readingMs, UNSEEN_BYTES } from "../bursts.ts";
import type { SubscriberLossCause } from "../drops/tally.ts";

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
  /** Only a queue of stored messages has it. */
  readonly owed?: object;
  /** True if the oldest delivery has QoS 0. Fresh ones are worth more, so no room is borrowed for it. */
  readonly oldestIsExpendable?: boolean;
  /** For queues that share a limit. The `bytes` of borrowed room are negative when it is returned. */
  raiseLimit?(bytes: number): void;
  /** Drops all expired deliveries instead, if there are any. It must call `Loan.taken`. */
  dropOldest(cause: SubscriberLossCause): void;
}

/**
 * Enforces the size limit of one delivery queue. Its excess goes into the burst buffer while the reader
 * reads, and only what would then be dropped goes into borrowed room, which also serves absent readers.
 *
 * ```
 * within limit --- grows, reader connected ---> bursting --- reader stalls or is gone,
 *   |                                             ^  |       or the buffer is full
 *   |                        grows, reader reads  |  v
 *   +------------- grows, reader away -------> borrowing --- recalled ---> drops its oldest
 *                                               ^  ^
 * start -- it grew while the reader was away ---+  |
 *   +--> restored --- grows, and the reader stays away too long
 * ```
 *
 * A queue that may not borrow drops instead. Each state ends when the queue is back within its limit.
 * They can overlap, and the burst buffer is then left first, so a queue uses no more of it than it would
 * without borrowed room.
 */
export class Loan {
  inBurstBuffer = 0;
  borrowed = 0;
  readonly #keys = new Fifo<BurstKey>();
  readonly #sizes = new Fifo<number>();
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
  /** The excess at the start, while the queue is restored and may grow. */
  #restoredExcess: number | undefined;

  /** `overhead` is the extra bytes that each delivery counts towards the size limit. */
  constructor(
    private readonly bursts: Bursts,
    private readonly list: Borrower,
    readonly reader: BurstReader,
    private readonly overhead: number,
  ) {}

  get memoryBytes(): number {
    return LOAN_PLACE_BYTES * this.#keys.length;
  }

  get borrowedMessages(): number {
    const { list, borrowed, bursts: { limits } } = this;
    return list.length * borrowed /
      (limits.sessionQueueBytes + borrowed + Math.max(0, list.excess));
  }

  /** What the queue borrows, if its reader has stopped reading. */
  get borrowedByStalled(): number {
    return this.reader.progress === this.#stoppedAt ? this.borrowed : 0;
  }

  get isStored(): boolean {
    return this.list.owed !== undefined;
  }

  /**
   * A queue may start to use the burst buffer only while its client is connected, or if it was restored.
   * If the client then disconnects, the queue may go on until the next check finds no progress.
   */
  get granted(): boolean {
    const { reader, bursts: { limits } } = this;
    if (this.inBurstBuffer > 0) {
      return reader.progress !== this.#seenAt ||
        this.#onTrust < trustedBytes(limits);
    }
    return limits.burstBytes > 0 && (reader.connected || this.#restoredExcess !== undefined) &&
      reader.progress !== this.#stoppedAt;
  }

  /**
   * Called at the broker's start for a queue that may have been above its limit. It keeps its
   * messages, and may grow until its client returns. One that is larger than the burst buffer may not,
   * or repeated restarts would let it grow without end.
   * @param isLoan true if it passed its limit while the reader was away
   */
  restored(isLoan: boolean): void {
    if (isLoan) this.#borrowAgain();
    const { excess } = this.list;
    if (excess <= this.bursts.limits.burstBytes) this.#restoredExcess = Math.max(0, excess);
  }

  /** Lets the budget recall a restored queue's room. A queue far beyond the budget was a burst. */
  #borrowAgain(): void {
    const { list, bursts: { room, limits } } = this;
    const bytes = Math.floor(Math.min(list.excess, room.mostForOne, room.left));
    if (bytes > 0 && list.excess - bytes <= limits.sessionQueueBytes) this.#borrow(bytes);
  }

  /** Called when a delivery of `bytes` was added to a queue that is above its size limit. */
  added(key: BurstKey, bytes: number): void {
    const { bursts, granted, inBurstBuffer: before, reader: { progress } } = this;
    if (!granted && before === 0) {
      const refusal = this.#refusal;
      return refusal ? this.dropTo(0, refusal) : this.#borrowRest();
    }
    if (progress !== this.#seenAt) this.#onTrust = 0;
    this.#seenAt = progress;
    this.#onTrust += bytes + PLACE_BYTES;
    this.#keys.push(key);
    this.#sizes.push(bytes);
    this.inBurstBuffer += bytes + this.overhead;
    this.#largest = Math.max(this.#largest, bytes);
    bursts.count(key, bytes, 1);
    if (this.#checkTimer === undefined) {
      bursts.users.add(this);
      this.#watch(0);
    }
    const restored = this.#restoredExcess ?? 0;
    if (!granted) this.shrinkBurst(Math.max(before, trustedBytes(bursts.limits) + restored));
    bursts.makeRoom();
  }

  /** Called when the delivery queue has become shorter. */
  taken(): void {
    const { list } = this;
    if (list.excess + this.borrowed <= 0) this.#restoredExcess = undefined;
    while (this.inBurstBuffer > 0) {
      const rest = this.inBurstBuffer - this.#sizes.peek()! - this.overhead;
      if (rest < list.excess && this.#keys.length <= list.length) return;
      this.#leaveBuffer();
    }
    if (this.borrowed === 0) return;
    const unused = list.length === 0 ? this.borrowed : Math.min(this.borrowed, -list.excess);
    if (unused > 0) this.#borrow(-unused);
  }

  /** The newest delivery is never dropped. */
  shrinkBurst(most: number): void {
    if (this.inBurstBuffer <= most) return;
    const refusal = this.#refusal;
    while (this.inBurstBuffer > most) {
      if (refusal && this.list.length > 1 && this.list.excess > 0) this.list.dropOldest(refusal);
      else this.#leaveBuffer();
    }
    if (refusal === undefined) this.#borrowRest();
  }

  /** Drops the oldest messages, until the queue borrows at most `most` bytes. */
  recall(most: number, cause: SubscriberLossCause): void {
    if (this.borrowed <= most) return;
    const ofBurst = Math.max(this.list.excess, this.inBurstBuffer);
    this.#borrow(most - this.borrowed);
    this.dropTo(ofBurst, cause);
  }

  dropTo(excess: number, cause: SubscriberLossCause): void {
    while (this.list.excess > excess && this.list.length > 1) this.list.dropOldest(cause);
  }

  /** Why the queue may not borrow, or undefined if it may. */
  get #refusal(): SubscriberLossCause | undefined {
    const { list, bursts: { room } } = this;
    return room.mostForOne === 0 || list.oldestIsExpendable ? "queue_full" : undefined;
  }

  /** Borrows room for all that neither the limit nor the burst buffer covers. */
  #borrowRest(): void {
    const { bursts: { room }, borrowed: before } = this;
    const missing = this.list.excess - this.inBurstBuffer;
    if (missing <= 0) return;
    this.#borrow(missing);
    this.recall(room.mostForOne, "queue_full");
    room.makeRoom(this.isStored ? this.borrowed - before : 0);
  }

  #borrow(bytes: number): void {
    this.borrowed += bytes;
    this.list.raiseLimit?.(bytes);
    this.bursts.room.count(this, bytes);
  }

  #leaveBuffer(): void {
    const bytes = this.#sizes.shift()!;
    this.inBurstBuffer -= bytes + this.overhead;
    this.bursts.count(this.#keys.shift()!, bytes, -1);
    if (this.inBurstBuffer > 0) return;
    this.bursts.users.delete(this);
    this.#checkTimer?.cancel();
    this.#checkTimer = undefined;
    this.#largest = 0;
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
      this.#stoppedAt = progress;
      this.shrinkBurst(0);
    });
  }

  /** Returns how long the client may make no progress. */
  #patienceMs(): number {
    const { reader } = this;
    const restored = this.#restoredExcess;
    if (reader.connected) {
      // The broker does not store whether a client has acknowledged anything.
      const unseen = reader.mayBeReading || restored !== undefined ? UNSEEN_BYTES : this.#largest;
      return readingMs(unseen, this.bursts.limits.slowestReader);
    }
    if (restored === undefined) return 0;
    // After a kill, an abandoned queue is a little above its limit too, since its last drops were
    // not stored. It must not fill the storage, so the long wait ends when the excess has doubled.
    return this.inBurstBuffer > restored ? RETURN_MS.least : RETURN_MS.most;
  }
}
