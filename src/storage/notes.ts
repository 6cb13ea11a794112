/**
 * Notes are small JSON values that the broker stores for its own use in a reserved `latest` store.
 */
import type { Nanoseconds } from "../platform/clock.ts";
import type { LatestStore, Provider, RecordRow } from "./contract.ts";
import { type Message, NO_HEADERS, NO_PROPERTIES, recordSize } from "./record.ts";

/**
 * The name of the store that holds the dashboard's history and the dead letters that an operator
 * has resolved.
 */
export const OPERATIONS_NOTES = "$saguin/operations";

export type MessageRecordRow = Exclude<RecordRow, { kind: "hold" }>;

/** Builds a retained message that originates in the broker and has `text` as its payload. */
export function retainedText(topic: string, text: string, timestamp: Nanoseconds = 0n): Message {
  return {
    topic,
    payload: new TextEncoder().encode(text),
    qos: 1,
    retain: true,
    timestamp,
    properties: NO_PROPERTIES,
    headers: NO_HEADERS,
    messageId: "",
    clientId: "",
    bridge: "",
    onlyFor: "",
    groupCopy: false,
  };
}

export function noteRow(
  store: LatestStore,
  topic: string,
  value: unknown,
  at?: Nanoseconds,
): MessageRecordRow {
  return { kind: "set", store, message: retainedText(topic, JSON.stringify(value), at), offset: 0 };
}

/** Parses the value that `noteRow` stored. Returns undefined if the payload is not valid JSON. */
export function noted({ payload }: Message): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(payload));
  } catch {
    return undefined;
  }
}

/**
 * Stores the rows atomically.
 * @throws StorageFailure
 */
export function storeRows(provider: Provider, rows: readonly MessageRecordRow[]): Promise<void> {
  return new Promise((resolve, reject) =>
    provider.submit({
      rows,
      bytes: rows.reduce((sum, { message }) => sum + recordSize(message), 0),
      settled: (failure) => failure === undefined ? resolve() : reject(failure),
    })
  );
}
