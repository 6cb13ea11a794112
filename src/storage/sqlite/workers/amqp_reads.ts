import type { DatabaseSync, StatementSync } from "node:sqlite";
import { INDEX_NUMBERS, type StoredMessageIndex } from "../../amqp.ts";
import {
  type AmqpMessageRow,
  type AmqpMessagesAnswer,
  type AmqpRead,
  packMessages,
} from "../../database/amqp_messages.ts";
import { arraysOf } from "./connection.ts";

/**
 * Reads the tables that store AMQP data. The object is created on first use, because these tables
 * exist only if AMQP is configured.
 */
export class AmqpReads {
  readonly #index: StatementSync;
  readonly #messages: StatementSync;

  constructor(database: DatabaseSync) {
    this.#index = arraysOf(
      database,
      "SELECT queue_id, seq, length(body), priority, coalesce(ttl_ms, -1), " +
        "enqueued_at / 1000000, deliveries FROM amqp_msg WHERE (queue_id, seq) > (?, ?) " +
        "ORDER BY queue_id, seq LIMIT ?",
    );
    this.#messages = arraysOf(
      database,
      "SELECT seq, exchange, rkey, props, body FROM amqp_msg WHERE queue_id = ? " +
        "AND seq IN (SELECT value FROM json_each(?))",
    );
  }

  read(read: AmqpRead): StoredMessageIndex | AmqpMessagesAnswer {
    if (read.look === "messages") return this.#readMessages(read);
    const { after, max } = read;
    const rows = this.#index.all(after.queue, after.seq, max) as unknown as number[][];
    const index = new Float64Array(rows.length * INDEX_NUMBERS);
    rows.forEach((row, i) => index.set(row, i * INDEX_NUMBERS));
    return index;
  }

  #readMessages(read: Extract<AmqpRead, { look: "messages" }>): AmqpMessagesAnswer {
    const taken = this.#messages.all(
      read.queue,
      JSON.stringify(read.seqs),
    ) as unknown as AmqpMessageRow[];
    return packMessages(taken);
  }
}
