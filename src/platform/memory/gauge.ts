import type { Clock } from "../clock.ts";
import type { MemoryReading, ProcessMemory } from "./process_memory.ts";

/**
 * The share of the runtime's heap limit that counts as completely full. The rest is for garbage,
 * and for the temporary objects that the next start needs to load the same data.
 */
const USABLE_HEAP = 0.75;

/** The most garbage that a measurement is assumed to contain, as a part of the fill. */
const ASSUMED_GARBAGE = 0.05;

/** From this fill on, a growing heap is collected at once, before its garbage causes a refusal. */
const COLLECT_AT_ONCE_FROM = 0.85;

/** A cleanup runs again when the fill has grown by this much since the last cleanup. */
const GROWTH_PER_CLEANUP = 0.04;

/** From this fill on, growth starts a cleanup even if the last cleanup was very recent. */
const CLEAN_AT_ONCE_FROM = 0.95;

/** The time between two cleanups is normally at least this many times the last pause. */
const PAUSES_BETWEEN_CLEANUPS = 4;

/** While memory stays short without growing, the time between cleanups doubles within this range. */
const RETRY_MS = { first: 1_000, last: 30_000 };

/**
 * Measures how full the process is. The fill is 1 when resident memory is at the limit, or when the
 * heap is at its usable size.
 *
 * A measurement includes garbage, which is no reason to refuse a client. So a high measurement
 * first starts a cleanup, which drops caches, collects garbage and releases freed memory.
 */
export class MemoryGauge {
  /** The fill without garbage, as far as that is known. */
  #fill = 0;
  reading: MemoryReading;
  /** The cleanup that is running, if any. The promise never rejects. */
  cleaning: Promise<void> | undefined;
  #cleanedAt = -Infinity;
  #pauseMs = 0;
  /** The size of the heap after the last collection. */
  #collectedHeap = 0;
  #retryMs = RETRY_MS.first;

  /**
   * @param cleanFrom the fill from which cleanups run
   * @param events `dropCaches` is called before a cleanup, and `cleaned` after it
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

  /** The number of bytes that the process can use in the tighter of its two limits. */
  get capacity(): number {
    return Math.min(this.limit, this.reading.heapLimit * USABLE_HEAP);
  }

  /**
   * The fill that decisions are based on. Input can be faster than a cleanup, so only a small part
   * of the last measurement is assumed to be garbage.
   */
  get pressure(): number {
    return Math.max(this.#fill, this.fillWith(0, 0) - ASSUMED_GARBAGE);
  }

  /** Returns the fill of the last measurement with more bytes, of which `onHeap` are in the heap. */
  fillWith(bytes: number, onHeap: number): number {
    const { resident, heap, heapLimit } = this.reading;
    return Math.max((resident + bytes) / this.limit, (heap + onHeap) / (heapLimit * USABLE_HEAP));
  }

  /** Measures the process, and starts a cleanup if one is due. */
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
    if (now >= this.#fill + step) {
      this.#retryMs = RETRY_MS.first;
      if (now >= CLEAN_AT_ONCE_FROM) this.#clean();
      else this.cleanSoon();
    } else if (sinceMs >= Math.max(this.#retryMs, this.#pauseMs * PAUSES_BETWEEN_CLEANUPS)) {
      this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS.last);
      this.#clean();
    }
  }

  /** Starts a cleanup, unless the last cleanup was too recent. Returns whether one was started. */
  cleanSoon(): boolean {
    const sinceMs = this.clock.monotonic() - this.#cleanedAt;
    if (this.cleaning || sinceMs < this.#pauseMs * PAUSES_BETWEEN_CLEANUPS) return false;
    this.#clean();
    return true;
  }

  #read(): number {
    this.reading = this.process.read();
    return this.fillWith(0, 0);
  }

  /** Starts a cleanup and collects garbage at once, unless the last cleanup was too recent. */
  collectNow(): void {
    if (this.cleanSoon()) this.#collect();
  }

  /** Collects garbage, and returns the fill afterwards. */
  #collect(): number {
    this.process.collect();
    const fill = this.#read();
    this.#collectedHeap = this.reading.heap;
    return fill;
  }

  #clean(): void {
    const done = (failure?: unknown) => {
      this.cleaning = undefined;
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
