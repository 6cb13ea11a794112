/**
 * Sorts a query result that is too large for memory, with an external merge sort. The query writes
 * sorted parts of its result (runs) to a temporary file. The runs are then merged, one block of
 * each run at a time.
 */
import { Buffer } from "node:buffer";
import { TemporaryFile } from "../../platform/temporary_file.ts";
import type { Cell } from "../../storage/contract/ingest.ts";
import { decodeBlock, encodeBlock } from "./block_text.ts";
import { compareGroups } from "./tally.ts";

const BYTES_A_WRITE = 256 * 1024;

/** One row of a query result. Rows are sorted by `group`, then by `time`, and then by `id`. */
export type Entry<T> = readonly [group: readonly Cell[], time: number, id: number, value: T];

interface Run<T> {
  /** The file position of the next unread block. */
  position: number;
  /** The size in bytes of each unread block. */
  readonly blocks: number[];
  /** The entries that were read from the file, and that the merge has not returned yet. */
  entries: Entry<T>[];
}

export class SortedRuns<T> implements Disposable {
  readonly #runs: Run<T>[] = [];
  #file: TemporaryFile | undefined;

  /** @param folder undefined for the system's temporary folder */
  constructor(private readonly folder: string | undefined) {}

  get count(): number {
    return this.#runs.length;
  }

  get bytes(): number {
    return this.#file?.size ?? 0;
  }

  /** The entries must be sorted, and no two of them may have the same sort key. */
  async add(entries: Iterable<Entry<T>>, entriesPerBlock: number): Promise<void> {
    const file = this.#file ??= await TemporaryFile.create(this.folder);
    const run: Run<T> = { position: file.size, blocks: [], entries: [] };
    this.#runs.push(run);
    let unwritten: Uint8Array[] = [];
    let bytes = 0;
    for (const block of blocksOf(entries, entriesPerBlock)) {
      const encoded = encodeBlock(block);
      run.blocks.push(encoded.length);
      unwritten.push(encoded);
      bytes += encoded.length;
      if (bytes < BYTES_A_WRITE) continue;
      await file.append(Buffer.concat(unwritten));
      unwritten = [];
      bytes = 0;
    }
    await file.append(Buffer.concat(unwritten));
  }

  /**
   * @param combine adds the value `later` to the value `into`, if two entries have the same sort
   *   key
   */
  async *merged(combine: (into: T, later: T) => void): AsyncGenerator<Entry<T>[]> {
    for (let runs = await this.#refill(); runs.length > 0; runs = await this.#refill()) {
      // No unread block can contain an entry that sorts before the lowest of the blocks' ends.
      const end = runs.map(({ entries }) => entries.at(-1)!)
        .reduce((a, b) => compareEntries(a, b) <= 0 ? a : b);
      const due = runs.flatMap(({ entries }) => {
        const beyond = entries.findIndex((entry) => compareEntries(entry, end) > 0);
        return entries.splice(0, beyond < 0 ? entries.length : beyond);
      });
      const batch: Entry<T>[] = [];
      for (const entry of due.sort(compareEntries)) {
        const last = batch.at(-1);
        if (last !== undefined && compareEntries(last, entry) === 0) combine(last[3], entry[3]);
        else batch.push(entry);
      }
      yield batch;
    }
  }

  /** Returns the runs that still have entries. */
  async #refill(): Promise<Run<T>[]> {
    for (const run of this.#runs) {
      if (run.entries.length > 0 || run.blocks.length === 0) continue;
      const length = run.blocks.shift()!;
      run.entries = decodeBlock(await this.#file!.read(run.position, length));
      run.position += length;
    }
    return this.#runs.filter(({ entries }) => entries.length > 0);
  }

  [Symbol.dispose](): void {
    this.#file?.[Symbol.dispose]();
  }
}

function compareEntries<T>(a: Entry<T>, b: Entry<T>): number {
  return compareGroups(a[0], b[0]) || a[1] - b[1] || a[2] - b[2];
}

export function* blocksOf<T>(items: Iterable<T>, size: number): Generator<T[]> {
  let block: T[] = [];
  for (const item of items) {
    if (block.push(item) < size) continue;
    yield block;
    block = [];
  }
  if (block.length > 0) yield block;
}
