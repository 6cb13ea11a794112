/** Lets a preview read the last messages of topics as if a table had stored them. */
import type { RowReader } from "../../alerts/stored_rows.ts";
import { watchedTopic } from "../../alerts/watched_topic.ts";
import type { AlertRule } from "../../config/resolve/alerts.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import { LONGEST_READ_BYTES } from "../../ingest/payloads/decoded.ts";
import type { PayloadDecoder } from "../../ingest/payloads/decoders.ts";
import type { Pace } from "../../platform/async/pace.ts";
import type { IngestedRow, IngestQuery, ScannedRow } from "../../storage/contract/ingest.ts";
import { documentOf } from "../../storage/tables/document.ts";
import { matches } from "../../topics/filter.ts";
import type { SeenTopic } from "../topics/seen.ts";

const MOST_READ = { topics: 200, bytes: LONGEST_READ_BYTES, rows: 5_000 };

/** Visits the topics that the caller may see, each with the Unix time of its last message. */
export type VisitLastMessages = (each: (seen: SeenTopic, atMs: number) => void) => Promise<void>;

interface UnstoredMessage {
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly receivedAt: number;
}

function documentsOf(
  { topic, payload, receivedAt }: UnstoredMessage,
  decoder: PayloadDecoder | undefined,
): readonly string[] {
  try {
    const decoded = decoder?.decode(payload, topic, receivedAt);
    if (decoded && !decoded.isUnchanged) return [...decoded.docs, ...decoded.others ?? []];
  } catch {
    // The table stores such a payload as it is, or as bytes, in which a rule finds no value.
    if (!decoder!.readable) return [];
  }
  return [documentOf(payload).doc];
}

/** Answers only what a rule on a value asks: which topics there are, and the rows of each. */
function readerOf({ tables }: RowReader, rows: readonly IngestedRow[]): RowReader {
  const byTopic = Map.groupBy(rows.toReversed(), ({ topic }) => topic);
  return {
    tables,
    async *scan() {
      yield Array.from(byTopic, ([topic, [last]]): ScannedRow => [last.id, last.receivedAt, topic]);
    },
    query({ topic, before, limit }: IngestQuery) {
      const left = byTopic.get(topic!)!.filter(({ id }) => id < (before?.id ?? Infinity));
      const next = left.length > limit ? left[limit - 1] : undefined;
      return Promise.resolve({ rows: left.slice(0, limit), next });
    },
  };
}

/** Returns the rows that the last messages of a rule's topics would give. It stores nothing. */
export async function lastMessagesAsRows(
  rule: AlertRule,
  ingest: Ingest,
  visit: VisitLastMessages,
  pace: Pace,
): Promise<{ readonly store: RowReader; readonly isCut: boolean }> {
  const table = ingest.tables.findIndex(({ name }) => name === rule.table);
  const { routes } = ingest.tables[table];
  const routeOf = (topic: string) => routes.find(({ filter }) => matches(filter, topic));
  const messages: UnstoredMessage[] = [];
  let [bytes, isCut] = [0, false];
  await visit((seen, receivedAt) => {
    const route = watchedTopic(rule, seen.topic) && routeOf(seen.topic);
    if (!route || seen.bytes === 0 && seen.retain && !route.storesCleared) return;
    const { topic, payload } = seen;
    const fits = messages.length < MOST_READ.topics && bytes + seen.bytes <= MOST_READ.bytes;
    if (fits && payload.length === seen.bytes) {
      bytes += seen.bytes;
      messages.push({ topic, payload: payload.slice(), receivedAt });
    } else isCut = true;
  });
  const rows: IngestedRow[] = [];
  let characters = 0;
  for (const message of messages.sort((a, b) => a.receivedAt - b.receivedAt)) {
    await pace.yieldIfDue();
    const { topic, receivedAt } = message;
    for (const doc of documentsOf(message, await ingest.trialDecoder(routeOf(topic)!, table))) {
      if (rows.length === MOST_READ.rows || characters > MOST_READ.bytes) {
        return { store: readerOf(ingest.store, rows), isCut: true };
      }
      characters += doc.length;
      rows.push({ id: rows.length + 1, topic, receivedAt, messageId: null, doc, isJson: true });
    }
  }
  return { store: readerOf(ingest.store, rows), isCut };
}
