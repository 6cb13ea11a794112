import type { DatabaseSync, SQLInputValue, StatementSync } from "node:sqlite";
import type { Unpacker } from "../../../database/requests/packing.ts";
import type { Offset } from "../../../record.ts";
import { ALONE_BYTES } from "../connection/connection.ts";

/** The columns that are most often equal in consecutive messages come first. */
const COLUMNS = [
  ...["channel", "headers", "props", "retain", "bridge", "qos", "group_copy", "only_for"],
  ...["timestamp", "client", "topic", "offset", "message_id", "payload", "checksum"],
];
const WIDTH = COLUMNS.length;
const USUALLY_COMMON = COLUMNS.indexOf("timestamp");
const AT_MOST_COMMON = COLUMNS.indexOf("offset");

const ROWS_AT_ONCE = 32;

/**
 * Inserts several messages with one multi-row INSERT. Much of an insert's cost is in calling SQLite
 * and binding values, so a value that all rows share is bound only once.
 */
export class RecordInserts {
  /**
   * `#statements[c][r]` inserts `r` rows whose first `c` columns have the same values in every row.
   */
  readonly #statements = COLUMNS.map((): StatementSync[] => []);
  #values: SQLInputValue[] = [];

  constructor(private readonly database: DatabaseSync) {}

  add(channel: string, offset: Offset, row: Unpacker, checksum: number): void {
    const { headers, properties, retain, bridge, qos, groupCopy, onlyFor } = row;
    const alone = row.size > ALONE_BYTES;
    if (alone) this.flush();
    this.#values.push(channel, headers, properties, retain, bridge, qos, groupCopy, onlyFor);
    this.#values.push(row.timestamp, row.clientId, row.topic, offset, row.messageId, row.payload);
    this.#values.push(checksum);
    if (alone || this.#values.length === ROWS_AT_ONCE * WIDTH) this.flush();
  }

  flush(): void {
    const values = this.#values;
    const rows = values.length / WIDTH;
    if (rows === 0) return;
    this.drop();
    const common = rows === 1 ? 0 : commonColumns(values, rows);
    const prepared = this.#statements[common];
    (prepared[rows] ??= this.database.prepare(insertOf(rows, common))).get(
      ...withoutRepeats(values, common),
    );
  }

  drop(): void {
    this.#values = [];
  }
}

/**
 * Each different result needs its own prepared statement. To keep the statements few, only a full
 * batch (`ROWS_AT_ONCE` rows) gets the exact count. For a smaller batch, the result is rounded down
 * to `AT_MOST_COMMON`, `USUALLY_COMMON` or 0.
 */
function commonColumns(values: readonly SQLInputValue[], rows: number): number {
  let common = AT_MOST_COMMON;
  for (let row = WIDTH; row < values.length; row += WIDTH) {
    for (let i = 0; i < common; i++) if (values[row + i] !== values[i]) common = i;
  }
  if (rows === ROWS_AT_ONCE || common === AT_MOST_COMMON) return common;
  return common >= USUALLY_COMMON ? USUALLY_COMMON : 0;
}

/** Leaves out the first `common` values of every row except the first. */
function withoutRepeats(values: SQLInputValue[], common: number): SQLInputValue[] {
  if (common === 0) return values;
  let end = WIDTH;
  for (let row = WIDTH; row < values.length; row += WIDTH) {
    for (let i = common; i < WIDTH; i++) values[end++] = values[row + i];
  }
  return values.slice(0, end);
}

/**
 * The SQL avoids numbered parameters, which would be simpler but are slower in this runtime. `OR
 * FAIL` spares SQLite a statement journal, and is safe because any error rolls the whole
 * transaction back.
 */
function insertOf(rows: number, common: number): string {
  const times = (count: number, text: string) => new Array(count).fill(text).join(", ");
  const values = `VALUES ${times(rows, `(${times(WIDTH - common, "?")})`)}`;
  const source = common > 0 ? `SELECT ${times(common, "?")}, * FROM (${values})` : values;
  return `INSERT OR FAIL INTO records (${COLUMNS}) ${source}`;
}
