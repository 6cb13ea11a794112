import { statfs } from "node:fs/promises";
import { dirname } from "node:path";
import type { Timer, Timers } from "../../../platform/timers.ts";
import { freeSpaceOf, LOW_SPACE_BYTES, UNKNOWN_SPACE } from "../free_space.ts";

const CHECK_EVERY_MS = 1000;
/** While a large disk fills fast, so that the writer makes its reserve in time. */
const CHECK_FAST_MS = 100;

/** Bytes that are available beside a database. Infinity where the file system does not say. */
export async function availableBeside(filePath: string): Promise<number> {
  const { available } = await statfs(dirname(filePath)).then(freeSpaceOf, () => UNKNOWN_SPACE);
  return available;
}

/**
 * Tells the writer when the free space changes on a disk that is low on space. Other programs fill and empty
 * a disk while the writer sleeps, and on a large disk the writer does not measure at all.
 */
export class SpaceWatch {
  #timer: Timer | undefined;
  #closed = false;

  /** @param changed resolves when the writer has measured again */
  constructor(
    private readonly filePath: string,
    private available: number,
    private readonly timers: Timers,
    private readonly changed: () => Promise<void>,
  ) {
    this.#arm(CHECK_EVERY_MS);
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  #arm(delayMs: number): void {
    if (this.#closed) return;
    this.#timer = this.timers.after(delayMs, () => void this.#check(delayMs));
  }

  async #check(waitedMs: number): Promise<void> {
    const before = this.available;
    const now = this.available = await availableBeside(this.filePath);
    const isLow = Math.min(before, now) < LOW_SPACE_BYTES;
    if (isLow && now !== before && !this.#closed) await this.changed();
    const expected = now - (before - now) * (2 * CHECK_EVERY_MS / waitedMs);
    this.#arm(!isLow && expected < LOW_SPACE_BYTES ? CHECK_FAST_MS : CHECK_EVERY_MS);
  }
}
