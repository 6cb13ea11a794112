import type { Limits } from "../../config/configuration.ts";
import { memory } from "../../platform/memory/account.ts";
import { defaultMemoryLimit } from "../../platform/memory/process_memory.ts";
import type { Clock } from "../../platform/time/clock.ts";
import type { Timer, Timers } from "../../platform/time/timers.ts";
import type { Provider } from "../../storage/contract.ts";
import type { SubscriberLossCause } from "../drops/tally.ts";
import { cutLargest, largestOf } from "./cutting.ts";
import type { Loan } from "./loan.ts";
import type { StorageRoom } from "./storage_room.ts";

/** The size to which borrowed room lets one queue or window grow. */
export const LARGEST_BYTES = 16 * 1024 * 1024;

/** The default of `limits.session_queue_bytes`. No shortage takes this much from a session. */
export const USUAL_QUEUE_BYTES = 1024 * 1024;

/** The part of the memory limit that is lent, and that loans may really take in a shortage. */
const SHARE_OF_MEMORY = { usual: 1 / 8, slowing: 1 / 64 };

/** Rows, indexes and the write-ahead log take more of a disk's free space than the messages count. */
const SHARE_OF_DISK = 1 / 4;

/** A start reads all queued messages, so even a large machine lends no more. */
const MOST_BYTES = 256 * 1024 * 1024;

/** Memory and disk can fill without any publish, so a budget that is in use is reviewed this often. */
const REVIEW_MS = 1_000;

/** Less than this waits for the next regular deletion, which saves a commit. */
const FREE_AT_ONCE_BYTES = 64 * 1024;

/** The memory that a message on disk takes for its places in a queue and in the log. */
const STORED_MESSAGE_BYTES = 70;

/** A client that acknowledges in batches asks for room again within this time. */
const LACK_LASTS_MS = 60_000;

/** Cutting all queues to this part of the largest is cheaper than a search for each message. */
export const CUT_TO = 15 / 16;

/**
 * The one budget from which queues and windows borrow with `limits.borrow_queue_room`. It lends only
 * what nobody else needs, and takes it back as memory or the disk fills. A message counts once for
 * each borrower, because queues that are equal today may differ tomorrow.
 */
export class RoomBudget {
  /** What all queues borrow. */
  queueBytes = 0;
  /** What all windows borrow. It cannot be recalled, because their messages have been sent. */
  windowBytes = 0;
  /** The entries of all windows, beyond those that each may always have. */
  windowEntries = 0;
  /** The number of windows that have such entries. */
  largeWindows = 0;
  readonly #borrowers = new Set<Loan>();
  readonly #memoryLimit: number;
  #storedBytes = 0;
  /** What loans have gained beyond their part of the disk. It is negative if more has been recalled. */
  #owedToDisk = 0;
  #storage: StorageRoom | undefined;
  /** The monotonic time at which `storedSize` last kept a window from growing. */
  #storageLackedAt = -Infinity;
  #timer: Timer | undefined;

  constructor(
    private readonly limits: Limits,
    private readonly timers: Timers,
    readonly clock: Clock,
  ) {
    this.#memoryLimit = limits.memory ?? defaultMemoryLimit();
  }

  get lends(): boolean {
    return this.limits.borrowQueueRoom;
  }

  /** True if a session may hold more than is usual. What all hold together is then bounded too. */
  get hasLargeQueues(): boolean {
    return this.lends || this.limits.sessionQueueBytes > USUAL_QUEUE_BYTES;
  }

