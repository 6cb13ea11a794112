/** Tests the rows that a storage thread has read, and tells the main thread of those that fail. */
import type { AmqpMessageRow } from "../../database/requests/amqp_messages.ts";
import { parseHeaders, parseProperties } from "../../database/columns/message_text.ts";
import { type MessageRow, PAYLOAD_COLUMN, TOPIC_COLUMN } from "../../database/requests/packing.ts";
import { ERASED_TOPIC, LOST_MARK } from "../../logs/erased.ts";
import { GARBLED_NOTE } from "../../notes/kind.ts";
import { holdsNotes } from "../../notes/rows.ts";
import { amqpChecksum, bodyChecksum, rowChecksum, topicPasses } from "./checksum.ts";
import type { Offset } from "../../record.ts";
import { AFTER_MESSAGE, NULLABLE_COLUMNS } from "../../database/columns/message_sql.ts";

const QOS_1_FLAGS = 2;

let listener: ((name: string) => void) | undefined;

/** `tell` hears the name of each message that fails on this thread, whenever it is read. */
export function onFailedChecksum(tell: (name: string) => void): void {
  listener = tell;
}

export function reportFailedChecksum(name: string): void {
  listener?.(name);
}

export function nameOfMessage(channel: unknown, offset: unknown): string {
  return `offset ${offset} of channel ${channel}`;
}

export function nameOfValue(channel: unknown, topic: unknown): string {
  return `topic ${topic} of channel ${channel}`;
}

export function nameOfHold(channel: unknown, client: unknown): string {
  return `a QoS 2 publish of client ${client} to channel ${channel}`;
}

export function nameOfAmqpMessage(queue: unknown, seq: unknown): string {
  return `position ${seq} of AMQP queue ${queue}`;
}

/**
 * `row` ends with its checksum. Damage can give a cell any type. A row whose large payload was left
 * out is tested fully when it is read again with that payload.
 */
export function rowPasses(channel: string, row: MessageRow): boolean {
  const checksum = row[row.length - 1];
  if (checksum === null) return true;
  const [, topic, id, , , headers, props, payload] = row;
  if (!areTexts(topic, id)) return false;
  for (const at of NULLABLE_COLUMNS) if (typeof (row[at] ?? "") !== "string") return false;
  if (typeof payload === "number") {
    return topicPasses(topic, checksum as number) && canParse(headers, props);
  }
  return payload instanceof Uint8Array && checksum === rowChecksum(channel, row, payload);
}

/** `row` ends with its checksum. */
export function amqpRowPasses(row: AmqpMessageRow): boolean {
  const [seq, exchange, key, props, body, bodyId, checksum] = row;
  return checksum === null ||
    areTexts(exchange, key) && props instanceof Uint8Array && body instanceof Uint8Array &&
      checksum === amqpChecksum(seq, exchange, key, props, body, bodyId);
}

export function bodyPasses(id: number, body: unknown, checksum: unknown): boolean {
  return checksum === null || body instanceof Uint8Array && checksum === bodyChecksum(id, body);
}

/** Returns the record, or else the placeholder that a salvage would leave in its place. */
export function recordOrLost(channel: string, row: MessageRow): MessageRow {
  return isSoundMessage(channel, row) ? row : emptied(row, ERASED_TOPIC, LOST_MARK);
}

/** Leaves what an erasure needs, which must also find the messages that fail. */
export function withoutContent(row: MessageRow): MessageRow {
  return emptied(row, `${row[TOPIC_COLUMN]}`, null);
}

/** Keeps only the offset and the time of a row. */
function emptied(
  [offset, , , high, low]: MessageRow,
  topic: string,
  bridge: string | null,
): MessageRow {
  const none = new Uint8Array(0);
  const cells = [offset, topic, "", high, low, null, null, none, QOS_1_FLAGS, bridge];
  return Array.from({ length: AFTER_MESSAGE }, (_, at) => cells[at] ?? null) as MessageRow;
}

export function soundRecords(channel: string, rows: Iterable<MessageRow>): Iterable<MessageRow> {
  return Iterator.from(rows).map((row) => recordOrLost(channel, row));
}

/** Yields up to `max` sound jobs. It reads on behind those that fail, or they would end the queue. */
export function* soundJobs(
  channel: string,
  from: Offset,
  max: number,
  read: (from: Offset, max: number) => Iterable<MessageRow>,
): Generator<MessageRow> {
  while (max > 0) {
    let failed = 0;
    for (const row of read(from, max)) {
      from = row[0] + 1;
      if (isSoundMessage(channel, row)) yield row;
      else failed++;
    }
    max = failed;
  }
}

function isSoundMessage(channel: string, row: MessageRow): boolean {
  if (rowPasses(channel, row)) return true;
  reportFailedChecksum(nameOfMessage(channel, row[0]));
  return false;
}

/**
 * Returns undefined for a value that fails. A note that fails comes as a garbled one instead, since its
 * owner must not take it for absent. That would free the name of a disabled user, for example.
 */
export function checkedValue(channel: string, row: MessageRow): MessageRow | undefined {
  if (rowPasses(channel, row)) return row;
  if (holdsNotes(channel)) {
    return withoutContent(row).with(PAYLOAD_COLUMN, GARBLED_NOTE) as MessageRow;
  }
  reportFailedChecksum(nameOfValue(channel, row[TOPIC_COLUMN]));
}

function areTexts(one: unknown, two: unknown): boolean {
  return typeof one === "string" && typeof two === "string";
}

function canParse(headers: string | null, props: string | null): boolean {
  try {
    parseHeaders(headers ?? "");
    parseProperties(props ?? "");
    return true;
  } catch {
    return false;
  }
}
