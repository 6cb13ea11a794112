/** Figures about other processes (Linux), and what is done with figures. */

/** The middle of `values`; of two middles, their mean. */
export function median(values: readonly number[]): number {
  if (values.length === 0) throw new RangeError("median: no values");
  const sorted = [...values].sort((a, b) => a - b);
  const half = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[half] : (sorted[half - 1] + sorted[half]) / 2;
}

/**
 * Bytes that the process caused to be written to a block device so far (`write_bytes`: counted when
 * a page of the cache becomes dirty, so a page written twice before it leaves counts once).
 */
export function writtenBytes(pid: number): number {
  return figure(`/proc/${pid}/io`, /^write_bytes: (\d+)$/m);
}

/** Bytes that the process has handed to write calls so far, sockets included. */
export function handedBytes(pid: number): number {
  return figure(`/proc/${pid}/io`, /^wchar: (\d+)$/m);
}

/** Bytes that the process has asked the system for so far, whether or not they were cached. */
export function readBytes(pid: number): number {
  return figure(`/proc/${pid}/io`, /^rchar: (\d+)$/m);
}

/** Resident memory, bytes. */
export function residentBytes(pid: number): number {
  return figure(`/proc/${pid}/status`, /^VmRSS:\s+(\d+) kB$/m) * 1024;
}

/** The most bytes that a running process has had resident. */
export function peakResidentBytes(pid: number): number {
  return figure(`/proc/${pid}/status`, /^VmHWM:\s+(\d+) kB$/m) * 1024;
}

/** Waits for the end of a process, and returns the most bytes that it had resident. */
export async function peakMemoryOf(child: Deno.ChildProcess): Promise<number> {
  let peakKib = 0;
  while (!await Promise.race([child.status, new Promise((wake) => setTimeout(wake, 20))])) {
    // The process may have ended meanwhile.
    const status = await Deno.readTextFile(`/proc/${child.pid}/status`).catch(() => "");
    peakKib = Number(/^VmHWM:\s+(\d+)/m.exec(status)?.[1] ?? peakKib);
  }
  return peakKib * 1024;
}

/** Processor time of all threads of the process so far, in seconds; counted in ticks of 10 ms. */
export function processorSeconds(pid: number): number {
  const [user, system] = processorTicks(pid);
  return (user + system) / 100;
}

/** Processor time of this process and of its children that have ended, in seconds. */
export function processorSecondsWithChildren(): number {
  return processorTicks(Deno.pid).reduce((sum, ticks) => sum + ticks) / 100;
}

/** User and system time of the process, and then of its children that have ended. */
function processorTicks(pid: number): number[] {
  const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
  // The name in brackets may hold anything; the times begin at the 14th field.
  return stat.slice(stat.lastIndexOf(")") + 2).split(" ").slice(11, 15).map(Number);
}

/** The last reading of each thread, by process id and thread id. A thread that has ended stays listed. */
const threadReadings = new Map<number, Map<string, { column: number; micros: number }>>();

/**
 * Returns the processor time so far, in microseconds: of the event loop, of the workers, and of the
 * runtime's threads. A thread that has ended counts with its time at the last call that saw it.
 */
export function threadMicros(pid: number): number[] {
  const threads = threadReadings.get(pid) ?? new Map();
  threadReadings.set(pid, threads);
  for (const { name: id } of Deno.readDirSync(`/proc/${pid}/task`)) {
    const task = `/proc/${pid}/task/${id}`;
    try {
      const isWorker = Deno.readTextFileSync(`${task}/comm`).startsWith("worker");
      const column = Number(id) === pid ? 0 : isWorker ? 1 : 2;
      threads.set(id, { column, micros: figure(`${task}/schedstat`, /^(\d+)/) / 1000 });
    } catch (error) {
      // A thread can end at any time.
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }
  const sums = [0, 0, 0];
  for (const { column, micros } of threads.values()) sums[column] += micros;
  return sums;
}

/** The processor time and the written bytes of a process, for each of the `count` things that `run` does. */
export async function costOf(
  pid: number,
  count: number,
  run: () => Promise<unknown>,
  bytesOf = writtenBytes,
) {
  const spent = () => threadMicros(pid).reduce((sum, each) => sum + each);
  const [micros, bytes] = [spent(), bytesOf(pid)];
  await run();
  return { micros: (spent() - micros) / count, bytes: (bytesOf(pid) - bytes) / count };
}

/** Runs the subjects in turn, `rounds` times. For each subject, the results of its runs. */
export async function alternating<Subject, Result>(
  rounds: number,
  subjects: readonly Subject[],
  run: (subject: Subject) => Promise<Result>,
): Promise<Result[][]> {
  const results = subjects.map((): Result[] => []);
  for (let round = 0; round < rounds; round++) {
    for (const [i, subject] of subjects.entries()) results[i].push(await run(subject));
  }
  return results;
}

function figure(path: string, pattern: RegExp): number {
  const found = pattern.exec(Deno.readTextFileSync(path));
  if (found === null) throw new Error(`${path} has no line like ${pattern}`);
  return Number(found[1]);
}

/** Columns aligned to the right, the first to the left; a row of "-" under the heads. */
export function table(heads: readonly string[], rows: readonly (readonly string[])[]): string {
  const widths = heads.map((head, i) => Math.max(head.length, ...rows.map((row) => row[i].length)));
  const line = (cells: readonly string[]) =>
    cells.map((cell, i) => i === 0 ? cell.padEnd(widths[i]) : cell.padStart(widths[i])).join("  ");
  return [line(heads), line(widths.map((w) => "-".repeat(w))), ...rows.map(line)].join("\n");
}

/** 12,345 */
export function whole(value: number): string {
  return Math.round(value).toString().replace(/\B(?=(\d{3})+$)/g, ",");
}
