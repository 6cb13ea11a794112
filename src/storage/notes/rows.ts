/**
 * Notes are small JSON values that the broker keeps for its own use. Each is the value of one topic
 * in an internal store. This file has the rows that store them; `notes/` has their kinds, and the
 * typed store through which they are read.
 */
import type { Nanoseconds } from "../../platform/time/clock.ts";
import type { LatestStore, Provider, RecordRow } from "../contract.ts";
import type { IngestRow } from "../contract/ingest.ts";
import { type Message, newMessage, recordSize } from "../record.ts";

/** The history of the metrics, and which dead letters an operator has already handled. */
export const OPERATIONS_NOTES = "$saguin/operations";

/** What the bridges know of their peers, and what they have sent. */
export const BRIDGE_NOTES = "$saguin/bridges";

/** The log that names the bridged messages which became jobs or rows. */
export const RECEIPTS = "$bridge/receipts";

/** The states of alerts, and the changes that are not yet published. */
export const ALERT_NOTES = "$saguin/alerts";

/** The users who are managed at run time. */
export const USER_NOTES = "$saguin/users";

/** The retention that is in force, and the deletions that wait. */
export const LIMIT_NOTES = "$saguin/limits";

/** The fetched keys that verify tokens. */
export const TOKEN_KEY_NOTES = "$saguin/token-keys";

/** Which lines of which files the imports into channels have stored, and at which offsets. */
export const IMPORTED_LINE_NOTES = "$saguin/imported-lines";

/** What a restart must know about the readers of `append` channels, beside their positions. */
export const READER_NOTES = "$saguin/readers";

/** When the rows of each table arrived whose times come from an unset clock. */
export const UNDATED_ROW_NOTES = "$saguin/undated-rows";

/** The last Will of each device in each table. */
export const TABLE_WILL_NOTES = "$saguin/table-wills";

/** The copy of the page's file, and the routes that each saved table has last had. */
export const EDITS_NOTES = "$saguin/edits";

/** Which packet identifiers the doubted sessions use. */
export const PACKET_ID_NOTES = "$saguin/packet-ids";

const NOTE_STORES = /^\$(saguin\/(?!retained$)|bridge\/(progress|reports|gateways)$)/;

/** Takes the name of a `latest` store. It serves the storage threads, which do not load the kinds. */
export function holdsNotes(store: string): boolean {
  return NOTE_STORES.test(store);
}

export type MessageRecordRow = Exclude<RecordRow, { kind: "hold" }>;

export function retainedText(topic: string, text: string, timestamp: Nanoseconds = 0n): Message {
  return newMessage({
    topic,
    payload: new TextEncoder().encode(text),
    qos: 1,
    retain: true,
    timestamp,
  });
}

export function noteRow(
  store: LatestStore,
  topic: string,
  value: unknown,
  at?: Nanoseconds,
): MessageRecordRow {
  return { kind: "set", store, message: retainedText(topic, JSON.stringify(value), at), offset: 0 };
}

/**
 * Stores messages in one transaction, and resolves after the commit.
 * @throws StorageFailure
 */
export function storeRows(
  provider: Provider,
  rows: readonly (MessageRecordRow | IngestRow)[],
): Promise<void> {
  return new Promise((resolve, reject) =>
    provider.submit({
      rows,
      bytes: rows.reduce((sum, { message }) => sum + recordSize(message), 0),
      settled: (failure) => failure === undefined ? resolve() : reject(failure),
    })
  );
}
