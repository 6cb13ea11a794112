import { type Column, columnsOf, type IngestTable } from "../config/ingest_table.ts";
import type { Log } from "../platform/log.ts";
import type { Message } from "../storage/record.ts";
import { columnValue, foundAt } from "../storage/tables/column_values.ts";
import { documentOf } from "../storage/tables/document.ts";
import { LONGEST_READ_BYTES } from "./payloads/decoders.ts";

/**
 * Counts the messages stored in one SQL table since the broker started, and the values that did not
 * fit their column's type.
 */
export class TableCounts {
  readonly name: string;
  /** The number of accepted publishes that were stored in the table. */
  rows = 0;
  /**
   * Maps each column name to the number of values that did not fit the column's type. The special
   * entry `doc` counts whole payloads that could not be decoded.
   */
  readonly misfits = new Map<string, number>();
  readonly #typed: readonly Column[];

  constructor(table: IngestTable, private readonly log: Log) {
    this.name = table.name;
    this.#typed = columnsOf(table).filter(({ type }) => type !== "TEXT");
  }

  accepted({ topic, payload }: Message): void {
    this.rows++;
    if (this.#typed.length === 0 || payload.length > LONGEST_READ_BYTES) return;
    const { parsed } = documentOf(payload);
    for (const column of this.#typed) {
      const found = foundAt(column.source, topic, parsed);
      if (found !== null && columnValue(column, found) === null) {
        this.misfit(
          column.name,
          topic,
          `it is no ${column.type === "TIMESTAMP" ? "time" : "number"}`,
        );
      }
    }
  }

  misfit(column: string, topic: string, reason: string): void {
    const before = this.misfits.get(column) ?? 0;
    this.misfits.set(column, before + 1);
    if (before > 0) return;
    this.log.warn("a value does not fit its column and stays in the document", {
      table: this.name,
      column,
      topic,
      reason,
    });
  }
}
