/**
 * Reads a database file without ever closing a descriptor of it, which would drop SQLite's locks in
 * the whole process. The runtime's asynchronous calls each close a duplicate, and a thread closes
 * its files when it ends. So a small thread reads synchronously, and lasts as long as the process.
 */
import { BLOCK_BYTES } from "../damage/files/blocks.ts";
import { identityOf } from "../sqlite/file/file_identity.ts";

export const READING_WORKER = "saguin-copy";

/** Returns the bytes from `at` on, which are valid until the next call. At the end there are none. */
export type ReadStep = (at: number) => Uint8Array | Promise<Uint8Array>;

/**
 * The copy is flushed to disk after each step of this many bytes. One large flush at the end would
 * delay the commits of a broker that uses the same disk.
 */
export const STEP_BYTES = 2 * 1024 * 1024;

const readers = new Map<string, ReadStep>();

/** Only one backup of a database may read at a time. */
export async function lastingReader(
  path: string,
  spawn: (name: string) => Worker,
): Promise<ReadStep> {
  const key = `${identityOf(await Deno.stat(path))}:${path}`;
  if (readers.has(key)) return readers.get(key)!;
  const worker = spawn(READING_WORKER);
  const buffer = new Uint8Array(new SharedArrayBuffer(STEP_BYTES));
  let answer = Promise.withResolvers<number | string>();
  worker.onmessage = ({ data }) => answer.resolve(data);
  worker.onerror = (event) => {
    // The thread could not load its code, so it has not opened the file.
    event.preventDefault();
    readers.delete(key);
    answer.resolve(event.message);
  };
  const read = async (at: number) => {
    worker.postMessage({ path, at, buffer });
    const length = await answer.promise;
    answer = Promise.withResolvers();
    if (typeof length === "string") throw new Error(length);
    return buffer.subarray(0, length);
  };
  readers.set(key, read);
  return read;
}

/** Runs on the thread, and answers with the number of bytes or the text of an error. */
export function answerReads(scope: Worker): void {
  let file: Deno.FsFile | undefined;
  scope.onmessage = ({ data: { path, at, buffer } }) => {
    try {
      file ??= Deno.openSync(path);
      scope.postMessage(readStep(file, at, buffer).length);
    } catch (error) {
      scope.postMessage((error as Error).message);
    }
  };
}

/** Ends before a bad block, also where that fails a long read whole. So an error is about `at`. */
export function readStep(file: Deno.FsFile, at: number, buffer: Uint8Array): Uint8Array {
  try {
    return readOnce(file, at, buffer);
  } catch {
    return readByBlocks(file, at, buffer);
  }
}

function readByBlocks(file: Deno.FsFile, at: number, buffer: Uint8Array): Uint8Array {
  let done = 0;
  try {
    while (done < buffer.length) {
      const { length } = readOnce(file, at + done, buffer.subarray(done, done + BLOCK_BYTES));
      if (length === 0) break;
      done += length;
    }
  } catch (error) {
    if (done === 0) throw error;
  }
  return buffer.subarray(0, done);
}

function readOnce(file: Deno.FsFile, at: number, buffer: Uint8Array): Uint8Array {
  file.seekSync(at, Deno.SeekMode.Start);
  return buffer.subarray(0, file.readSync(buffer) ?? 0);
}
