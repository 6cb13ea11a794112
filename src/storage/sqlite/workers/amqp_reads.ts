import type { DatabaseSync, StatementSync } from "node:sqlite";
import { INDEX_NUMBERS, type StoredMessageIndex } from "../../amqp.ts";
import type { AmqpMessagesAnswer, AmqpRead } from "../amqp_messages.ts";
import { arraysOf } from "./connection.ts";

/** Reads of the AMQP tables, prepared when the first one comes: a provider without them has none. */
export class AmqpReads {
  readonly #index: StatementSync;
  readonly #messages: StatementSync;

  constructor(database: DatabaseSync) {
    this.#index = arraysOf(
      database,
      "SELECT queue_id, seq, length(body) FROM amqp_msg WHERE (queue_id, seq) > (?, ?) " +
        "ORDER BY queue_id, seq LIMIT ?",
    );
    this.#messages = arraysOf(
      database,
      "SELECT seq, exchange, rkey, props, body FROM amqp_msg WHERE queue_id = ? AND seq >= ? " +
        "ORDER BY seq LIMIT ?",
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
    const taken: Row[] = [];
    let bytes = 0;
    const rows = this.#messages.iterate(read.queue, read.from, read.max);
    for (const row of rows as unknown as Iterable<Row>) {
      const size = row[3].length + row[4].length;
      if (taken.length > 0 && bytes + size > read.maxBytes) break;
      bytes += size;
      taken.push(row);
    }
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
