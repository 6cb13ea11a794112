import type { DatabaseSync, StatementSync } from "node:sqlite";
import type { AmqpRows } from "./amqp_rows.ts";
import type { IngestRows } from "../../tables/rows.ts";
import { RowKind } from "../../../database/requests/messages.ts";
import { boundCells, type Unpacker } from "../../../database/requests/packing.ts";
import { RecordInserts } from "./record_inserts.ts";
import type { StoredChannel, StoredChannels } from "./stored_channels.ts";
import { packedChecksum } from "../../checksums/checksum.ts";
import { columnNames, COMMON_FIELDS } from "../../../database/columns/message_fields.ts";
import { placeholders } from "../../../database/columns/message_sql.ts";

const CONTENT = columnNames(COMMON_FIELDS).filter((column) => column !== "topic");
const CLIENT_CELL = CONTENT.indexOf("client");

/** The order is that of `boundCells`. */
const VALUE = [...CONTENT, "offset", "checksum_offset", "checksum"];
const JOB = [...CONTENT, "offset", "attempts", "checksum", "channel", "topic"];
const HOLD = [...CONTENT, "packet", "held_at", "checksum", "channel", "topic"];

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
    this.#records = new RecordInserts(database);
    const assignments = VALUE.map((column) => `${column} = ?`);
    const update = `UPDATE latest_values SET ${assignments} WHERE channel = ? AND topic = ?`;
    this.#updateValue = database.prepare(update);
    this.#storeDeletion = database.prepare(update + " AND length(payload) > 0");
    this.#insertValue = database.prepare(
      `INSERT INTO latest_values (${VALUE}, channel, topic) VALUES (${placeholders(VALUE)}, ?, ?)`,
    );
    this.#deleteValue = database.prepare(
      "DELETE FROM latest_values WHERE channel = ? AND topic = ?",
    );
    this.#insertJob = database.prepare(
      `INSERT INTO queue_items (${JOB}, first_delivered, last_delivered) ` +
        `VALUES (${placeholders(JOB)}, 0, 0)`,
    );
    this.#deleteHold = database.prepare(
      "DELETE FROM held_publishes WHERE channel = ? AND client = ? AND packet = ?",
    );
    this.#insertHold = database.prepare(
      `INSERT INTO held_publishes (${HOLD}) VALUES (${placeholders(HOLD)})`,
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
        if (this.dropHold(channel.name, row.clientId ?? "", row.extra)) return 0;
        throw new Error("what is released is not held");
      case RowKind.Hold:
        this.#hold(channel, row);
        return 0;
      default:
        throw new Error(`unknown kind of publish row: ${kind}`);
    }
  }

  #hold({ name }: StoredChannel, row: Unpacker): void {
    const values = boundCells(row, row.extra, row.heldAt, packedChecksum(name, 0, row), name);
    // The client is part of a hold's key, so it cannot be NULL.
    values[CLIENT_CELL] ??= "";
    this.#insertHold.run(...values);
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
    this.#records.add(channel.name, offset, row, packedChecksum(channel.name, offset, row, true));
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
    const { name, next } = channel;
    const values = boundCells(row, next, null, packedChecksum(name, next, row), name);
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
    const checksum = packedChecksum(channel.name, offset, row);
    this.#insertJob.run(...boundCells(row, offset, 0, checksum, channel.name));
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
