/** Repeats a failed read outside a provider's threads, which have `sqlite/errors/damage.ts` for that. */
import { blockThread } from "../../../platform/threads.ts";
import { mayPass } from "../../sqlite/errors/result_codes.ts";
import { FileSystemFailure } from "./blocks.ts";

/** A disk gets this long to recover, for example from a reset of its bus. */
export const BEFORE_SECOND_READ_MS = 200;

/** Never call it on a broker's event loop. */
export function pauseThread(ms = BEFORE_SECOND_READ_MS): void {
  blockThread(ms);
}

/** Runs `work` again after each pause for as long as a read fails, without blocking the thread. */
export async function repeatingAfterPause<T>(
  work: () => T | Promise<T>,
  pausesMs: readonly number[] = [BEFORE_SECOND_READ_MS],
): Promise<T> {
  for (const ms of pausesMs) {
    try {
      return await work();
    } catch (error) {
      if (!mayPass(error) && !(error instanceof FileSystemFailure)) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, ms));
  }
  return await work();
}
