/** Lets a preview read retained and last messages as if a table had stored them. */
import { watchedTopic } from "../../alerts/watched_topic.ts";
import type { AlertRule } from "../../config/resolve/alerts.ts";
import type { UnstoredRow } from "../../ingest/copies.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import { LONGEST_READ_BYTES } from "../../ingest/payloads/decoded.ts";
import type { Pace } from "../../platform/async/pace.ts";
import { fromMilliseconds } from "../../platform/time/clock.ts";
import { type Message, newMessage } from "../../storage/record.ts";
import { isAlert, matches } from "../../topics/filter.ts";
import type { SeenTopic } from "../topics/seen.ts";

const MOST_READ = { topics: 200, retained: 1_000, bytes: LONGEST_READ_BYTES, rows: 5_000 };

/** The messages that the caller may see. */
export interface VisibleMessages {
  readonly mayRead: (topic: string) => boolean;
  /** Visits their topics, each with the Unix time of its last message. */
  readonly visitLast: (each: (seen: SeenTopic, atMs: number) => void) => Promise<void>;
}

interface PreviewRows {
  readonly rows: readonly UnstoredRow[];
  readonly isCut: boolean;
}

/**
 * Returns the rows of the retained messages that a rule would judge once it is saved.
 * @param mayRead undefined unless the rule will be saved with `"retained": true`.
 * @throws StorageFailure
 */
export async function retainedRowsFor(
  { table, topic }: AlertRule,
  { retained }: Ingest,
  mayRead: ((topic: string) => boolean) | undefined,
): Promise<PreviewRows> {
  const rows: UnstoredRow[] = [];
  const isShown = await retained?.isTakenBy(table) ? () => true : mayRead;
  if (retained === undefined || isShown === undefined) return { rows, isCut: false };
  let [messages, characters] = [0, 0];
  const goesOn = (more: number) => (messages += more) <= MOST_READ.retained;
  for await (const row of retained.unstored(table, topic, goesOn)) {
    characters += row.doc.length;
    if (rows.length === MOST_READ.rows || characters > MOST_READ.bytes) {
      return { rows, isCut: true };
    }
    if (isShown(row.topic) && !isAlert(row.topic)) rows.push(row);
  }
  return { rows, isCut: messages > MOST_READ.retained };
}

/** Returns the rows that the last messages of a rule's topics would give. It stores nothing. */
export async function lastMessagesAsRows(
  rule: AlertRule,
  ingest: Ingest,
  visit: VisibleMessages["visitLast"],
  pace: Pace,
): Promise<PreviewRows> {
  const table = ingest.tables.findIndex(({ name }) => name === rule.table);
  const { routes } = ingest.tables[table];
  const routeOf = (topic: string) => routes.find(({ filter }) => matches(filter, topic));
  const messages: Message[] = [];
  let [bytes, isCut] = [0, false];
  await visit((seen, receivedAt) => {
    const route = watchedTopic(rule, seen.topic) && routeOf(seen.topic);
    if (!route || seen.bytes === 0 && seen.retain && !route.storesCleared) return;
    const { topic, payload } = seen;
    const fits = messages.length < MOST_READ.topics && bytes + seen.bytes <= MOST_READ.bytes;
    if (fits && payload.length === seen.bytes) {
      bytes += seen.bytes;
      const timestamp = fromMilliseconds(receivedAt);
      messages.push(newMessage({ topic, payload: payload.slice(), timestamp }));
    } else isCut = true;
  });
  const rows: UnstoredRow[] = [];
  let characters = 0;
  for (const message of messages.sort((a, b) => Number(a.timestamp - b.timestamp))) {
    await pace.yieldIfDue();
    const decoder = await ingest.trialDecoder(routeOf(message.topic)!, table);
    for (const row of ingest.unstoredRowsOf(message, table, decoder)) {
      if (rows.length === MOST_READ.rows || characters > MOST_READ.bytes) {
        return { rows, isCut: true };
      }
      characters += row.doc.length;
      rows.push(row);
    }
  }
  return { rows, isCut };
}
