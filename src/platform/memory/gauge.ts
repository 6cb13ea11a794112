import type { Clock } from "../time/clock.ts";
import type { MemoryReading, ProcessMemory } from "./process_memory.ts";

/**
 * The heap counts as full at this fraction of its limit. Garbage needs room until it is collected.
 * And after a restart, loading the same data needs extra room for temporary objects.
 */
const USABLE_HEAP = 0.75;

/** The broker assumes that garbage is never more than this fraction of the memory limit. */
const ASSUMED_GARBAGE = 0.05;

/**
 * Above this fraction of the memory limit, heap growth triggers an immediate garbage collection.
 * This prevents the broker from refusing clients only because of uncollected garbage.
 */
const COLLECT_AT_ONCE_FROM = 0.85;

/** The growth since the last cleanup that calls for another, as a fraction of the limit. */
const GROWTH_PER_CLEANUP = 0.04;

/**
 * Above this fraction of the memory limit, the broker skips the usual minimum delay between two
 * memory cleanups.
 */
const CLEAN_AT_ONCE_FROM = 0.95;

/**
 * The minimum time between two memory cleanups, as a multiple of the pause that the last cleanup
 * caused. It limits the time that the broker spends freeing memory.
 */
const PAUSES_BETWEEN_CLEANUPS = 4;

/**
 * Below this fraction of the limit no client is slowed, and a broker may stay there for good. Its
 * cleanups are then much further apart.
 */
const CALM = { below: 0.8, pausesBetweenCleanups: 100 };

/** The delay doubles while memory use stays high but does not grow. */
const RETRY_MS = { first: 1_000, last: 30_000 };

/**
 * Near a ceiling, the fill rises `slope` times as fast as the memory, so that a broker well below it
 * notices nothing. At the ceiling all backlogs have stopped growing. A ceiling never makes memory full.
 */
const CEILING = { fill: 0.9, slope: 2, mostFill: 0.95 };

/**
 * Measures the memory use of the process as a fraction of its limit, called the fill. The fill is 1
 * when resident memory is at the limit, or when the JavaScript heap is at its usable size.
 *
 * A measurement includes garbage, and garbage alone must not make the broker refuse a client. A
 * high measurement therefore first starts a cleanup, which drops caches, collects garbage and
 * releases freed memory.
 */
export class MemoryGauge {
  /** The fill without garbage, as estimated. */
  #fill = 0;
  reading: MemoryReading;
  /** The resident bytes at which backlogs must stop growing, because the room above is kept free. */
  ceiling = Infinity;
  /** While work uses the room above the ceiling, these are the resident bytes before it began. */
  residentBeforeUse = Infinity;
  /** The promise never rejects. */
  cleaning: Promise<void> | undefined;
  #cleanedAt = -Infinity;
  #pauseMs = 0;
  /** The size of the heap after the last garbage collection. */
  #collectedHeap = 0;
  #retryMs = RETRY_MS.first;
  /** The fill when `awaitsCleanup` began to wait for the running cleanup. */
  #awaitedFrom: number | undefined;

  /**
   * @param cleanFrom the fraction of the memory limit above which the gauge tries to free memory
   * @param events `dropCaches` is called before each such cleanup, and `cleaned` after it
   */
  constructor(
    readonly limit: number,
    private readonly cleanFrom: number,
    private readonly process: ProcessMemory,
    private readonly clock: Pick<Clock, "monotonic">,
    private readonly events: { dropCaches(): void; cleaned(failure?: unknown): void },
  ) {
    this.reading = process.read();
  }

  /** The number of bytes that the process may use. */
  get capacity(): number {
    return Math.min(this.limit, this.reading.heapLimit * USABLE_HEAP);
  }

