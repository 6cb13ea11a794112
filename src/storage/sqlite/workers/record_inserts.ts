import type { DatabaseSync, SQLInputValue, StatementSync } from "node:sqlite";
import type { Unpacker } from "../../database/packing.ts";
import type { Offset } from "../../record.ts";

/** What records that follow each other mostly have in common, and then what they do not. */
const COMMON = ["channel", "headers", "props", "retain", "bridge", "qos", "group_copy", "only_for"];
const OWN = ["offset", "topic", "message_id", "timestamp", "payload", "client"];
const COLUMNS = COMMON.length + OWN.length;

const ROWS_AT_ONCE = 32;
/** A statement keeps a copy of what was last bound to it, so larger records all go through the same one. */
const ALONE_BYTES = 4096;

/**
 * Inserts records several to a statement. Calls into SQLite and bound values are much of what a record
 * costs, so what all rows of a statement have in common is bound once.
 */
export class RecordInserts {
  /** By number of rows, each prepared when it is first needed. */
  readonly #alike: StatementSync[] = [];
  readonly #unlike: StatementSync[] = [];
  #values: SQLInputValue[] = [];

  constructor(private readonly database: DatabaseSync) {}

  add(channel: string, offset: Offset, row: Unpacker): void {
    const { headers, props, retain, bridge, qos, groupCopy, onlyFor } = row;
    const alone = row.size > ALONE_BYTES;
    if (alone) this.flush();
    this.#values.push(channel, headers, props, retain, bridge, qos, groupCopy, onlyFor);
    this.#values.push(offset, row.topic, row.messageId, row.timestamp, row.payload, row.client);
    if (alone || this.#values.length === ROWS_AT_ONCE * COLUMNS) this.flush();
  }

  /** Inserts what was added. */
  flush(): void {
    const values = this.#values;
    const rows = values.length / COLUMNS;
    if (rows === 0) return;
    this.drop();
    const alike = rows > 1 && areAlike(values);
    if (alike) dropRepeats(values);
    const prepared = alike ? this.#alike : this.#unlike;
    (prepared[rows] ??= this.database.prepare(insertOf(rows, alike))).run(...values);
  }

  drop(): void {
    this.#values = [];
  }
}

function areAlike(values: readonly SQLInputValue[]): boolean {
  for (let row = COLUMNS; row < values.length; row += COLUMNS) {
    for (let i = 0; i < COMMON.length; i++) if (values[row + i] !== values[i]) return false;
  }
  return true;
}

/** Leaves the common values in the first row only. */
function dropRepeats(values: SQLInputValue[]): void {
  let end = COLUMNS;
  for (let row = COLUMNS; row < values.length; row += COLUMNS) {
    for (let i = COMMON.length; i < COLUMNS; i++) values[end++] = values[row + i];
  }
  values.length = end;
}

/** Numbered parameters would be simpler, and cost more in this runtime than they save. */
function insertOf(rows: number, alike: boolean): string {
  const times = (count: number, text: string) => new Array(count).fill(text).join(", ");
  const values = `VALUES ${times(rows, `(${times(alike ? OWN.length : COLUMNS, "?")})`)}`;
  const source = alike ? `SELECT ${times(COMMON.length, "?")}, * FROM (${values})` : values;
  return `INSERT INTO records (${COMMON},${OWN}) ${source}`;
}
