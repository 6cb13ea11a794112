/**
 * Preserves the AMQP properties of a message that is published to a job queue. A job is stored as
 * an MQTT message, which has no place for properties such as `type`, or for headers that are not
 * text. Those properties are stored in one reserved header, as JSON with base64 values.
 */
import { AMQP_PROPERTIES_HEADER } from "../../broker/session/delivery.ts";
import type { Message } from "../../storage/record.ts";
import type { AmqpMessage } from "../message.ts";
import { readHeaders } from "../wire/headers.ts";
import { type BasicProperties, propertiesOf, type PropertyName } from "../wire/properties.ts";
import { encodeTable, type FieldTable, textField } from "../wire/table.ts";

/** The properties that the conversion to MQTT would drop or round. */
const KEPT: readonly PropertyName[] = [
  "content_encoding",
  "priority",
  "expiration",
  "message_id",
  "timestamp",
  "type",
  "user_id",
  "app_id",
  "cluster_id",
];

/**
 * The size limit for an AMQP header table that is stored unchanged with a job. The table is stored
 * as base64 in one MQTT User Property, which holds at most 65,535 bytes. MQTT subscribers receive
 * that property if the job is dead-lettered.
 */
const MOST_TABLE_BYTES = 44 * 1024;

/**
 * Encodes the properties that MQTT cannot carry, or returns undefined if there are none.
 * `converted` is the number of headers that became User Properties.
 */
export function encodeJobProperties(message: AmqpMessage, converted: number): string | undefined {
  // Most publishers send only the property flags and a delivery mode.
  if (message.propertyBytes <= 3 && propertiesOf(message).priority === undefined) return undefined;
  const properties = propertiesOf(message);
  const kept: Partial<Record<PropertyName, string>> = {};
  for (const name of KEPT) if (properties[name]) kept[name] = properties[name].toBase64();
  // The routing headers and the broker's own headers never reach a worker.
  const table = new Map(
    [...readHeaders(properties.headers)].filter(([name]) => !/^(B?CC$|saguin-)/.test(name)),
  );
  if (table.size !== converted || table.values().some(({ type }) => type !== "S")) {
    const bytes = encodeTable(table);
    if (bytes.length <= MOST_TABLE_BYTES) kept.headers = bytes.toBase64();
  }
  return Object.keys(kept).length === 0 ? undefined : JSON.stringify(kept);
}

/** `labels` are the headers that the broker adds to each job. */
export function restoreJobProperties(
  job: Message,
  properties: BasicProperties,
  labels: FieldTable,
): void {
  const text = job.headers.find(([name]) => name === AMQP_PROPERTIES_HEADER)?.[1];
  if (text === undefined) return;
  const kept: Partial<Record<PropertyName, string>> = JSON.parse(text);
  for (const name of KEPT) {
    if (kept[name] !== undefined) properties[name] = Uint8Array.fromBase64(kept[name]);
  }
  const headers = kept.headers === undefined
    ? properties.headers
    : Uint8Array.fromBase64(kept.headers);
  const table = new Map([...readHeaders(headers), ...labels]);
  if (kept.message_id !== undefined) table.set("saguin-id", textField(job.messageId));
  properties.headers = encodeTable(table);
}
