import type { IngestAnswer, IngestQuery, IngestScan } from "../../storage/contract/ingest.ts";
import type { RowReader } from "../stored_rows.ts";

/** Each scan ends after one of these. A batch may be empty, but its work is limited. */
const SCANNED = { rows: 5_000, batches: 200 };

/** The topics share these rows, but each gets as many as a rule without `by` reads at first. */
const QUERIED_ROWS = { inAll: 5_000, ofATopic: 200 };
const QUERIED_CHARACTERS = 16 * 1024 * 1024;

/** Lets a table seem to end early, so that the rules' own search does bounded work. */
export class BoundedReader implements RowReader {
  /** True if rows were left out that the search may have wanted. */
  isCut = false;
  /** The number of topics that will be queried. */
  topics = 1;
  /** The topics that have older rows than were asked for. */
  readonly unfinished = new Set<string | undefined>();
  readonly #rowsOf = new Map<string | undefined, number>();
  #characters = 0;

  constructor(private readonly store: RowReader) {}

  get tables() {
    return this.store.tables;
  }

  async *scan(scan: IngestScan) {
    let [rows, batches] = [0, 0];
    for await (const batch of this.store.scan(scan)) {
      yield batch;
      if ((rows += batch.length) < SCANNED.rows && ++batches < SCANNED.batches) continue;
      this.isCut = true;
      return;
    }
  }

  async query(query: IngestQuery): Promise<IngestAnswer> {
    const asked = this.#rowsOf.get(query.topic) ?? 0;
    const most = Math.max(QUERIED_ROWS.ofATopic, Math.floor(QUERIED_ROWS.inAll / this.topics));
    const limit = Math.min(query.limit, most - asked);
    if (limit <= 0 || this.#characters >= QUERIED_CHARACTERS) {
      this.isCut = true;
      return { rows: [], next: undefined };
    }
    const page = await this.store.query({ ...query, limit });
    this.#rowsOf.set(query.topic, asked + limit);
    if (page.next === undefined) this.unfinished.delete(query.topic);
    else this.unfinished.add(query.topic);
    for (const { doc } of page.rows) this.#characters += doc.length;
    return page;
  }
}
