import type { DatabaseSync, SQLInputValue } from "node:sqlite";
import type { AmqpCopy } from "../../amqp.ts";
import { ALONE_BYTES, prepareAll, type Statements } from "./connection.ts";

const ROWS_AT_ONCE = 16;

const INTO = "INSERT INTO amqp_msg (queue_id, exchange, rkey, seq, props, body";

// A queue that was deleted meanwhile takes nothing, and fails nobody else's row.
const SQL = {
  any: `${INTO}, priority, ttl_ms, enqueued_at)
    SELECT id, ?, ?, ?, ?, ?, ?, ?, ? FROM amqp_queue WHERE id = ?`,
  // Most messages have neither a priority nor a time, and binding those would slow every one.
  plain: `${INTO}) SELECT id, ?, ?, ?, ?, ? FROM amqp_queue WHERE id = ?`,
  run: `${INTO}) SELECT id, ?, ?, own.*
    FROM (VALUES ${
    new Array(ROWS_AT_ONCE).fill("(?, ?, ?)")
  }) own CROSS JOIN amqp_queue WHERE id = ?`,
};

/** Inserts the messages of AMQP queues. Small ones that came the same way share a statement. */
export class AmqpInserts {
  readonly #sql: Statements<typeof SQL>;
  #run: AmqpCopy[] = [];

  constructor(database: DatabaseSync) {
    this.#sql = prepareAll(database, SQL);
  }

  /** Writes a copy by the next `flush`. */
  add(copy: AmqpCopy): void {
    const { queue, exchange, routingKey: key, priority, ttlMs = null, enqueuedAt } = copy;
    if (priority !== 0 || ttlMs !== null) {
      this.#sql.any.run(...withOwn([exchange, key], copy), priority, ttlMs, enqueuedAt, queue);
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

  /** Forgets what was not inserted, after a failure. */
  drop(): void {
    this.#run = [];
  }

  #insertPlain(copy: AmqpCopy): void {
    this.#sql.plain.run(...withOwn([copy.exchange, copy.routingKey], copy), copy.queue);
  }
}

function withOwn(
  values: SQLInputValue[],
  { seq, content, propertyBytes }: AmqpCopy,
): SQLInputValue[] {
  values.push(seq, content.subarray(0, propertyBytes), content.subarray(propertyBytes));
  return values;
}
