/** The rows of the notes that `notes/deleted_times.ts` describes. */
import { DIED_AT } from "../../jobs/death_time.ts";
import {
  DELETED_TIMES,
  DeletedRecords,
  type DeletedTimesRow,
  type DeletionTime,
} from "../../notes/deleted_times.ts";
import { recordSize } from "../../record.ts";
import { ofChannel, updateChannel } from "./generations.ts";
import { type ResultRow, rowsOf, type Runner, type Statement } from "../client/statement.ts";

const { store } = DELETED_TIMES;

const SELECT = `SELECT floor, payload, timestamp FROM ${ofChannel("floor")} AS log
  LEFT JOIN latest_values ON channel = '${store}' AND topic = $1`;

const UPDATE = `UPDATE latest_values SET timestamp = $3, payload = $4, size = $5
  WHERE channel = $1 AND topic = $2`;

const ADD_STORE = `INSERT INTO channels (name, kind) SELECT $1::text, 'latest'
  WHERE NOT EXISTS (SELECT FROM channels WHERE name = $1)`;

const INSERT = `WITH taken AS (${updateChannel("next = next + 1, entries = entries + 1")}
    RETURNING next)
  INSERT INTO latest_values (channel, topic, "offset", message_id, timestamp, payload, retain, qos, size)
  SELECT $1, $2, next - 1, '', $3, $4, 1, 1, $5 FROM taken`;

const DROP =
  `WITH gone AS (DELETE FROM latest_values WHERE channel = $1 AND topic = ANY($2) RETURNING 1)
  ${updateChannel("entries = entries - (SELECT count(*) FROM gone)")}`;

/** Only this header is sent, because the others may be large. The last of its name matches. */
const DEATH = `substring(headers from '^.*[[]"${DIED_AT}","([^"]*)"')`;

function rowOf([floor, payload, timestamp]: ResultRow = []): DeletedTimesRow {
  return [floor, payload ? { payload, timestamp: BigInt(timestamp) } : undefined];
}

export async function readDeletedTimes(runner: Runner, log: string): Promise<DeletedTimesRow> {
  return rowOf((await rowsOf(runner, SELECT, log))[0]);
}

/**
 * Reads the records that a deletion will take, and returns the statements that store its note. A
 * deletion has its own transaction on the only writer, so nothing changes in between.
 * @param chosen the deletion's condition and its values, which follow the log's name
 */
export async function noteDeletion(
  runner: Runner,
  log: string,
  chosen: Statement,
  time: DeletionTime,
): Promise<Statement[]> {
  const [condition, ...values] = chosen;
  const deleted = new DeletedRecords(log, time);
  // The last digits of a timestamp decide whether a step of the clock applies to it.
  const times = `SELECT count(*), max("offset"), max(timestamp),
    ${deleted.areDeadLetters ? DEATH : "''::text"} AS died
    FROM records WHERE ${condition} GROUP BY timestamp % 1000000, died`;
  const [[row], groups] = await runner.run([[SELECT, log], [times, log, ...values]]);
  const before = rowOf(row);
  let [floor] = before;
  let last = 0;
  for (const [count, offset, timestamp, died] of groups) {
    deleted.add({ timestamp: BigInt(timestamp), headers: [[DIED_AT, died ?? ""]] });
    floor += count;
    last = Math.max(last, offset);
  }
  const note = groups.length > 0 && floor === last + 1 && deleted.note(before, floor);
  if (!note) return [];
  const columns = [store, log, note.timestamp, note.payload, recordSize(note)];
  return before[1] ? [[UPDATE, ...columns]] : [[ADD_STORE, store], [INSERT, ...columns]];
}

export function dropDeletedTimes(logs: readonly string[]): Statement {
  return [DROP, store, logs];
}