  /**
   * The fill without garbage, which decides whether work is refused. New data can arrive faster
   * than collections run, so the fill after the last collection can be far too low.
   */
  get pressure(): number {
    return Math.max(this.#fill, this.measuredFill - ASSUMED_GARBAGE);
  }

  /** The last measured fill with its garbage. It is raised near the ceiling. */
  get measuredFill(): number {
    const resident = Math.min(this.reading.resident, this.residentBeforeUse);
    const raised = CEILING.fill - CEILING.slope * (this.ceiling - resident) / this.limit;
    return Math.max(this.fillWith(0, 0), Math.min(raised, CEILING.mostFill));
  }

  /** How many times as fast as the memory the fill rises now. */
  get slope(): number {
    return this.measuredFill > this.fillWith(0, 0) ? CEILING.slope : 1;
  }

  /** The last measured fill with `bytes` more bytes, of which `onHeap` are on the heap. */
  fillWith(bytes: number, onHeap: number): number {
    const { resident, heap, heapLimit } = this.reading;
    return Math.max((resident + bytes) / this.limit, (heap + onHeap) / (heapLimit * USABLE_HEAP));
  }

  measure(): void {
    let now = this.#read();
    const heapGrowth = (this.reading.heap - this.#collectedHeap) / this.capacity;
    // Stored data can be far above the limit. The step then follows the size of the process.
    const step = GROWTH_PER_CLEANUP * Math.max(1, this.#fill);
    if (now >= COLLECT_AT_ONCE_FROM && heapGrowth >= step) now = this.#collect();
    if (now < this.cleanFrom || now < this.#fill) this.#fill = now;
    if (now < this.cleanFrom) return;
    if (this.cleaning) return;
    const sinceMs = this.clock.monotonic() - this.#cleanedAt;
    if (now < CALM.below && sinceMs < this.#pauseMs * CALM.pausesBetweenCleanups) return;
    if (now >= this.#fill + step) {
      this.#retryMs = RETRY_MS.first;
      if (now >= CLEAN_AT_ONCE_FROM) this.#clean();
      else this.cleanSoon();
    } else if (sinceMs >= Math.max(this.#retryMs, this.#pauseMs * PAUSES_BETWEEN_CLEANUPS)) {
      this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS.last);
      this.#clean();
    }
  }

  /** Returns true if a cleanup was started. */
  cleanSoon(): boolean {
    const sinceMs = this.clock.monotonic() - this.#cleanedAt;
    if (this.cleaning || sinceMs < this.#pauseMs * PAUSES_BETWEEN_CLEANUPS) return false;
    this.#clean();
    return true;
  }

  /**
   * Starts a cleanup unless one is running, and returns true if refusals can wait for its end. They
   * cannot if memory use has grown much during the wait.
   */
  awaitsCleanup(): boolean {
    if (!this.cleaning) this.#clean();
    const now = this.measuredFill;
    this.#awaitedFrom = Math.min(this.#awaitedFrom ?? now, now);
    return now < this.#awaitedFrom + GROWTH_PER_CLEANUP;
  }

  #read(): number {
    this.reading = this.process.read();
    return this.measuredFill;
  }

  /** Does nothing if the last cleanup was too recent. */
  collectNow(): void {
    if (this.cleanSoon()) this.#collect();
  }

  /** Returns the memory use afterwards, as a fraction of the limit. */
  #collect(): number {
    this.process.collect();
    const fill = this.#read();
    this.#collectedHeap = this.reading.heap;
    return fill;
  }

  #clean(): void {
    const done = (failure?: unknown) => {
      this.cleaning = this.#awaitedFrom = undefined;
      this.#cleanedAt = this.clock.monotonic();
      this.#fill = this.#read();
      this.events.cleaned(failure);
    };
    // The caller may be in the middle of using a cache, so the cleanup begins after it has returned.
    this.cleaning = Promise.resolve().then(() => this.#free()).then(() => done(), done);
  }

  #free(): Promise<void> {
    const began = this.clock.monotonic();
    this.events.dropCaches();
    this.#collect();
    this.#pauseMs = this.clock.monotonic() - began;
    // The heap is exact now. Resident memory is exact only after the freed memory is released.
    this.#fill = Math.max(this.#fill, this.fillWith(-Infinity, 0));
    return this.process.trim();
  }
}
