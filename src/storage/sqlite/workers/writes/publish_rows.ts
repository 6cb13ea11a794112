import type { DatabaseSync, StatementSync } from "node:sqlite";
import type { AmqpRows } from "./amqp_rows.ts";
import type { IngestRows } from "../../tables/rows.ts";
import { RowKind } from "../../../database/requests/messages.ts";
import type { Unpacker } from "../../../database/requests/packing.ts";
import { RecordInserts } from "./record_inserts.ts";
import type { StoredChannel, StoredChannels } from "./stored_channels.ts";
import { messageChecksum, valuesHaveChecksums } from "../../checksums/checksum.ts";

type RowValue = string | number | bigint | null | Uint8Array;

/**
 * Writes the rows of a publish batch and assigns their offsets. The caller manages the transaction.
 */
export class PublishRows {
  readonly #records: RecordInserts;
  #updateValue: StatementSync;
  #insertValue: StatementSync;
  #deleteValue: StatementSync;
  #storeDeletion: StatementSync;
  #insertJob: StatementSync;
  #insertHold: StatementSync;
  #deleteHold: StatementSync;
  /** Undefined if this database is not used for AMQP. */
  amqp: AmqpRows | undefined;
  /** Undefined if this database has no ingest tables. */
  ingest: IngestRows | undefined;

  constructor(database: DatabaseSync, private readonly channels: StoredChannels) {
    const slots = (count: number) => "(" + new Array(count).fill("?").join(", ") + ")";
    this.#records = new RecordInserts(database);
    const update = "UPDATE latest_values SET offset = ?, message_id = ?, timestamp = ?, " +
      "headers = ?, props = ?, payload = ?, retain = ?, bridge = ?, client = ?, qos = ?, " +
      "checksum = ?, checksum_offset = ? WHERE channel = ? AND topic = ?";
    this.#updateValue = database.prepare(update);
    this.#storeDeletion = database.prepare(update + " AND length(payload) > 0");
    this.#insertValue = database.prepare(
      "INSERT INTO latest_values (offset, message_id, timestamp, headers, props, payload, " +
        `retain, bridge, client, qos, checksum, checksum_offset, channel, topic) VALUES ${
          slots(14)
        }`,
    );
    this.#deleteValue = database.prepare(
      "DELETE FROM latest_values WHERE channel = ? AND topic = ?",
    );
    this.#insertJob = database.prepare(
      "INSERT INTO queue_items (channel, offset, attempts, first_delivered, last_delivered, " +
        "topic, message_id, timestamp, headers, props, payload, retain, bridge, client, qos, " +
        `checksum) VALUES (?, ?, 0, 0, 0, ${new Array(11).fill("?").join(", ")})`,
    );
    this.#deleteHold = database.prepare(
      "DELETE FROM held_publishes WHERE channel = ? AND client = ? AND packet = ?",
    );
    this.#insertHold = database.prepare(
      "INSERT INTO held_publishes (channel, client, packet, held_at, topic, message_id, " +
        `timestamp, headers, props, payload, retain, bridge, qos, checksum) VALUES ${slots(14)}`,
    );
  }

  /** Returns the offset that the message gets in its channel, or 0 for a row that has no offset. */
  write(row: Unpacker, kind: number): number {
    if (kind === RowKind.AmqpCopy || kind === RowKind.AmqpDrop) {
      this.amqp!.publish(row, kind);
      return 0;
    }
    if (kind === RowKind.Ingest) {
      this.ingest!.queue(row);
      return 0;
    }
    const channel = this.channels.at(row.tag);
    switch (kind) {
      case RowKind.Append:
        return this.append(channel, row);
      case RowKind.Set:
      case RowKind.Retain:
        return this.set(channel, row, kind === RowKind.Retain);
      case RowKind.Enqueue:
        return this.enqueue(channel, row);
      case RowKind.Release:
        if (this.dropHold(channel.name, row.client ?? "", row.extra)) return 0;
        throw new Error("what is released is not held");
      case RowKind.Hold:
        this.#insertHold.run(
          channel.name,
          row.client ?? "",
          row.extra,
          row.heldAt,
          row.topic,
          row.messageId,
          row.timestamp,
          row.headers,
          row.props,
          row.payload,
          row.retain,
          row.bridge,
          row.qos,
          checksumOf(channel, 0, row),
        );
        return 0;
      default:
        throw new Error(`unknown kind of publish row: ${kind}`);
    }
  }

  /** Returns false if there was no such hold. */
  dropHold(channel: string, clientId: string, packetId: number): boolean {
    return Number(this.#deleteHold.run(channel, clientId, packetId).changes) === 1;
  }

  /**
   * The row is buffered for a multi-row INSERT, so the caller must call `flush` before it commits.
   */
  append(channel: StoredChannel, row: Unpacker): number {
    this.channels.touch(channel);
    const offset = channel.next++;
    channel.bytes += row.size;
    if (channel.segmented) channel.forming.add(offset, row.topic, row.timestamp);
    this.#records.add(channel.name, offset, row, checksumOf(channel, offset, row, row.onlyFor));
    return offset;
  }

  /**
   * Stores a message as the latest value of its topic. Returns the message's offset, or 0 if no row
   * was stored.
   *
   * A message with an empty payload deletes the topic's value:
   * - If `retained` is true (an MQTT retained message), the topic's row is removed.
   * - If `retained` is false, the empty message replaces the value and stays as a deletion marker.
   *   If the topic has no value, nothing is stored.
   */
  set(channel: StoredChannel, row: Unpacker, retained: boolean): number {
    const empty = row.payload.byteLength === 0;
    if (empty && retained) {
      this.channels.touch(channel);
      channel.depth -= Number(this.#deleteValue.run(channel.name, row.topic).changes);
      return 0;
    }
    const values: RowValue[] = [
      channel.next,
      row.messageId,
      row.timestamp,
      row.headers,
      row.props,
      row.payload,
      row.retain,
      row.bridge,
      row.client,
      row.qos,
      valuesHaveChecksums(channel.name) ? checksumOf(channel, channel.next, row) : null,
      channel.next,
      channel.name,
      row.topic,
    ];
    const replace = empty ? this.#storeDeletion : this.#updateValue;
    const isNew = Number(replace.run(...values).changes) === 0;
    if (isNew) {
      if (empty) return 0;
      this.#insertValue.run(...values);
      channel.depth++;
    }
    channel.ranges!.set(row, channel.next, isNew);
    this.channels.touch(channel);
    return channel.next++;
  }

  enqueue(channel: StoredChannel, row: Unpacker): number {
    this.channels.touch(channel);
    const offset = channel.next++;
    channel.bytes += row.size;
    channel.depth++;
    this.#insertJob.run(
      channel.name,
      offset,
      row.topic,
      row.messageId,
      row.timestamp,
      row.headers,
      row.props,
      row.payload,
      row.retain,
      row.bridge,
      row.client,
      row.qos,
      checksumOf(channel, offset, row),
    );
    return offset;
  }

  flush(): void {
    this.amqp?.inserts.flush();
    this.ingest?.flush();
    this.#records.flush();
  }

  /** Called when the transaction has failed. */
  drop(): void {
    this.amqp?.inserts.drop();
    this.ingest?.drop();
    this.#records.drop();
  }
}

function checksumOf(
  { name }: StoredChannel,
  offset: number,
  row: Unpacker,
  onlyFor: string | null = null,
): number {
  const { topic, messageId, headers, props, payload } = row;
  return messageChecksum(name, offset, topic, messageId, headers, props, payload, onlyFor);
}
