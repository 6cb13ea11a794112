import type { DatabaseSync, SQLInputValue, StatementSync } from "node:sqlite";
import type { AmqpCopy } from "../../../contract/amqp.ts";
import { ALONE_BYTES, prepareAll, type Statements } from "../connection/connection.ts";
import { amqpChecksum, bodyChecksum } from "../../checksums/checksum.ts";
import { bodyChecksumOf } from "../../checksums/columns.ts";

const ROWS_AT_ONCE = 16;
const LARGE_BYTES = 4 * 1024 * 1024;
const NO_BODY = new Uint8Array(0);

const INTO = "INSERT INTO amqp_msg (queue_id, exchange, rkey, seq, checksum, props, body";

// The INSERT statements select from `amqp_queue`, so a message for a deleted queue is skipped and
// does not fail the transaction.
const SQL = {
  any: `${INTO}, priority, ttl_ms, enqueued_at)
    SELECT id, ?, ?, ?, ?, ?, ?, ?, ?, ? FROM amqp_queue WHERE id = ?`,
  shared: `${INTO}, priority, ttl_ms, enqueued_at, body_id, body_checksum)
    SELECT id, ?, ?, ?, ?, ?, zeroblob(0), ?, ?, ?, ?, ${bodyChecksumOf("?")}
    FROM amqp_queue WHERE id = ?`,
  sumBody: "UPDATE amqp_msg SET body_checksum = ? WHERE body_id = ?",
  // A body is not stored if the queues of all its messages have been deleted.
  body: `INSERT INTO saguin_amqp_body SELECT ?1, ?2
    WHERE EXISTS (SELECT 1 FROM amqp_msg WHERE body_id = ?1) ON CONFLICT DO NOTHING`,
  // The INSERT for a message without a priority or TTL. Most messages have neither, and binding
  // those values would slow every insert.
  plain: `${INTO}) SELECT id, ?, ?, ?, ?, ?, ? FROM amqp_queue WHERE id = ?`,
  run: `${INTO}) SELECT id, ?, ?, own.*
    FROM (VALUES ${
      new Array(ROWS_AT_ONCE).fill("(?, ?, ?, ?)")
    }) own CROSS JOIN amqp_queue WHERE id = ?`,
};

/**
 * Inserts the messages of AMQP queues. Consecutive small messages with the same queue, exchange and
 * routing key share one statement.
 */
export class AmqpInserts {
  readonly #sql: Statements<typeof SQL>;
  #run: AmqpCopy[] = [];

  constructor(private readonly database: DatabaseSync) {
    this.#sql = prepareAll(database, SQL);
  }

  /**
   * A large body gets a new, temporary statement, because a reused statement would keep a copy of
   * the body in memory.
   */
  #forBody(name: keyof typeof SQL, { content }: AmqpCopy): StatementSync {
    return content.length > LARGE_BYTES ? this.database.prepare(SQL[name]) : this.#sql[name];
  }

  /** The caller must call `flush` before it commits. */
  add(copy: AmqpCopy): void {
    const { queue, exchange, routingKey: key, priority, ttlMs = null, enqueuedAt } = copy;
    if (copy.bodyId !== undefined) this.#insertShared(copy, copy.bodyId);
    else if (priority !== 0 || ttlMs !== null) {
      this.#forBody("any", copy).run(
        ...withOwn([exchange, key], copy),
        priority,
        ttlMs,
        enqueuedAt,
        queue,
      );
    } else if (copy.content.length > ALONE_BYTES) this.#insertPlain(copy);
    else {
      const first = this.#run[0] ?? copy;
      if (first.queue !== queue || first.exchange !== exchange || first.routingKey !== key) {
        this.flush();
      }
      if (this.#run.push(copy) < ROWS_AT_ONCE) return;
      this.#sql.run.run(...this.#run.splice(0).reduce(withOwn, [exchange, key]), queue);
    }
  }

  flush(): void {
    if (this.#run.length > 0) { for (const copy of this.#run.splice(0)) this.#insertPlain(copy); }
  }

  /** Called when the transaction has failed. */
  drop(): void {
    this.#run = [];
  }

  #insertShared(copy: AmqpCopy, bodyId: number): void {
    const { queue, exchange, routingKey, seq, content, propertyBytes } = copy;
    const { priority, ttlMs = null, enqueuedAt } = copy;
    const props = content.subarray(0, propertyBytes);
    this.#sql.shared.run(
      exchange,
      routingKey,
      seq,
      amqpChecksum(seq, exchange, routingKey, props, NO_BODY, bodyId),
      props,
      priority,
      ttlMs,
      enqueuedAt,
      bodyId,
      bodyId,
      queue,
    );
    if (content.length === propertyBytes) return;
    const body = content.subarray(propertyBytes);
    const isNew = this.#forBody("body", copy).run(bodyId, body).changes > 0;
    if (isNew) this.#sql.sumBody.run(bodyChecksum(bodyId, body), bodyId);
  }

  #insertPlain(copy: AmqpCopy): void {
    this.#forBody("plain", copy).run(
      ...withOwn([copy.exchange, copy.routingKey], copy),
      copy.queue,
    );
  }
}

function withOwn(
  values: SQLInputValue[],
  { seq, exchange, routingKey, content, propertyBytes }: AmqpCopy,
): SQLInputValue[] {
  const props = content.subarray(0, propertyBytes);
  const body = content.subarray(propertyBytes);
  values.push(seq, amqpChecksum(seq, exchange, routingKey, props, body, null), props, body);
  return values;
}
