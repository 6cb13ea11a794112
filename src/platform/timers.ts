import type { Clock } from "./clock.ts";
import { Heap } from "./heap.ts";

/** The longest delay a native timer takes; a longer one would fire at once. */
const LONGEST_NATIVE_DELAY_MS = 2 ** 31 - 1;

/** One armed timer. `cancel` after it fired is a no-op. */
export interface Timer {
  cancel(): void;
}

/**
 * Every deadline of the broker, in one heap on the monotonic clock, over one native timer: delays of
 * months are legal, and a step of the wall clock moves nothing.
 */
export interface Timers {
  /** Runs `fire` once, `delayMs` from now (rounded up to whole milliseconds; negative counts as 0). */
  after(delayMs: number, fire: () => void): Timer;
  /** Cancels everything; later calls of `after` arm nothing. */
  stop(): void;
}

class HeapEntry implements Timer {
  heapIndex = -1;
  constructor(
    private readonly owner: HeapTimers,
    readonly due: number,
    readonly order: number,
    readonly fire: () => void,
  ) {}

  cancel(): void {
    this.owner.remove(this);
  }
}

export class HeapTimers implements Timers {
  /** Timers that have fired since the start, and the sum of how late they were. */
  fired = 0;
  lateMs = 0;
  readonly #heap = new Heap<HeapEntry>((a, b) =>
    a.due < b.due || a.due === b.due && a.order < b.order
  );
  #order = 0;
  #native: ReturnType<typeof setTimeout> | undefined;
  #nativeDue = Infinity;
  #stopped = false;

  /** `onError` hears of a callback that threw: one faulty timer must not stop the others. */
  constructor(
    private readonly clock: Clock,
    private readonly onError: (error: unknown) => void,
  ) {}

  after(delayMs: number, fire: () => void): Timer {
    const due = this.clock.monotonic() + Math.max(0, Math.ceil(delayMs));
    const entry = new HeapEntry(this, due, this.#order++, fire);
    if (this.#stopped) return entry;
    this.#heap.add(entry);
    this.#arm();
    return entry;
  }

  stop(): void {
    this.#stopped = true;
    this.#heap.clear();
    this.#disarm();
  }

  /** @internal */
  remove(entry: HeapEntry): void {
    this.#heap.remove(entry);
    if (this.#heap.first === undefined) this.#disarm();
  }

  /** Fires what is due. Called by the native timer; tests with a manual clock call it themselves. */
  runDue(): void {
    const now = this.clock.monotonic();
    while (this.#heap.first !== undefined && this.#heap.first.due <= now) {
      const entry = this.#heap.first;
      this.remove(entry);
      this.fired++;
      this.lateMs += now - entry.due;
      try {
        entry.fire();
      } catch (error) {
        this.onError(error);
      }
    }
    this.#arm();
  }

  #arm(): void {
    const due = this.#heap.first?.due;
    if (due === undefined) return;
    if (this.#native !== undefined && this.#nativeDue <= due) return;
    this.#disarm();
    const delay = Math.min(
      Math.max(0, Math.ceil(due - this.clock.monotonic())),
      LONGEST_NATIVE_DELAY_MS,
    );
    this.#nativeDue = due;
    this.#native = setTimeout(() => {
      this.#native = undefined;
      this.#nativeDue = Infinity;
      this.runDue();
    }, delay);
  }

  #disarm(): void {
    if (this.#native !== undefined) clearTimeout(this.#native);
    this.#native = undefined;
    this.#nativeDue = Infinity;
  }
}
