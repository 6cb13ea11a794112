/**
 * Named files are read on the event loop, which a hung mount would stop. A running broker therefore
 * first lets another thread read each file.
 */
import { Slots } from "./async/slots.ts";
import { endsWithin, NATIVE_TIMERS } from "./async/waiting.ts";
import { LARGEST_NAMED_FILE_BYTES, readNamedFile } from "./files.ts";
import { isLocked } from "./locked_files.ts";
import { fromStartFolder } from "./start_folder.ts";
import { systemClock } from "./time/clock.ts";

const ANSWER_MS = 10_000;

const threads = new Slots(4);

const REAL_TIME = { ...NATIVE_TIMERS, monotonic: systemClock.monotonic };

/** The paths all come from the configuration. */
const running = new Map<string, Promise<void>>();

/** When each of those reads got its thread, and when the last one did. */
const begunAt = new Map<string, number>();
let lastBegunAt = 0;

/** @throws Error that names the first file whose disk does not answer */
export async function awaitFiles(paths: Iterable<string>, time = REAL_TIME): Promise<void> {
  for (const path of paths) {
    const reading = running.get(path) ?? threads.run(async () => {
      begunAt.set(path, lastBegunAt = time.monotonic());
      await tryReading(fromStartFolder(path));
      begunAt.delete(path);
    }).finally(() => running.delete(path));
    running.set(path, reading);
    let leftMs = ANSWER_MS;
    while (!await endsWithin(reading, leftMs, time)) {
      // The wait for a thread says nothing of this file, as long as other files answer.
      leftMs = (begunAt.get(path) ?? lastBegunAt) + ANSWER_MS - time.monotonic();
      if (leftMs <= 0) throw new Error(`${path} does not answer; check its disk or mount`);
    }
  }
}

async function tryReading(path: string): Promise<void> {
  try {
    const info = await Deno.stat(path);
    if (isLocked(path, info)) return;
    if (info.isFile && info.size <= LARGEST_NAMED_FILE_BYTES) await Deno.readFile(path);
  } catch {
    // An error is an answer too, and the real read reports it.
  }
}

/**
 * Runs `work` until every file that it asks for has answered, and returns its last result. `work` must
 * have no effects.
 */
export async function withFiles<T>(
  work: (readFile: (path: string) => Uint8Array) => T | Promise<T>,
): Promise<T> {
  const asked = new Set<string>();
  for (;;) {
    const wanted = new Set<string>();
    try {
      const result = await work((path) => {
        if (asked.has(path)) return readNamedFile(path);
        wanted.add(path);
        throw new Error("has not answered yet");
      });
      if (wanted.size === 0) return result;
    } catch (error) {
      if (wanted.size === 0) throw error;
    }
    await awaitFiles(wanted);
    for (const path of wanted) asked.add(path);
  }
}
