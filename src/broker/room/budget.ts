import type { Limits } from "../../config/configuration.ts";
import { memory } from "../../platform/memory/account.ts";
import { defaultMemoryLimit } from "../../platform/memory/process_memory.ts";
import type { Clock } from "../../platform/time/clock.ts";
import type { Timer, Timers } from "../../platform/time/timers.ts";
import type { StorageRoom } from "./storage_room.ts";

/** The size to which borrowed room lets one queue or window grow. */
export const LARGEST_BYTES = 16 * 1024 * 1024;

/** The default of `limits.session_queue_bytes`. No shortage takes this much from a session. */
export const USUAL_QUEUE_BYTES = 1024 * 1024;

/** The part of the memory limit that is lent, and that loans may really take in a shortage. */
const SHARE_OF_MEMORY = { usual: 1 / 8, slowing: 1 / 64 };

/** A start reads all queued messages, so even a large machine lends no more. */
const MOST_BYTES = 256 * 1024 * 1024;

/** Memory and disk can fill without any publish, so a budget that is in use is reviewed this often. */
const REVIEW_MS = 1_000;

/** Less than this waits for the next regular deletion, which saves a commit. */
const FREE_AT_ONCE_BYTES = 64 * 1024;

/** The memory that a message on disk takes for its places in a queue and in the log. */
const STORED_MESSAGE_BYTES = 70;

export interface RoomBorrower {
  readonly borrowed: number;
  /** About how many messages are in the borrowed room. */
  readonly borrowedMessages: number;
  /** True if its messages take room in the sessions' provider. */
  readonly isStored: boolean;
  /** Drops the oldest messages, until it borrows at most `most` bytes. */
  recall(most: number): void;
}

/**
 * The one budget from which queues and windows borrow with `limits.borrow_queue_room`. It lends only
 * what nobody else needs, and takes it back as memory or storage fills. A message counts once for
 * each borrower, because queues that are equal today may differ tomorrow.
 */
export class RoomBudget {
  /** What all windows borrow. It cannot be recalled, because their messages have been sent. */
  windowBytes = 0;
  /** The entries of all windows, beyond those that each may always have. */
  windowEntries = 0;
  /** The number of windows that have such entries. */
  largeWindows = 0;
  readonly #borrowers = new Set<RoomBorrower>();
  readonly #untilTight = new Map<RoomBorrower, () => void>();
  readonly #memoryLimit: number;
  #queueBytes = 0;
  #storedBytes = 0;
  #storage: StorageRoom | undefined;
  #timer: Timer | undefined;

  constructor(
    private readonly limits: Limits,
    private readonly timers: Timers,
    readonly clock: Clock,
  ) {
    this.#memoryLimit = limits.memory ?? defaultMemoryLimit();
  }

  get lends(): boolean {
    return this.limits.borrowQueueRoom === true;
  }

  /** True if a session may hold more than is usual. What all hold together is then bounded too. */
  get hasLargeQueues(): boolean {
    return this.lends || this.limits.sessionQueueBytes > USUAL_QUEUE_BYTES;
  }

