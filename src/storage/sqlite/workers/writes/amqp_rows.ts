import { amqpCopyOf } from "../../../database/requests/extension_packing.ts";
import type { DatabaseSync } from "node:sqlite";
import {
  type AmqpChange,
  type AmqpSettlement,
  DROPPED,
  MESSAGES_PER_REMOVAL,
  REMOVED,
  type StoredAmqpObjects,
  type StoredAmqpQueue,
  type StoredBinding,
  type StoredDefinition,
  type StoredExchange,
} from "../../../contract/amqp.ts";
import type { AmqpWrite } from "../../../database/requests/amqp_messages.ts";
import { RowKind } from "../../../database/requests/messages.ts";
import type { Unpacker } from "../../../database/requests/packing.ts";
import { AmqpInserts } from "./amqp_inserts.ts";
import { cutStoredNames, whole, wholeText } from "../schema/amqp_names.ts";
import { prepareAll, type Statements } from "../connection/connection.ts";

const SQL = {
  deleteRun: "DELETE FROM amqp_msg WHERE queue_id = ? AND seq BETWEEN ? AND ?",
  deleteCopy: "DELETE FROM amqp_msg WHERE queue_id = ? AND seq = ?",
  countDeliveries: "UPDATE amqp_msg SET deliveries = ? WHERE queue_id = ? AND seq = ?",
  countDropped: "UPDATE amqp_queue SET dropped = dropped + 1 WHERE id = ?",
  clear: `DELETE FROM amqp_msg WHERE queue_id = ?1 AND seq <= (SELECT max(seq) FROM
    (SELECT seq FROM amqp_msg WHERE queue_id = ?1 ORDER BY seq LIMIT ${MESSAGES_PER_REMOVAL}))`,
  insertExchange: `INSERT OR REPLACE INTO amqp_exchange
    (name, type, auto_delete, internal, args, declared_by) VALUES (?, ?, ?, ?, ?, ?)`,
  deleteExchange: "DELETE FROM amqp_exchange WHERE name = ?",
  unbindAllQueues: "DELETE FROM amqp_bind WHERE exchange = ?",
  unbindAllExchanges:
    "DELETE FROM saguin_amqp_exchange_bind WHERE exchange = ?1 OR destination = ?1",
  deleteStaleQueue: "DELETE FROM amqp_queue WHERE name = ? AND id <> ?",
  insertQueue: `INSERT INTO amqp_queue (id, name, auto_delete, args, declared_by)
    VALUES (?, ?, ?, ?, ?) ON CONFLICT(name) DO UPDATE SET declared_by = excluded.declared_by`,
  deleteQueue: "DELETE FROM amqp_queue WHERE id = ?",
  bindQueue: `INSERT OR REPLACE INTO amqp_bind (exchange, queue_id, rkey, args, bound_by)
    SELECT ?1, ?2, ?3, ?4, ?5 WHERE EXISTS (SELECT 1 FROM amqp_queue WHERE id = ?2)`,
  unbindQueue:
    "DELETE FROM amqp_bind WHERE exchange = ? AND queue_id = ? AND rkey = ? AND args = ?",
  bindExchange: `INSERT OR REPLACE INTO saguin_amqp_exchange_bind
    (exchange, destination, rkey, args, bound_by) VALUES (?, ?, ?, ?, ?)`,
  unbindExchange: `DELETE FROM saguin_amqp_exchange_bind
    WHERE exchange = ? AND destination = ? AND rkey = ? AND args = ?`,
  define: `INSERT INTO saguin_amqp_definition VALUES (?, ?, ?, ?)
    ON CONFLICT (vhost, kind, name) DO UPDATE SET value = excluded.value`,
  undefine: "DELETE FROM saguin_amqp_definition WHERE vhost = ? AND kind = ? AND name = ?",
  deleteVhost: "DELETE FROM saguin_amqp_definition WHERE vhost = ?",
  // Inserts a temporary row to test whether the database has space again. The row has an empty
  // name, which no stored exchange has.
  insertProbe: `INSERT INTO amqp_exchange (name, type, auto_delete, args)
    VALUES ('', '', 0, zeroblob(?))`,
};

const LONGEST_RUN = 64;

/** Performs all writes to the AMQP tables. The caller manages the transaction. */
export class AmqpRows {
  readonly #sql: Statements<typeof SQL>;
  readonly inserts: AmqpInserts;

  constructor(private readonly database: DatabaseSync) {
    this.#sql = prepareAll(database, SQL);
    this.inserts = new AmqpInserts(database);
  }

  publish(row: Unpacker, kind: number): void {
    if (kind === RowKind.AmqpCopy) return this.inserts.add(amqpCopyOf(row));
    this.inserts.flush();
    this.#sql.deleteCopy.run(row.tag, row.heldAt);
  }

