import type { DatabaseSync, StatementSync } from "node:sqlite";
import type { Offset } from "../../../record.ts";
import { type SizedRow, storedSize } from "../connection/opening.ts";
import { arraysOf } from "../connection/statements.ts";

export const SIZED =
  "offset, topic, message_id AS messageId, headers, length(payload) AS payloadBytes";

const BYTES = "octet_length(topic) + octet_length(message_id) + length(payload)";

/** SQL cannot size headers, and the driver ends an id at a NUL. */
const IS_PLAIN = "headers IS NULL AND instr(message_id, char(0)) = 0";

/** Adds up `storedSize` for a range of rows. SQL does it where it can, which is much faster. */
export class RowSizes {
  readonly #sums: StatementSync;
  readonly #others: StatementSync;

  /** @param range the FROM and WHERE clauses, which take a channel and its first and last offset */
  constructor(database: DatabaseSync, range: string) {
    const size = `CASE WHEN ${IS_PLAIN} THEN ${BYTES} END`;
    this.#sums = arraysOf(database, `SELECT count(*), count(${size}), total(${size}) ${range}`);
    this.#others = database.prepare(`SELECT ${SIZED} ${range} AND ${size} IS NULL`);
  }

  of(channel: string, first: Offset, last: Offset): { count: number; bytes: number } {
    const [count, plain, bytes] = this.#sums.get(channel, first, last) as unknown as number[];
    if (plain === count) return { count, bytes };
    const others = this.#others.all(channel, first, last) as unknown as SizedRow[];
    return { count, bytes: others.reduce((sum, row) => sum + storedSize(row), bytes) };
  }
}
