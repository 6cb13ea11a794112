import type { AmqpCopy } from "../amqp.ts";
import type { ExtensionRow } from "../contract.ts";
import { type Message, NO_HEADERS, NO_PROPERTIES } from "../record.ts";
import { RowKind } from "./messages.ts";
import type { Packer, RowFields } from "./packing.ts";

const NO_BYTES = new Uint8Array(0);

/**
 * Puts a row of a table outside the eleven into a pack. Of an AMQP row the queue is the tag, the length
 * of the properties the extra number, the position the second time, exchange and key are id and topic,
 * the priority is the size and the time to live, which may pass 32 bits, the client;
 * of an ingest row the table is the tag.
 *
 * @param first `FIRST_OF_ENTRY`, or 0
 */
export function packExtensionRow(packer: Packer, row: ExtensionRow, first: number): void {
  switch (row.kind) {
    case "amqp-drop":
      packer.add(carrier("", "", NO_BYTES), RowKind.AmqpDrop | first, row.queue, 0, 0, seqOf(row));
      break;
    case "amqp-copy": {
      const { queue, propertyBytes, priority, enqueuedAt, ttlMs } = row;
      const ttl = ttlMs === undefined ? "" : String(ttlMs);
      const message = carrier(row.exchange, row.routingKey, row.content, enqueuedAt, ttl);
      packer.add(message, RowKind.AmqpCopy | first, queue, propertyBytes, priority, seqOf(row));
      break;
    }
    case "ingest": {
      const { messageId, topic, payload, timestamp } = row.message;
      const message = carrier(messageId, topic, payload, timestamp);
      packer.add(message, RowKind.Ingest | first, row.table, 0, 0, 0n);
    }
  }
}

/** The copy that `packExtensionRow` made this row of. */
export function amqpCopyOf(row: RowFields): AmqpCopy {
  return {
    queue: row.tag,
    seq: Number(row.heldAt),
    exchange: row.messageId,
    routingKey: row.topic,
    content: row.payload,
    propertyBytes: row.extra,
    priority: row.size,
    ttlMs: row.client === null ? undefined : Number(row.client),
    enqueuedAt: row.timestamp,
  };
}

function seqOf({ seq }: { readonly seq: number }): bigint {
  return BigInt(seq);
}

/** A message that only carries fields of a row which is none. */
export function carrier(
  messageId: string,
  topic: string,
  payload: Uint8Array,
  timestamp = 0n,
  clientId = "",
): Message {
  return {
    messageId,
    topic,
    timestamp,
    headers: NO_HEADERS,
    properties: NO_PROPERTIES,
    payload,
    retain: false,
    bridge: "",
    clientId,
    qos: 0,
    groupCopy: false,
    onlyFor: "",
  };
}