  get memoryLimit(): number {
    return Math.min(this.#memoryLimit, memory.capacity);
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

  /**
   * The most that windows of stored messages may borrow. Full storage cannot take back what is in
   * flight, so it is what is still free below half of `max_bytes`.
   */
  get storedSize(): number {
    return Math.max(0, -(this.#storage?.beyond(1 / 2) ?? -Infinity));
  }

  /** True if a window has lately wanted more than `storedSize`. */
  get windowLacksStorage(): boolean {
    return this.clock.monotonic() - this.#storageLackedAt < LACK_LASTS_MS;
  }

  /** Call it when a window of stored messages may not borrow. */
  refusedStoredWindow(): void {
    if (this.storedSize < this.sizeInMemory) this.#storageLackedAt = this.clock.monotonic();
  }

  /** True if the disk of the sessions' provider has too little room for the next writes. */
  get isDiskFull(): boolean {
    return (this.#storage?.lackingOnDisk ?? 0) > 0;
  }

  /** The most that one queue may borrow. */
  get mostForOne(): number {
    return this.lends ? Math.max(0, LARGEST_BYTES - this.limits.sessionQueueBytes) : 0;
  }

  useStorage(storage: StorageRoom): void {
    this.#storage = storage;
    storage.watch(() => this.#review());
  }

  /** Returns about how much of the disk of `provider` is borrowed. A shared message is stored once. */
  onDiskOf(provider: Provider): number {
    const storage = this.#storage;
    if (provider !== storage?.provider || provider.diskRoom === undefined) return 0;
    return Math.min(this.#storedBytes, storage.log.store.bytes());
  }

  /** Returns what is not lent, which is negative if too much is. */
  get left(): number {
    return Math.max(0, this.size - this.windowBytes) - this.queueBytes;
  }

  /** Call it after `borrower.borrowed` has changed by `bytes`. */
  count(borrower: Loan, bytes: number): void {
    this.queueBytes += bytes;
    if (borrower.isStored) this.#storedBytes += bytes;
    if (borrower.borrowed === 0) return void this.#borrowers.delete(borrower);
    this.#borrowers.add(borrower);
    this.#reviewLater();
  }

  /**
   * Recalls room from the largest borrowers, until no more is lent than may be. A database file never
   * shrinks, so a recall gives others on its disk nothing. There, only their total stops growing.
   * @param grown what a stored loan has just gained
   */
  makeRoom(grown = 0): void {
    while (this.queueBytes > 0 && this.left < 0) {
      recallFromLargest([...this.#borrowers], this.size < MOST_BYTES ? "low_memory" : "queue_full");
    }
    if (this.#storedBytes === 0) return;
    // From now on, each publish causes a review.
    this.#storage?.beyond(1);
    const provider = this.#storage?.provider;
    if (grown > 0 && provider?.diskRoom !== undefined) {
      const beyond = this.onDiskOf(provider) - SHARE_OF_DISK * provider.diskRoom.free;
      this.#owedToDisk += Math.max(0, Math.min(grown, beyond));
    }
    if (this.#owedToDisk <= 0) return;
    const stored = this.#storedLoans;
    const most = this.#storedBytes - this.#owedToDisk;
    while (this.#storedBytes > most) recallFromLargest(stored, "disk_full", FREE_AT_ONCE_BYTES);
    this.#owedToDisk = Math.max(this.#storedBytes - most, -FREE_AT_ONCE_BYTES * stored.length);
    if (this.#storage!.freeing >= FREE_AT_ONCE_BYTES) this.#storage!.free();
  }

  get #storedLoans(): Loan[] {
    return [...this.#borrowers].filter(({ isStored }) => isStored);
  }

  #review(): void {
    this.makeRoom();
    const storage = this.#storage!;
    const lacking = this.#storedBytes > 0 ? storage.lackingOnDisk : 0;
    if (lacking === 0) return;
    const wanted = lacking > storage.freeing ? lacking + FREE_AT_ONCE_BYTES : 0;
    const missing = () => wanted - storage.freeing;
    cutLargest(this.#storedLoans, borrowedBy, missing, (loan, to) => loan.recall(to, "disk_full"));
    storage.free(true);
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
      if (part < bytes) borrower.recall(Math.floor(borrower.borrowed * part / bytes), "low_memory");
      left -= part;
    }
  }

  #isOnDisk({ isStored }: Loan): boolean {
    return isStored && this.#storage?.provider.kind !== "memory";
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
      this.#review();
      if (memory.slowing) {
        this.returnMemory([...this.#borrowers].filter((each) => !this.#isOnDisk(each)));
      }
      if (this.queueBytes > 0) this.#reviewLater();
    }, "roughly");
  }
}

const borrowedBy = ({ borrowed }: Loan) => borrowed;

function recallFromLargest(loans: readonly Loan[], cause: SubscriberLossCause, step = Infinity) {
  const largest = largestOf(loans, borrowedBy);
  const most = Math.floor(Math.max(CUT_TO * largest, largest - step));
  for (const loan of loans) loan.recall(most, cause);
}
