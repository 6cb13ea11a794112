import { dirname } from "node:path";
import type { Timer, Timers } from "../../../platform/time/timers.ts";
import { LOW_SPACE_BYTES, measureDisk, UNKNOWN_SPACE } from "../../../platform/free_space.ts";

const CHECK_EVERY_MS = 1000;
/**
 * The interval between checks of the free space while a large disk is filling quickly. It is short
 * so that the writer thread can set space aside before the disk is full.
 */
const CHECK_FAST_MS = 100;

/**
 * Returns the free bytes on the file system of a database, or Infinity if it does not report them.
 */
export async function availableBeside(filePath: string): Promise<number> {
  const { available } = await measureDisk(dirname(filePath)).catch(() => UNKNOWN_SPACE);
  return available;
}

/**
 * Polls the free disk space, because other programs can fill or free the disk at any time. While
 * the disk is nearly full, each change is reported to the writer thread, which then updates the
 * database's size limits.
 */
export class SpaceWatch {
  #timer: Timer | undefined;
  #closed = false;

  /** The promise of `changed` resolves when the writer thread has measured the disk again. */
  constructor(
    private readonly filePath: string,
    public available: number,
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
    this.#timer = this.timers.after(delayMs, () => void this.#check(delayMs), "roughly");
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