  run(write: AmqpWrite): unknown {
    switch (write.change) {
      case "load":
        return this.#load();
      case "settle":
        return this.#settle(write.settlement);
      case "clear":
        return Number(this.#sql.clear.run(write.queue).changes) >= MESSAGES_PER_REMOVAL;
      case "probe":
        this.#sql.insertProbe.run(write.bytes);
        return void this.#sql.deleteExchange.run("");
      default:
        return this.#change(write);
    }
  }

  #change(write: AmqpChange): void {
    const sql = this.#sql;
    switch (write.change) {
      case "declare-exchange": {
        const { name, type, autoDelete, internal, args, declaredBy } = write.exchange;
        sql.insertExchange.run(name, type, Number(autoDelete), Number(internal), args, declaredBy);
        break;
      }
      case "delete-exchange":
        sql.unbindAllQueues.run(write.name);
        sql.unbindAllExchanges.run(write.name);
        sql.deleteExchange.run(write.name);
        break;
      case "declare-queue": {
        const { id, name, autoDelete, args, declaredBy } = write.queue;
        sql.deleteStaleQueue.run(name, id);
        sql.insertQueue.run(id, name, Number(autoDelete), args, declaredBy);
        break;
      }
      case "delete-queue":
        sql.deleteQueue.run(write.id);
        break;
      case "define": {
        const { vhost, kind, name, value } = write.definition;
        sql.define.run(vhost, kind, name, value);
        break;
      }
      case "undefine": {
        const { vhost, kind, name } = write.definition;
        sql.undefine.run(vhost, kind, name);
        break;
      }
      case "delete-vhost":
        sql.deleteVhost.run(write.vhost);
        break;
      case "bind": {
        const { exchange, destination, routingKey, args, boundBy } = write.binding;
        const bind = typeof destination === "number" ? sql.bindQueue : sql.bindExchange;
        bind.run(exchange, destination, routingKey, args, boundBy);
        break;
      }
      case "unbind": {
        const { exchange, destination, routingKey, args } = write.binding;
        const unbind = typeof destination === "number" ? sql.unbindQueue : sql.unbindExchange;
        unbind.run(exchange, destination, routingKey, args);
      }
    }
  }

  #settle({ queues, seqs, fates, copies }: AmqpSettlement): void {
    const sql = this.#sql;
    const goesOn = (i: number) =>
      fates[i] === REMOVED && fates[i + 1] === REMOVED && queues[i + 1] === queues[i] &&
      seqs[i + 1] === seqs[i] + 1;
    // A copy that refers to a stored body comes first, so that the deletions keep that body.
    for (const copy of copies) if (copy.bodyId !== undefined) this.inserts.add(copy);
    for (let i = 0; i < queues.length; i++) {
      if (fates[i] > 0) sql.countDeliveries.run(fates[i], queues[i], seqs[i]);
      else if (goesOn(i)) {
        const first = i;
        while (i - first < LONGEST_RUN - 1 && goesOn(i)) i++;
        sql.deleteRun.run(queues[i], seqs[first], seqs[i]);
      } else if (sql.deleteCopy.run(queues[i], seqs[i]).changes > 0 && fates[i] === DROPPED) {
        sql.countDropped.run(queues[i]);
      }
    }
    // The other copies come last, so that they can use the freed space.
    for (const copy of copies) if (copy.bodyId === undefined) this.inserts.add(copy);
    this.inserts.flush();
  }

  #load(): StoredAmqpObjects {
    const { database } = this;
    const orphans = database.prepare(
      "DELETE FROM amqp_msg WHERE queue_id NOT IN (SELECT id FROM amqp_queue)",
    ).run();
    database.prepare(
      "DELETE FROM amqp_bind WHERE queue_id NOT IN (SELECT id FROM amqp_queue)",
    ).run();
    cutStoredNames(database);
    const exchanges = database.prepare(
      `SELECT ${whole("name")} AS name, type, auto_delete AS autoDelete, internal, args,
       declared_by AS declaredBy FROM amqp_exchange WHERE name <> '' ORDER BY amqp_exchange.name`,
    ).all().map((row) =>
      ({
        ...row,
        name: wholeText(row.name),
        autoDelete: row.autoDelete !== 0,
        internal: row.internal !== 0,
      }) as StoredExchange
    );
    const queues = database.prepare(
      `SELECT id, ${whole("name")} AS name, auto_delete AS autoDelete, args,
       declared_by AS declaredBy, dropped FROM amqp_queue ORDER BY id`,
    ).all().map((row) =>
      ({ ...row, name: wholeText(row.name), autoDelete: row.autoDelete !== 0 }) as StoredAmqpQueue
    );
    const bindings = database.prepare(
      `SELECT ${whole("exchange")} AS exchange, ${whole("destination")} AS destination,
       ${whole("rkey")} AS routingKey, args, bound_by AS boundBy
       FROM (SELECT exchange, queue_id AS destination, rkey, args, bound_by FROM amqp_bind
       UNION ALL SELECT exchange, destination, rkey, args, bound_by FROM saguin_amqp_exchange_bind)`,
    ).all().map((row) =>
      ({
        ...row,
        exchange: wholeText(row.exchange),
        destination: wholeText(row.destination),
        routingKey: wholeText(row.routingKey),
      }) as unknown as StoredBinding
    );
    const { last } = database.prepare("SELECT coalesce(max(seq), 0) AS last FROM amqp_msg").get()!;
    const definitions = database.prepare("SELECT * FROM saguin_amqp_definition").all()
      .map((row) => ({ ...row }) as unknown as StoredDefinition);
    return {
      definitions,
      exchanges,
      queues,
      bindings,
      lastSeq: last as number,
      orphans: Number(orphans.changes),
    };
  }
}
