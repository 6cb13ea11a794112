/**
 * Applies a table's `unique` to imported rows. The database would keep only the first of the lines
 * that InfluxDB writes for the fields of one reading. So a row counts as a repeat only if a row
 * with its key already has one of its values.
 */
import { columnsOf, type DocumentPath, indexesOf } from "../config/ingest/table.ts";
import { withInvalidValues } from "../ingest/payloads/invalid_values.ts";
import type { IngestStore, IngestTable } from "../storage/contract/ingest.ts";
import { RowValues } from "../storage/tables/column_values.ts";
import type { Documents } from "./documents.ts";

/** More rows than a reading has fields. */
const MOST_OF_A_KEY = 1_000;

const LOOKUPS_AT_ONCE = 32;

export interface ImportedRow {
  readonly topic: string;
  readonly at: number;
  readonly doc: string;
  readonly fields: ReadonlyMap<string, string>;
}

/** Returns the table with the same indexes, and without the database's own check. */
export function withoutUnique<T extends IngestTable>(table: T): T {
  return { ...table, unique: undefined, index: indexesOf(table).map(({ columns }) => columns) };
}

export class Repeats {
  constructor(
    private readonly store: IngestStore,
    private readonly table: IngestTable,
    private readonly documents: Documents,
  ) {}

  /** Returns the rows that repeat neither a stored row nor each other. */
  async without(rows: readonly ImportedRow[]): Promise<readonly ImportedRow[]> {
    const { unique, name } = this.table;
    if (unique === undefined) return rows;
    const table = this.store.tables.findIndex((each) => each.name === name);
    const columns = new Map(columnsOf(this.table).map((column) => [column.name, column]));
    const keyOf = ({ topic, at, doc }: ImportedRow) => {
      const values = new RowValues(topic, doc);
      const fixed: Record<string, string | number> = { _topic: topic, _received_at: at };
      return unique.map((it) =>
        columns.has(it) ? values.cell(columns.get(it)!) : fixed[it] ?? null
      );
    };
    const repeats = new Set<ImportedRow>();
    const groups = Map.groupBy(rows, (row) => JSON.stringify(keyOf(row))).entries();
    const lookUp = async () => {
      for (const [text, group] of groups) {
        const key = JSON.parse(text);
        if (key.includes(null)) continue;
        const conditions = unique.map((column, i) => ({ column, is: "=", value: key[i] } as const));
        const stored = await this.store.query({ table, conditions, limit: MOST_OF_A_KEY });
        const docs = stored.rows.filter(({ isJson }) => isJson).map(({ doc }) => doc);
        for (const row of group) {
          if (docs.some((doc) => this.#repeats(row, doc))) repeats.add(row);
          else docs.push(row.doc);
        }
      }
    };
    await Promise.all(Array.from({ length: LOOKUPS_AT_ONCE }, lookUp));
    return rows.filter((row) => !repeats.has(row));
  }

  #repeats({ topic, fields, doc }: ImportedRow, storedDoc: string): boolean {
    const { documents, table } = this;
    const [stored, storedAsSent, own, ownAsSent] = [storedDoc, doc]
      .flatMap((it) => [it, withInvalidValues(it)]).map((it) => new RowValues(topic, it));
    const has = (path: DocumentPath) => {
      const source = { path, decimalComma: false };
      if (stored.found(source) !== null) return true;
      // An invalid value keeps out only the same invalid value, so that a good one can follow it.
      const invalid = storedAsSent.found(source);
      return invalid !== null && own.found(source) === null &&
        `${invalid}` === `${ownAsSent.found(source)}`;
    };
    const values = [...fields.keys()].filter((field) =>
      !table.unique!.includes(documents.columnOf(field)?.name ?? "")
    );
    return values.length === 0 || values.some((field) => has(documents.pathOf(field, fields)));
  }
}
