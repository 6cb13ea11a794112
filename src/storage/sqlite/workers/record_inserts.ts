import type { DatabaseSync, SQLInputValue, StatementSync } from "node:sqlite";
import type { Unpacker } from "../../database/packing.ts";
import type { Offset } from "../../record.ts";
import { ALONE_BYTES } from "./connection.ts";

/** Those that records which follow each other are most likely to have in common come first. */
const COLUMNS = [
  ...["channel", "headers", "props", "retain", "bridge", "qos", "group_copy", "only_for"],
  ...["timestamp", "client", "topic", "offset", "message_id", "payload"],
];
const WIDTH = COLUMNS.length;
const USUALLY_COMMON = COLUMNS.indexOf("timestamp");
const AT_MOST_COMMON = COLUMNS.indexOf("offset");

const ROWS_AT_ONCE = 32;

/**
 * Inserts records several to a statement. Calls into SQLite and bound values are much of what a record
 * costs, so what all rows of a statement have in common is bound once.
 */
export class RecordInserts {
  /** By number of common columns and of rows, each prepared when it is first needed. */
  readonly #statements = COLUMNS.map((): StatementSync[] => []);
  #values: SQLInputValue[] = [];

  constructor(private readonly database: DatabaseSync) {}

  add(channel: string, offset: Offset, row: Unpacker): void {
    const { headers, props, retain, bridge, qos, groupCopy, onlyFor } = row;
    const alone = row.size > ALONE_BYTES;
    if (alone) this.flush();
    this.#values.push(channel, headers, props, retain, bridge, qos, groupCopy, onlyFor);
    this.#values.push(row.timestamp, row.client, row.topic, offset, row.messageId, row.payload);
    if (alone || this.#values.length === ROWS_AT_ONCE * WIDTH) this.flush();
  }

  /** Inserts what was added. */
  flush(): void {
    const values = this.#values;
    const rows = values.length / WIDTH;
    if (rows === 0) return;
    this.drop();
    const common = rows === 1 ? 0 : commonColumns(values, rows);
    dropRepeats(values, common);
    const prepared = this.#statements[common];
    (prepared[rows] ??= this.database.prepare(insertOf(rows, common))).run(...values);
  }

  drop(): void {
    this.#values = [];
  }
}

/** How many of the first columns are bound once. Short statements have two shapes only, to keep them few. */
function commonColumns(values: readonly SQLInputValue[], rows: number): number {
  let common = rows === ROWS_AT_ONCE ? AT_MOST_COMMON : USUALLY_COMMON;
  for (let row = WIDTH; row < values.length; row += WIDTH) {
    for (let i = 0; i < common; i++) if (values[row + i] !== values[i]) common = i;
  }
  return rows === ROWS_AT_ONCE || common === USUALLY_COMMON ? common : 0;
}

/** Leaves the common values in the first row only. */
function dropRepeats(values: SQLInputValue[], common: number): void {
  let end = WIDTH;
  for (let row = WIDTH; row < values.length; row += WIDTH) {
    for (let i = common; i < WIDTH; i++) values[end++] = values[row + i];
  }
  values.length = end;
}

/** Numbered parameters would be simpler, and cost more in this runtime than they save. */
function insertOf(rows: number, common: number): string {
  const times = (count: number, text: string) => new Array(count).fill(text).join(", ");
  const values = `VALUES ${times(rows, `(${times(WIDTH - common, "?")})`)}`;
  const source = common > 0 ? `SELECT ${times(common, "?")}, * FROM (${values})` : values;
  return `INSERT INTO records (${COLUMNS}) ${source}`;
}
