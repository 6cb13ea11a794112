/**
 * Forces garbage collections, because the runtime's own collections would come too late to keep the
 * process within its memory limit.
 */
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { endsWithin } from "../async/waiting.ts";

const WORKER_BUFFER_BYTES = 16 * 1024 * 1024;

/** A thread that waits for a stalled disk must not hold up a cleanup for longer than this. */
const THREAD_WAIT_MS = 1_000;

/** One function for each lasting worker thread, which resolves when it has collected. */
export const threadCollectors = new Set<() => Promise<unknown>>();

type Collect = (how?: { type: "major"; execution: "sync"; flavor: "last-resort" }) => void;

/** The function is global because packaging/run_flags has `--expose-gc`. */
let collect = (globalThis as { gc?: Collect }).gc;

export function collectGarbage(): void {
  collect ??= collectorWithoutTheFlag();
  collect();
}

/** Also shrinks the young generation, and returns the free pages to the operating system. */
export function compactHeap(): void {
  collect ??= collectorWithoutTheFlag();
  collect({ type: "major", execution: "sync", flavor: "last-resort" });
}

/** An import of `node:vm` would delay the start of every thread, so it is loaded only here. */
function collectorWithoutTheFlag(): Collect {
  // V8 adds the function `gc` only to contexts that are created after the flag is set.
  setFlagsFromString("--expose-gc");
  return globalThis.process.getBuiltinModule("node:vm").runInNewContext("gc");
}

export async function collectOnThreads(): Promise<void> {
  await endsWithin(Promise.all([...threadCollectors].map((each) => each())), THREAD_WAIT_MS);
}

/**
 * Returns a function that a worker thread calls after each request. Without it, an idle thread
 * would keep its buffers until its next large request. It returns true while a garbage collection
 * is scheduled. The thread must then return to its event loop, so that the collection can run.
 * @param mostKept buffers beyond this many bytes count as garbage, even if they outlive a collection
 */
export function bufferCollector(mostKept = WORKER_BUFFER_BYTES): () => boolean {
  let kept = 0;
  let scheduled = false;
  return () => {
    if (scheduled) return true;
    if (getHeapStatistics().external_memory < kept + WORKER_BUFFER_BYTES) return false;
    scheduled = true;
    // The current request is garbage only after its handler has returned.
    setTimeout(() => {
      collectGarbage();
      kept = Math.min(getHeapStatistics().external_memory, mostKept);
      scheduled = false;
    }, 0);
    return true;
  };
}
