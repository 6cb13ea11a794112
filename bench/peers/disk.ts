/** The disk's time for a flush, which bounds every broker that flushes before it answers. */
import { temporaryPlace } from "../../tests/support/broker_process.ts";
import { median } from "../support/measure.ts";

const BLOCK_BYTES = 4_096, BLOCKS = 300;

/**
 * Returns the median ms to write and flush one block. A file that grows takes longer, because the
 * file system must also record its size.
 */
export function flushTimes(): { appended: number; overwritten: number } {
  using cleanup = new DisposableStack();
  const { directory } = temporaryPlace();
  cleanup.defer(() => Deno.removeSync(directory, { recursive: true }));
  const file = cleanup.use(Deno.createSync(`${directory}/blocks`));
  const pass = () => {
    file.seekSync(0, Deno.SeekMode.Start);
    return median(Array.from({ length: BLOCKS }, () => {
      const block = crypto.getRandomValues(new Uint8Array(BLOCK_BYTES));
      const began = performance.now();
      file.writeSync(block);
      file.syncDataSync();
      return performance.now() - began;
    }));
  };
  return { appended: pass(), overwritten: pass() };
}
