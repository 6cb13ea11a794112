import { statfs } from "node:fs/promises";
import { dirname } from "node:path";
import type { Timer, Timers } from "../../../platform/timers.ts";
import { freeSpaceOf, LOW_SPACE_BYTES, UNKNOWN_SPACE } from "../free_space.ts";

const CHECK_EVERY_MS = 1000;
/**
 * The check interval while a large disk is filling quickly, so that the writer creates its reserve
 * file in time.
 */
const CHECK_FAST_MS = 100;

/**
 * Returns the free bytes on the file system of a database, or Infinity if it does not report them.
 */
export async function availableBeside(filePath: string): Promise<number> {
  const { available } = await statfs(dirname(filePath)).then(freeSpaceOf, () => UNKNOWN_SPACE);
  return available;
}

/**
 * Notifies the writer when the free space changes on a disk that is low on space. The writer cannot
 * notice this itself: other programs change the disk while it is idle, and it does not measure a
 * disk with plenty of space.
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
