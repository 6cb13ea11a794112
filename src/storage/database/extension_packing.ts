import type { AmqpCopy } from "../amqp.ts";
import type { ExtensionRow } from "../contract.ts";
import { type Message, NO_HEADERS, NO_PROPERTIES } from "../record.ts";
import { RowKind } from "./messages.ts";
import type { Packer, RowFields } from "./packing.ts";

const NO_BYTES = new Uint8Array(0);

/**
 * Adds an AMQP or ingest row to a pack by reusing the fields of a message row.
 *
 * For an AMQP row, `tag` is the queue id, `extra` the size of the properties, `heldAt` the sequence
 * number and `size` the priority. The message id and topic hold the exchange and routing key. The
 * client id holds the time to live, which may exceed 32 bits. For an ingest row, `tag` is the table
 * index.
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

/** Decodes an AMQP message from a row that `packExtensionRow` packed. */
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

/** Builds a dummy message that carries the fields of another kind of row through a pack. */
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
