/**
 * A migration fills a schema in one transaction, but its empty tables must exist before that. A
 * further table marks them as unfinished, and the same transaction drops it.
 */
import { demand, Raised, type Statement } from "../client/statement.ts";

const MARK = "saguin_moving";

export const IS_MARKED = `to_regclass('${MARK}') IS NOT NULL`;
export const MARK_UNFINISHED: Statement = [`CREATE TABLE IF NOT EXISTS ${MARK} ()`];
export const MARK_FINISHED: Statement = [`DROP TABLE IF EXISTS ${MARK}`];

export const REFUSE_UNFINISHED = demand(
  Raised.Refused,
  `a migration into this schema has not finished; run it again, or drop the table ${MARK} to ` +
    "start without its data",
  `NOT ${IS_MARKED}`,
);
