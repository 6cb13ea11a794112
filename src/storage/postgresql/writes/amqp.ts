/** Builds the statements for all writes to the AMQP tables. */
import {
  type AmqpCopy,
  type AmqpSettlement,
  DROPPED,
  MESSAGES_PER_REMOVAL,
  REMOVED,
  type StoredAmqpObjects,
} from "../../contract/amqp.ts";
import type { AmqpWrite } from "../../database/requests/amqp_messages.ts";
import { columnsOf, keyed, type Rows, type Statement, unnest } from "../client/statement.ts";
import { type Plan, plan } from "./plan.ts";

const SOME = `WHERE ${keyed("amqp_msg", "queue_id = $1 AND seq = one", "$2::bigint[]")}`;

const INSERT =
  `INSERT INTO amqp_msg (queue_id, seq, exchange, rkey, priority, ttl_ms, enqueued_at, body_id, props, body)
  SELECT * FROM ${
    unnest(1, [
      "bigint",
      "bigint",
      "text",
      "text",
      "smallint",
      "bigint",
      "bigint",
      "bigint",
      "bytea",
      "bytea",
    ])
  } AS given (queue)
  WHERE queue = ANY(ARRAY(SELECT id FROM amqp_queue WHERE id = ANY($1)))`;

/**
 * A body is skipped if no stored message refers to it, which happens when the queues were deleted.
 */
const INSERT_BODIES = `INSERT INTO saguin_amqp_body
  SELECT * FROM ${unnest(1, ["bigint", "bytea"])} AS given (id)
  WHERE (SELECT true FROM amqp_msg WHERE body_id = given.id LIMIT 1) ON CONFLICT DO NOTHING`;

const NO_BODY = new Uint8Array(0);

function bodyOf({ content, propertyBytes }: AmqpCopy): Uint8Array {
  return content.subarray(propertyBytes);
}

/** Messages for a deleted queue are skipped, so they do not fail the other rows. */
export function insertCopies(copies: readonly AmqpCopy[]): Statement[] {
  if (copies.length === 0) return [];
  const statements: Statement[] = [[
    INSERT,
    ...columnsOf(
      copies,
      "queue",
      "seq",
      "exchange",
      "routingKey",
      "priority",
      "ttlMs",
      "enqueuedAt",
      "bodyId",
    ),
    copies.map((copy) => copy.content.subarray(0, copy.propertyBytes)),
    copies.map((copy) => copy.bodyId === undefined ? bodyOf(copy) : NO_BODY),
  ]];
  const shared = copies.filter((copy) => copy.bodyId !== undefined && bodyOf(copy).length > 0);
  if (shared.length > 0) {
    statements.push([INSERT_BODIES, ...columnsOf(shared, "bodyId"), shared.map(bodyOf)]);
  }
  return statements;
}

export function deleteCopies(queue: number, seqs: readonly number[]): Statement {
  return [`DELETE FROM amqp_msg ${SOME}`, queue, seqs];
}

/** @param hasRoom returns statements that fail unless the given number of bytes is free */
export function planAmqp(write: AmqpWrite, hasRoom: (bytes: number) => Statement[]): Plan {
  switch (write.change) {
    case "load":
      return { statements: LOAD, value: loaded, repeatable: true };
    case "settle":
      return plan(...settle(write.settlement));
    case "clear":
      return {
        statements: [[
          `DELETE FROM amqp_msg WHERE ctid = ANY(ARRAY(
            SELECT ctid FROM amqp_msg WHERE queue_id = $1 ORDER BY seq LIMIT ${MESSAGES_PER_REMOVAL}))`,
          write.queue,
        ]],
        value: ([{ count }]) => count === MESSAGES_PER_REMOVAL,
      };
    case "probe":
      // The test row has random bytes, so that the server cannot compress it. No queue has the id
      // -1.
      return plan(...hasRoom(write.bytes), [
        `INSERT INTO amqp_msg SELECT -1, 0, '', '', '', string_agg(uuid_send(gen_random_uuid()), ''), 0, NULL, 0
        FROM generate_series(0, $1::int / 16)`,
        write.bytes,
      ], deleteCopies(-1, [0]));
    case "declare-exchange": {
      const { name, type, autoDelete, args, declaredBy, internal } = write.exchange;
      return plan(
        ["DELETE FROM amqp_exchange WHERE name = $1", name],
        [
          "INSERT INTO amqp_exchange VALUES ($1, $2, $3, $4, $5, $6)",
          name,
          type,
          +autoDelete,
          args,
          declaredBy,
          +internal,
        ],
      );
    }
    case "delete-exchange":
      return plan(
        ["DELETE FROM amqp_bind WHERE exchange = $1", write.name],
        ["DELETE FROM saguin_amqp_exchange_bind WHERE $1 IN (exchange, destination)", write.name],
        ["DELETE FROM amqp_exchange WHERE name = $1", write.name],
      );
    case "declare-queue": {
      const { id, name, autoDelete, args, declaredBy } = write.queue;
      return plan(
        [deleteQueue("name = $1 AND id <> $2"), name, id],
        [
          `INSERT INTO amqp_queue VALUES ($1, $2, $3, $4, 0, $5)
           ON CONFLICT (name) DO UPDATE SET declared_by = excluded.declared_by`,
          id,
          name,
          +autoDelete,
          args,
          declaredBy,
        ],
      );
    }
    case "delete-queue":
      return plan([deleteQueue("id = $1"), write.id]);
    case "define":
    case "undefine": {
      const { vhost, kind, name } = write.definition;
      const key = [vhost, kind, name];
      const undefine: Statement = [
        "DELETE FROM saguin_amqp_definition WHERE (vhost, kind, name) = ($1, $2, $3)",
        ...key,
      ];
      if (write.change === "undefine") return plan(undefine);
      const insert = "INSERT INTO saguin_amqp_definition VALUES ($1, $2, $3, $4)";
      return plan(undefine, [insert, ...key, write.definition.value]);
    }
    case "delete-vhost":
      return plan(["DELETE FROM saguin_amqp_definition WHERE vhost = $1", write.vhost]);
    case "bind":
    case "unbind": {
      const { exchange, destination, routingKey, args, boundBy } = write.binding;
      const [table, column, source] = typeof destination === "number"
        ? ["amqp_bind", "queue_id", "SELECT $1, id, $3, $4, $5 FROM amqp_queue WHERE id = $2"]
        : ["saguin_amqp_exchange_bind", "destination", "VALUES ($1, $2, $3, $4, $5)"];
      const key = [exchange, destination, routingKey, args];
      const unbind: Statement = [
        `DELETE FROM ${table}
        WHERE (exchange, ${column}, rkey, sha256(args)) = ($1, $2, $3, sha256($4))`,
        ...key,
      ];
      if (write.change === "unbind") return plan(unbind);
      return plan(unbind, [`INSERT INTO ${table} ${source}`, ...key, boundBy]);
    }
  }
}

