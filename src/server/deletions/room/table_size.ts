/**
 * Estimates the room of a table's rows from samples. SQLite would have to read the whole table, and
 * the files of PostgreSQL do not shrink when rows are deleted.
 */
import { ROW_OVERHEAD_BYTES } from "../../../storage/contract.ts";
import { DOCUMENT, type IngestStore } from "../../../storage/contract/ingest.ts";

const SAMPLES = 16;
const IDS_A_SAMPLE = 128;

/** The samples are taken again once the table may have grown by this part. */
const STALE_GROWTH = 1 / 16;

export class TableSize {
  bytes = 0;
  /** The mean size of a row. */
  rowBytes = 0;
  #ids = { first: 0, last: 0 };

  constructor(private readonly name: string) {}

  /**
   * Reads no rows if the table has grown by little, and cannot have reached `limit`.
   * @throws StorageFailure
   */
  async measure(store: IngestStore, limit: number): Promise<void> {
    const [last] = await store.lastIds([this.name], true);
    const added = last - this.#ids.last;
    const isRecent = added <= STALE_GROWTH * (this.#ids.last - this.#ids.first);
    if (isRecent && this.bytes + added * this.rowBytes <= limit) return;
    const first = await this.#firstId(store) ?? last + 1;
    const span = last + 1 - first;
    const step = Math.max(IDS_A_SAMPLE, Math.ceil(span / SAMPLES));
    let [bytes, rows] = [0, 0];
    for (let from = first; from <= last; from += step) {
      const ids = Math.min(step, last + 1 - from);
      const sampled = Math.min(ids, IDS_A_SAMPLE);
      for await (const batch of this.#scan(store, ["_topic", DOCUMENT], from, from + sampled)) {
        rows += batch.length * ids / sampled;
        for (const [, , topic, doc] of batch) {
          // A row is also in the indexes of its time and its topic.
          const size = 2 * (ROW_OVERHEAD_BYTES + `${topic}`.length) + `${doc ?? ""}`.length;
          bytes += size * ids / sampled;
        }
      }
    }
    this.bytes = bytes;
    this.rowBytes = rows > 0 ? bytes / rows : 0;
    this.#ids = { first, last };
  }

  removed(rows: number): void {
    this.bytes = Math.max(0, this.bytes - rows * this.rowBytes);
  }

  async #firstId(store: IngestStore): Promise<number | undefined> {
    for await (const rows of this.#scan(store, [])) if (rows.length > 0) return rows[0][0];
  }

  #scan(store: IngestStore, columns: string[], from?: number, to?: number) {
    const rows = { table: this.name, time: "_id", from, to };
    return store.scan({ ...rows, among: new Map(), conditions: [], columns });
  }
}
