import type { DatabaseSync, StatementSync } from "node:sqlite";
import { INDEX_NUMBERS, type StoredMessageIndex } from "../../amqp.ts";
import type { AmqpMessagesAnswer, AmqpRead } from "../../database/amqp_messages.ts";
import { arraysOf } from "./connection.ts";

/** Reads of the AMQP tables, prepared when the first one comes: a provider without them has none. */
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
    type Row = [seq: number, exchange: string, rkey: string, props: Uint8Array, body: Uint8Array];
    const taken = this.#messages.all(read.queue, JSON.stringify(read.seqs)) as unknown as Row[];
    const bytes = taken.reduce((sum, row) => sum + row[3].length + row[4].length, 0);
    const buffer = new ArrayBuffer(bytes);
    const all = new Uint8Array(buffer);
    const numbers: number[] = [];
    const addresses: string[] = [];
    let at = 0;
    for (const [seq, exchange, rkey, props, body] of taken) {
      all.set(props, at);
      all.set(body, at + props.length);
      at += props.length + body.length;
      numbers.push(seq, props.length, props.length + body.length);
      addresses.push(exchange, rkey);
    }
    return { numbers, addresses, records: { buffer } };
  }
}
