import process from "node:process";
import { getHeapStatistics } from "node:v8";
import { collectGarbage, collectOnThreads } from "./garbage.ts";
import { TRIM_WORKER } from "./worker_name.ts";

/** The memory use of the process at one moment, in bytes. */
export interface MemoryReading {
  readonly resident: number;
  /** The used part of the main thread's JavaScript heap, including garbage. */
  readonly heap: number;
  /** The heap size at which the runtime ends the process. */
  readonly heapLimit: number;
}

export interface ProcessMemory {
  read(): MemoryReading;
  collect(): void;
  /** Collects the garbage of the worker threads, and returns freed memory to the operating system. */
  trim(): Promise<void>;
}

/** How long a worker thread takes to exit after it has posted its last message, in milliseconds. */
const THREAD_END_MS = 40;

/** The fraction of the available memory that the default limit leaves to the operating system. */
const DEFAULT_MARGIN = 0.15;

/**
 * The runtime misses `memory.high`, the limits of parent cgroups, and that of a container under cgroup
 * v1. Reading /sys would need all Deno permissions, so the launchers pass those in a variable.
 */
export function availableMemory(): number {
  const limits = [process.constrainedMemory(), Number(Deno.env.get("SAGUIN_CGROUP_BYTES"))];
  return Math.min(Deno.systemMemoryInfo().total, ...limits.filter((each) => each > 0));
}

export function defaultMemoryLimit(): number {
  return Math.floor(availableMemory() * (1 - DEFAULT_MARGIN));
}

export function processMemory(spawn: (name: string) => Worker): ProcessMemory {
  return {
    read() {
      const { rss, heapUsed } = Deno.memoryUsage();
      return { resident: rss, heap: heapUsed, heapLimit: getHeapStatistics().heap_size_limit };
    },
    collect: collectGarbage,
    // The C library keeps freed buffers resident until `malloc_trim` is called. A program cannot
    // call that function, but Deno calls it whenever a worker thread ends.
    async trim() {
      await collectOnThreads();
      const worker = spawn(TRIM_WORKER);
      await new Promise((resolve, reject) => {
        worker.onmessage = resolve;
        worker.onerror = (event) => {
          event.preventDefault();
          reject(new Error(event.message));
        };
      });
      await new Promise((resolve) => setTimeout(resolve, THREAD_END_MS));
    },
  };
}
