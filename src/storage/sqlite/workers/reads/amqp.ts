import type { DatabaseSync } from "node:sqlite";
import { INDEX_NUMBERS, type StoredMessageIndex } from "../../../contract/amqp.ts";
import {
  type AmqpMessageRow,
  type AmqpMessagesAnswer,
  type AmqpRead,
  packMessages,
} from "../../../database/requests/amqp_messages.ts";
import { whole, wholeText } from "../schema/amqp_names.ts";
import { prepareAll, type Statements } from "../connection/connection.ts";
import { arraysOf } from "../connection/statements.ts";
import { bodyChecksumOf } from "../../checksums/columns.ts";
import {
  amqpRowPasses,
  bodyPasses,
  nameOfAmqpMessage,
  reportFailedChecksum,
} from "../../checksums/rows.ts";

const SQL = {
  index: "SELECT queue_id, seq, iif(body_id IS NULL, length(body), " +
    "coalesce((SELECT length(body) FROM saguin_amqp_body WHERE id = body_id), 0)), " +
    "priority, coalesce(ttl_ms, -1), " +
    "enqueued_at / 1000000, deliveries FROM amqp_msg WHERE (queue_id, seq) > (?, ?) " +
    "ORDER BY queue_id, seq LIMIT ?",
  messages: `SELECT seq, ${whole("exchange")}, ${whole("rkey")}, props, body, body_id, checksum
    FROM amqp_msg WHERE queue_id = ? AND seq IN (SELECT value FROM json_each(?))`,
  bodies: `SELECT id, '', '', zeroblob(0), body, NULL, ${bodyChecksumOf("b.id")}
    FROM saguin_amqp_body b WHERE id IN (SELECT value FROM json_each(?))`,
  queueName: "SELECT name FROM amqp_queue WHERE id = ?",
  usersOfBody: "SELECT queue_id, seq FROM amqp_msg WHERE body_id = ?",
};

/** The object is created on first use, because these tables exist only if AMQP is configured. */
export class AmqpReads {
  readonly #sql: Statements<typeof SQL>;

  constructor(database: DatabaseSync) {
    this.#sql = prepareAll(database, SQL, arraysOf);
  }

  read(read: AmqpRead): StoredMessageIndex | AmqpMessagesAnswer {
    if (read.look === "messages") return this.#readMessages(read);
    if (read.look === "bodies") return this.#readBodies(read.ids);
    const { after, max } = read;
    const rows = this.#sql.index.all(after.queue, after.seq, max) as unknown as number[][];
    const index = new Float64Array(rows.length * INDEX_NUMBERS);
    rows.forEach((row, i) => index.set(row, i * INDEX_NUMBERS));
    return index;
  }

  #readMessages(read: Extract<AmqpRead, { look: "messages" }>): AmqpMessagesAnswer {
    const taken = this.#sql.messages.all(
      read.queue,
      JSON.stringify(read.seqs),
    ) as unknown as AmqpMessageRow[];
    for (const row of taken) {
      row[1] = wholeText(row[1]);
      row[2] = wholeText(row[2]);
    }
    return packMessages(taken.filter((row) => {
      if (amqpRowPasses(row)) return true;
      this.#report(read.queue, row[0]);
      return false;
    }));
  }

  #readBodies(ids: readonly number[]): AmqpMessagesAnswer {
    const bodies = this.#sql.bodies.all(JSON.stringify(ids)) as unknown as AmqpMessageRow[];
    return packMessages(bodies.filter(([id, , , , body, , checksum]) => {
      if (bodyPasses(id, body, checksum)) return true;
      const users = this.#sql.usersOfBody.all(id) as unknown as number[][];
      for (const [queue, seq] of users) this.#report(queue, seq);
      return false;
    }));
  }

  #report(queue: number, seq: number): void {
    reportFailedChecksum(nameOfAmqpMessage(this.#sql.queueName.get(queue)?.[0], seq));
  }
}
