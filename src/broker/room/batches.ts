import { LARGEST_BYTES } from "./budget.ts";

/**
 * Telegraf's batch, and the most that it takes without acknowledging. With more it would stop reading
 * its socket while its database is down, and miss the PINGRESP.
 */
const BATCH_MESSAGES = 1_000;

/** A client that is silent for less than this is not held up much by its window. */
const LEAST_SILENCE_MS = 500;
/** Acknowledgements within this time count as one run. */
const RUN_MS = 500;
/** Any client may acknowledge a few large messages together. */
const FEWEST_MESSAGES = 16;

/** With a shorter Keep Alive, a client that slows down would soon be timed out by a grown window. */
const LEAST_KEEP_ALIVE_MS = 30_000;
/** A PINGRESP waits behind the window, so reading the window may take only this part of Keep Alive. */
const SHARE_OF_KEEP_ALIVE = 3 / 4;

/** A shorter run is no batch. After so many acknowledgements without a batch, the window shrinks. */
const LEAST_BATCH = 100;

interface WindowFill {
  readonly size: number;
  readonly bytes: number;
}

/** The window as it was at a run's first acknowledgement, and for how long it had been full. */
interface AckRun extends WindowFill {
  readonly began: number;
  readonly silenceMs: number;
  count: number;
}

/**
 * Decides how far one connection's window may grow. It grows for a client that is silent while its
 * window is full, and then acknowledges all of it at once.
 *
 * A slow device looks the same if a bad link has held its acknowledgements back. So the silence is
 * taken for the time that the client needed, and the window grows only as far as is safe at that pace.
 */
export class Batches {
  #grown: WindowFill | undefined;
  #fullSince: number | undefined;
  #run: AckRun | undefined;
  #singles = 0;

  /** `keepAliveMs` is Infinity if the client has none. */
  constructor(private readonly keepAliveMs: number) {}

  allows(size: number, bytes: number): boolean {
    return this.#grown !== undefined && size <= this.#grown.size && bytes <= this.#grown.bytes;
  }

  /** Call it when a message finds no room in the window. */
  full(now: number): void {
    this.#fullSince ??= now;
  }

  /** Call it before the message leaves `window`. */
  acknowledged(window: WindowFill, now: number): void {
    if (this.#run !== undefined && now - this.#run.began > RUN_MS) this.#end(this.#run);
    const run = this.#run ??= {
      size: window.size,
      bytes: window.bytes,
      began: now,
      silenceMs: now - (this.#fullSince ?? now),
      count: 0,
    };
    this.#fullSince = undefined;
    if (++run.count < run.size) return;
    this.#end(run);
    if (run.silenceMs >= LEAST_SILENCE_MS && run.size >= FEWEST_MESSAGES) this.#grow(run, now);
  }

  #end({ count }: AckRun): void {
    this.#run = undefined;
    this.#singles = count >= LEAST_BATCH ? 0 : this.#singles + count;
    if (this.#singles >= LEAST_BATCH) this.#grown = undefined;
  }

  #grow(run: AckRun, now: number): void {
    if (this.keepAliveMs < LEAST_KEEP_ALIVE_MS) return;
    const safe = SHARE_OF_KEEP_ALIVE * this.keepAliveMs / (run.silenceMs + now - run.began);
    this.#singles = 0;
    this.#grown = {
      size: Math.min(safe * run.size, BATCH_MESSAGES),
      // Later messages may be larger, but much larger ones would hold up a slow link.
      bytes: Math.min(Math.min(safe, 2 * BATCH_MESSAGES / run.size) * run.bytes, LARGEST_BYTES),
    };
  }
}
