/**
 * Tells the `x-death` entries that a client published from the entries that the broker wrote. The
 * ACL check of a dead letter trusts only the broker's entries. The client's entries are always the
 * last ones, so one header with their number is enough. The header survives a restart.
 */
import { Buffer } from "node:buffer";
import type { AmqpMessage } from "../message.ts";
import { headersOf, withHeader } from "../wire/headers.ts";
import { type FieldTable, type FieldValue, integerField, integerOf } from "../wire/table.ts";

/** The header that holds the number of `x-death` entries that a client published. */
export const CLIENT_DEATHS_HEADER = "x-death-from-client";

const DEATH_NAME = Buffer.from("x-death");

/** The entries of an `x-death` header, newest first. */
export interface Deaths {
  readonly byBroker: readonly FieldTable[];
  readonly byClient: readonly FieldTable[];
}

export function deathsOf(headers: FieldTable): Deaths {
  const header = headers.get("x-death");
  const all = header?.type === "A"
    ? header.value.flatMap((item) => item.type === "F" ? [item.value] : [])
    : [];
  const end = Math.max(0, all.length - (integerOf(headers.get(CLIENT_DEATHS_HEADER)) ?? 0));
  return { byBroker: all.slice(0, end), byClient: all.slice(end) };
}

/** Returns the value of the header for `count` entries. Without entries there is no header. */
export function clientDeathsField(count: number): FieldValue | undefined {
  return count === 0 ? undefined : integerField(count);
}

/** Returns a published message with a header that marks all its `x-death` entries as the client's. */
export function withClientDeaths(message: AmqpMessage): AmqpMessage {
  const { content, propertyBytes } = message;
  // Both header names contain this text. The search is faster than decoding the headers.
  if (!Buffer.from(content.buffer, content.byteOffset, propertyBytes).includes(DEATH_NAME)) {
    return message;
  }
  const headers = headersOf(message);
  const { byBroker, byClient } = deathsOf(headers);
  const field = clientDeathsField(byBroker.length + byClient.length);
  if (field === undefined && !headers.has(CLIENT_DEATHS_HEADER)) return message;
  return withHeader(message, CLIENT_DEATHS_HEADER, field);
}
