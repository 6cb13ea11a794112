/** These are measured only when `/metrics` is requested. */
import process from "node:process";
import { getHeapStatistics } from "node:v8";
import { type Family, single } from "../../platform/exposition.ts";

export interface RuntimeFigures {
  readonly heapUsed: number;
  readonly heapTotal: number;
  readonly heapLimit: number;
  readonly external: number;
  readonly resident: number;
  readonly allocated: number;
  /** CPU time of all threads of the process, in seconds. */
  readonly cpuUser: number;
  readonly cpuSystem: number;
  /** How long this `/metrics` request waited for a turn of the event loop, in seconds. */
  readonly lag: number;
  /** Since startup. `timersLate` is the total time by which they fired late, in seconds. */
  readonly timersFired: number;
  readonly timersLate: number;
}

export function readRuntime(
  lagMs: number,
  timers: { readonly fired: number; readonly lateMs: number },
): RuntimeFigures {
  const heap = getHeapStatistics() as ReturnType<typeof getHeapStatistics> & {
    readonly total_allocated_bytes: number;
  };
  const cpu = process.cpuUsage();
  return {
    heapUsed: heap.used_heap_size,
    heapTotal: heap.total_heap_size,
    heapLimit: heap.heap_size_limit,
    external: heap.external_memory,
    resident: Deno.memoryUsage().rss,
    allocated: heap.total_allocated_bytes,
    cpuUser: cpu.user / 1e6,
    cpuSystem: cpu.system / 1e6,
    lag: lagMs / 1_000,
    timersFired: timers.fired,
    timersLate: timers.lateMs / 1_000,
  };
}

/**
 * The heap metrics describe only the main thread. The memory of storage worker threads appears only
 * in the process's resident size.
 */
export const RUNTIME_FAMILIES: readonly Family<RuntimeFigures>[] = [
  single(
    "saguin_runtime_heap_used_bytes",
    "gauge",
    "Bytes of the main heap in use, garbage not yet collected included.",
    ({ heapUsed }) => heapUsed,
  ),
  single(
    "saguin_runtime_heap_bytes",
    "gauge",
    "Bytes that the main heap has reserved.",
    ({ heapTotal }) => heapTotal,
  ),
  single(
    "saguin_runtime_heap_limit_bytes",
    "gauge",
    "Size limit of the main heap; the process exits when it is reached.",
    ({ heapLimit }) => heapLimit,
  ),
  single(
    "saguin_runtime_external_bytes",
    "gauge",
    "Bytes outside the main heap that its objects hold, payloads among them.",
    ({ external }) => external,
  ),
  single(
    "saguin_runtime_resident_bytes",
    "gauge",
    "Resident memory of the process, storage workers included.",
    ({ resident }) => resident,
  ),
  single(
    "saguin_runtime_allocated_bytes_total",
    "counter",
    "Bytes allocated on the main heap.",
    ({ allocated }) => allocated,
  ),
  {
    name: "saguin_runtime_cpu_seconds_total",
    type: "counter",
    labels: ["mode"],
    help: "CPU seconds of the process, all threads.",
    samples: ({ cpuUser, cpuSystem }, add) => {
      add(cpuSystem, "system");
      add(cpuUser, "user");
    },
  },
  single(
    "saguin_runtime_event_loop_lag_seconds",
    "gauge",
    "Seconds that this scrape waited for a turn of the event loop.",
    ({ lag }) => lag,
  ),
  single(
    "saguin_runtime_timers_fired_total",
    "counter",
    "Timers of the broker that have fired.",
    ({ timersFired }) => timersFired,
  ),
  single(
    "saguin_runtime_timers_late_seconds_total",
    "counter",
    "Total seconds by which the broker's timers fired late.",
    ({ timersLate }) => timersLate,
  ),
];
