import type { AlertRule } from "../../config/resolve/alerts.ts";
import type { UnstoredRow } from "../../ingest/copies.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import { isAlert } from "../../topics/filter.ts";

const MOST = { messages: 1_000, rows: 5_000, characters: 1024 * 1024 };

/**
 * Returns the rows of the retained messages that a rule would judge once it is saved.
 * @param mayRead undefined unless the rule will be saved with `"retained": true`.
 * @throws StorageFailure
 */
export async function retainedRowsFor(
  { table, topic }: AlertRule,
  { retained }: Ingest,
  mayRead: ((topic: string) => boolean) | undefined,
) {
  const rows: UnstoredRow[] = [];
  const isShown = await retained?.isTakenBy(table) ? () => true : mayRead;
  if (retained === undefined || isShown === undefined) return { rows, isCut: false };
  let [messages, characters] = [0, 0];
  const goesOn = (more: number) => (messages += more) <= MOST.messages;
  for await (const row of retained.unstored(table, topic, goesOn)) {
    characters += row.doc.length;
    if (rows.length === MOST.rows || characters > MOST.characters) return { rows, isCut: true };
    if (isShown(row.topic) && !isAlert(row.topic)) rows.push(row);
  }
  return { rows, isCut: messages > MOST.messages };
}
