/** Words what `--dry-run` shows of headings and rows. */
import { columnsOf, type IngestTable } from "../config/ingest/table.ts";
import { RowValues } from "../storage/tables/column_values.ts";
import type { Documents } from "./documents.ts";
import { cited, type FileHeading } from "./reading.ts";
import type { ImportedRow } from "./repeats.ts";

export function headingText(
  { name, tag, isTime }: FileHeading,
  documents: Documents,
  inTopic: readonly string[],
): string {
  const column = tag === undefined ? documents.columnOf(name) : documents.columnOfTag(tag);
  const uses = [
    isTime && "the time",
    inTopic.includes(tag!) && "the topic",
    column && `the column ${column.name} (${column.type})`,
  ].filter(Boolean).join(" and ");
  const otherwise = tag === undefined ? "stays in doc" : "is not stored";
  return `${cited(name)} ${uses ? `gives ${uses}` : otherwise}.`;
}

export function rowText({ at, topic, doc }: ImportedRow, table: IngestTable): string {
  const values = new RowValues(topic, doc);
  const cells = columnsOf(table).map((it) => `${it.name}=${JSON.stringify(values.cell(it))}`);
  return [new Date(at).toISOString(), topic, ...cells].join(" ");
}
