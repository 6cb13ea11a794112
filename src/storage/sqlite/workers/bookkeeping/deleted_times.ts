/** The rows of the notes that `notes/deleted_times.ts` describes. */
import type { DatabaseSync } from "node:sqlite";
import {
  DELETED_TIMES,
  type DeletedTimesNote,
  type DeletedTimesRow,
} from "../../../notes/deleted_times.ts";
import type { Message } from "../../../record.ts";
import { valueChecksumSql } from "../../checksums/tables.ts";
import { cached } from "../connection/statements.ts";

const STORE = `'${DELETED_TIMES.store}'`;
const OF_LOG = `channel = ${STORE} AND topic = ?1`;

const SELECT = "SELECT floor, payload, CAST(timestamp AS INTEGER) AS timestamp " +
  `FROM channels LEFT JOIN latest_values ON ${OF_LOG} WHERE name = ?1`;
const TAKE_OFFSET = `INSERT INTO channels VALUES (${STORE}, 'latest', 2, 1, 0) ` +
  "ON CONFLICT DO UPDATE SET next = next + 1";
const INSERT = "INSERT INTO latest_values " +
  "(channel, topic, offset, message_id, timestamp, payload, retain, qos) " +
  `SELECT name, ?1, next - 1, '', ?2, ?3, 1, 1 FROM channels WHERE name = ${STORE}`;

export function readDeletedTimes(database: DatabaseSync, log: string): DeletedTimesRow {
  const { floor, ...note } = cached(database, SELECT, "bigints").get(log) ?? {};
  const isStored = note.payload instanceof Uint8Array && note.timestamp !== null;
  return [Number(floor), isStored ? note as DeletedTimesNote : undefined];
}

export function writeDeletedTimes(database: DatabaseSync, note: Message): void {
  const values = [note.topic, note.timestamp, note.payload];
  const update = cached(
    database,
    `UPDATE latest_values SET timestamp = ?2, payload = ?3, ${
      valueChecksumSql(database, "?3")
    } WHERE ${OF_LOG}`,
  );
  if (update.run(...values).changes > 0) return;
  cached(database, TAKE_OFFSET).run();
  cached(database, INSERT).run(...values);
  // The checksum covers the offset that the row has just got.
  update.run(...values);
}

export function dropDeletedTimes(database: DatabaseSync, log: string): void {
  cached(database, `DELETE FROM latest_values WHERE ${OF_LOG}`).run(log);
}