function deleteQueue(condition: string): string {
  return `WITH gone AS (DELETE FROM amqp_queue WHERE ${condition} RETURNING id)
    DELETE FROM amqp_msg WHERE queue_id = (SELECT id FROM gone)`;
}

function settle({ queues, seqs, fates, copies }: AmqpSettlement): Statement[] {
  const alike = Map.groupBy(queues.keys(), (i) => `${queues[i]} ${fates[i]}`);
  const statements = [...alike.values()].map((places): Statement => {
    const queue = queues[places[0]];
    const fate = fates[places[0]];
    const some = places.map((i) => seqs[i]);
    if (fate === REMOVED) return deleteCopies(queue, some);
    if (fate !== DROPPED) {
      return [
        `UPDATE amqp_msg SET deliveries = greatest(deliveries, $3) ${SOME}`,
        queue,
        some,
        fate,
      ];
    }
    return [
      `WITH gone AS (DELETE FROM amqp_msg ${SOME} RETURNING 1)
      UPDATE amqp_queue SET dropped = dropped + (SELECT count(*) FROM gone) WHERE id = $1`,
      queue,
      some,
    ];
  });
  // The copies come first, so that the deletions keep a shared body that a copy refers to.
  return [...insertCopies(copies), ...statements];
}

const LOAD: Statement[] = [
  // Deletes the messages of queues that no longer exist. It skips from queue to queue in the index,
  // so it does not read the messages of existing queues.
  [`WITH RECURSIVE used (id) AS (SELECT min(queue_id) FROM amqp_msg UNION ALL
      SELECT (SELECT min(queue_id) FROM amqp_msg WHERE queue_id > id) FROM used WHERE id IS NOT NULL)
    DELETE FROM amqp_msg WHERE queue_id = ANY(ARRAY(SELECT id FROM used EXCEPT SELECT id FROM amqp_queue))`],
  ["SELECT name, type, auto_delete = 1, internal = 1, args, declared_by FROM amqp_exchange ORDER BY name"],
  ["SELECT id, name, auto_delete = 1, args, declared_by, dropped FROM amqp_queue ORDER BY id"],
  ["SELECT exchange, queue_id, rkey, args, bound_by FROM amqp_bind"],
  ["SELECT exchange, destination, rkey, args, bound_by FROM saguin_amqp_exchange_bind"],
  ["SELECT coalesce(max((SELECT max(seq) FROM amqp_msg WHERE queue_id = id)), 0) FROM amqp_queue"],
  ["SELECT vhost, kind, name, value FROM saguin_amqp_definition"],
];

function loaded(
  [orphans, exchanges, queues, toQueues, toExchanges, [[lastSeq]], definitions]: Rows[],
): StoredAmqpObjects {
  return {
    definitions: definitions.map(([vhost, kind, name, value]) => ({ vhost, kind, name, value })),
    exchanges: exchanges.map(([name, type, autoDelete, internal, args, declaredBy]) => (
      { name, type, autoDelete, internal, args: new Uint8Array(args), declaredBy }
    )),
    queues: queues.map(([id, name, autoDelete, args, declaredBy, dropped]) => (
      { id, name, autoDelete, args: new Uint8Array(args), declaredBy, dropped }
    )),
    bindings: [...toQueues, ...toExchanges].map((
      [exchange, destination, routingKey, args, boundBy],
    ) => (
      { exchange, destination, routingKey, args: new Uint8Array(args), boundBy }
    )),
    lastSeq,
    orphans: orphans.count,
  };
}
