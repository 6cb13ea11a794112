/** Returns the memory that only the start has needed. V8 does that later, and only in an idle process. */
import process from "node:process";
import type { Timers } from "../time/timers.ts";
import { compactHeap } from "./garbage.ts";

const AFTER_MS = 3_000;

/** A larger heap would stop the event loop for too long. */
const MOST_HEAP_BYTES = 32 * 1024 * 1024;

/** A broker that takes more of a core than this needs its young generation, and collects often anyway. */
const MOST_BUSY = 0.1;

function usage() {
  const { user, system } = process.cpuUsage();
  return { processorMs: (user + system) / 1_000, heapBytes: Deno.memoryUsage().heapUsed };
}

export function compactAfterStart(timers: Timers, read = usage, compact = compactHeap): void {
  const before = read().processorMs;
  timers.after(AFTER_MS, () => {
    const { processorMs, heapBytes } = read();
    if (heapBytes <= MOST_HEAP_BYTES && processorMs - before <= MOST_BUSY * AFTER_MS) compact();
  });
}