  get memoryLimit(): number {
    return Math.min(this.#memoryLimit, memory.capacity);
  }

  /** What all queues borrow. */
  get queueBytes(): number {
    return this.#queueBytes;
  }

  get size(): number {
    return Math.min(SHARE_OF_MEMORY.usual * this.memoryLimit, MOST_BYTES);
  }

  /** The most that messages in memory may borrow. */
  get sizeInMemory(): number {
    return Math.min(
      this.size,
      memory.slowing ? SHARE_OF_MEMORY.slowing * this.memoryLimit : Infinity,
    );
  }

  /** The most that stored messages may borrow. */
  get storedSize(): number {
    return this.#storage?.bytes ?? Infinity;
  }

  /** The most that one queue may borrow. */
  get mostForOne(): number {
    return this.lends ? Math.max(0, LARGEST_BYTES - this.limits.sessionQueueBytes) : 0;
  }

  useStorage(storage: StorageRoom): void {
    this.#storage = storage;
    storage.watch(() => {
      this.makeRoom();
      if (this.#untilTight.size === 0 || !storage.isTight) return;
      for (const end of this.#untilTight.values()) end();
      this.#untilTight.clear();
      storage.free();
    });
  }

  get isStorageTight(): boolean {
    return this.#storage?.isTight === true;
  }

  /** Calls `end` before storage comes to evict messages. Undefined cancels that. */
  whenStorageIsTight(borrower: RoomBorrower, end: (() => void) | undefined): void {
    if (end === undefined) this.#untilTight.delete(borrower);
    else if (this.#storage?.isTight) end();
    else this.#untilTight.set(borrower, end);
  }

  /** Returns what is not lent, which is negative if too much is. */
  left(isStored: boolean): number {
    const left = Math.max(0, this.size - this.windowBytes) - this.#queueBytes;
    return isStored ? Math.min(left, this.storedSize - this.#storedBytes) : left;
  }

  /** Call it after `borrower.borrowed` has changed by `bytes`. */
  count(borrower: RoomBorrower, bytes: number): void {
    this.#queueBytes += bytes;
    if (borrower.isStored) this.#storedBytes += bytes;
    if (borrower.borrowed === 0) return void this.#borrowers.delete(borrower);
    this.#borrowers.add(borrower);
    this.#reviewLater();
  }

  /** Recalls room from the largest borrowers, until no more is lent than may be. */
  makeRoom(): void {
    while (this.#queueBytes > 0 && this.left(false) < 0) recallFromLargest([...this.#borrowers]);
    if (this.#storedBytes === 0 || this.left(true) >= 0) return;
    const stored = [...this.#borrowers].filter(({ isStored }) => isStored);
    const before = this.#storedBytes;
    while (this.#storedBytes > this.storedSize) recallFromLargest(stored);
    if (before - this.#storedBytes >= FREE_AT_ONCE_BYTES) this.#storage!.free();
  }

  /** Recalls room from those whose loans take the most memory, until all together take little. */
  returnMemory(borrowers = [...this.#borrowers]): void {
    const held = borrowers.map((borrower) => {
      const { borrowed, borrowedMessages } = borrower;
      const bytes = this.#isOnDisk(borrower) ? STORED_MESSAGE_BYTES * borrowedMessages : borrowed;
      return { borrower, bytes };
    }).sort((a, b) => a.bytes - b.bytes);
    let left = SHARE_OF_MEMORY.slowing * this.memoryLimit;
    for (const [index, { borrower, bytes }] of held.entries()) {
      const part = Math.min(bytes, left / (held.length - index));
      if (part < bytes) borrower.recall(Math.floor(borrower.borrowed * part / bytes));
      left -= part;
    }
  }

  #isOnDisk({ isStored }: RoomBorrower): boolean {
    return isStored && !this.#storage?.isMemory;
  }

  /** Call it before the storage is closed. */
  stop(): void {
    this.#timer?.cancel();
    this.#storage?.stop();
  }

  #reviewLater(): void {
    this.#timer ??= this.timers.after(REVIEW_MS, () => {
      this.#timer = undefined;
      this.#storage?.changed();
      this.makeRoom();
      if (memory.slowing) {
        this.returnMemory([...this.#borrowers].filter((each) => !this.#isOnDisk(each)));
      }
      if (this.#queueBytes > 0) this.#reviewLater();
    }, "roughly");
  }
}

/** Cutting all to 15/16 of the largest is cheaper than a search for each message. */
function recallFromLargest(borrowers: readonly RoomBorrower[]): void {
  const largest = borrowers.reduce((most, { borrowed }) => Math.max(most, borrowed), 0);
  for (const borrower of borrowers) borrower.recall(Math.floor(largest * 15 / 16));
}
