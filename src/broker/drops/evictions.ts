import type { Timer } from "../../platform/time/timers.ts";
import type { Offset } from "../../storage/record.ts";
import type { Context } from "../context.ts";

/** A search visits every queue, and full storage can evict with every publish. */
export const PAUSE_MS = { least: 100, forEachQueue: 0.05 };

export interface EvictedOffsets {
  readonly all: ReadonlySet<Offset>;
  readonly lowest: Offset;
  readonly highest: Offset;
}

/** A queue of offsets of the broadcast log. */
export interface EvictableQueue {
  /** Reports those of the messages that it has queued as lost. */
  evicted(offsets: EvictedOffsets): void;
  /** Returns false if no message has expired. */
  dropExpired(): boolean;
}

/**
 * Finds whose broadcasts storage has evicted at `max_bytes`, because the log knows only how many wait for
 * each. The offsets stay in the queues, which ask here so that no loss is reported twice.
 */
export class Evictions {
  #unreported = new Set<Offset>();
  readonly #reported = new Set<Offset>();
  #highest: Offset = 0;
  #pause: Timer | undefined;

  constructor(
    private readonly context: Pick<Context, "timers">,
    private readonly queues: () => Iterable<EvictableQueue>,
  ) {}

  /** @param isQueued false for a message that nobody waits for, that has expired, or that is on its way to the queues */
  add(offsets: readonly Offset[], isQueued: (offset: Offset) => boolean): void {
    for (const offset of offsets) {
      this.#highest = Math.max(this.#highest, offset);
      if (isQueued(offset)) this.#unreported.add(offset);
    }
    if (this.#pause === undefined) this.report();
  }

  isReported(offset: Offset): boolean {
    return this.#reported.has(offset);
  }

  /** True if the message was evicted before it expired, whether or not that has been reported yet. */
  isLost(offset: Offset): boolean {
    return this.isReported(offset) || this.#unreported.has(offset);
  }

  /** Takes a message that was not found in the log. Damage has its own alert. */
  isUnreported(offset: Offset): boolean {
    return offset <= this.#highest && !this.isReported(offset);
  }

  /** Call it when nobody waits for the message any more. */
  forget(offset: Offset): void {
    if (offset > this.#highest) return;
    this.#reported.delete(offset);
    this.#unreported.delete(offset);
  }

  report(): void {
    this.#pause?.cancel();
    this.#pause = undefined;
    if (this.#unreported.size === 0) return;
    const offsets = { all: this.#unreported, lowest: Infinity, highest: 0 };
    this.#unreported = new Set();
    for (const offset of offsets.all) {
      this.#reported.add(offset);
      offsets.lowest = Math.min(offsets.lowest, offset);
      offsets.highest = Math.max(offsets.highest, offset);
    }
    let pauseMs = PAUSE_MS.least;
    for (const queue of this.queues()) {
      queue.evicted(offsets);
      pauseMs += PAUSE_MS.forEachQueue;
    }
    this.#pause = this.context.timers.after(pauseMs, () => this.report());
  }
}
