import { CONTINUES, IS_DOCUMENT } from "./ingest_messages.ts";
import type { AmqpCopy } from "../../contract/amqp.ts";
import type { ExtensionRow } from "../../contract.ts";
import { RowKind } from "./messages.ts";
import { carrier, type Packer, type RowFields } from "./packing.ts";

const NO_BYTES = new Uint8Array(0);

/**
 * Adds a write for an AMQP queue or an ingest table to a batch for the database's writer. The batch
 * format has only the fields of an MQTT message, so these fields are reused:
 *
 * ```
 * Field       Value for an AMQP write
 * tag         queue id (for an ingest write: the table index)
 * extra       size of the properties (for an ingest write: 1 if it continues a message)
 * heldAt      sequence number
 * size        priority
 * messageId   exchange
 * topic       routing key
 * clientId    time to live, as text because it may exceed 32 bits
 * onlyFor     id of the shared body, as text
 * ```
 *
 * @param first the flag `FIRST_OF_ENTRY` for the first write of a publish, or 0
 */
export function packExtensionRow(packer: Packer, row: ExtensionRow, first: number): void {
  switch (row.kind) {
    case "amqp-drop":
      packer.add(carrier("", "", NO_BYTES), RowKind.AmqpDrop | first, row.queue, 0, 0, seqOf(row));
      break;
    case "amqp-copy": {
      const { queue, propertyBytes, priority, enqueuedAt, ttlMs, bodyId } = row;
      const ttl = ttlMs === undefined ? "" : String(ttlMs);
      const body = bodyId === undefined ? "" : String(bodyId);
      const message = carrier(row.exchange, row.routingKey, row.content, enqueuedAt, ttl, body);
      packer.add(message, RowKind.AmqpCopy | first, queue, propertyBytes, priority, seqOf(row));
      break;
    }
    case "ingest": {
      const { messageId, topic, payload, timestamp } = row.message;
      const message = carrier(messageId, topic, payload, timestamp);
      const marks = (row.continues ? CONTINUES : 0) | (row.isDocument ? IS_DOCUMENT : 0);
      packer.add(message, RowKind.Ingest | first, row.table, marks, 0, 0n);
    }
  }
}

export function amqpCopyOf(row: RowFields): AmqpCopy {
  return {
    queue: row.tag,
    seq: Number(row.heldAt),
    exchange: row.messageId,
    routingKey: row.topic,
    content: row.payload,
    propertyBytes: row.extra,
    bodyId: row.onlyFor === null ? undefined : Number(row.onlyFor),
    priority: row.size,
    ttlMs: row.clientId === null ? undefined : Number(row.clientId),
    enqueuedAt: row.timestamp,
  };
}

function seqOf({ seq }: { readonly seq: number }): bigint {
  return BigInt(seq);
}
