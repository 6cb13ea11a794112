import type { Column } from "../../config/ingest/table.ts";
import type { Zone } from "../../platform/time/buckets.ts";
import type { Cell, RowChoice } from "../../storage/contract/ingest.ts";
import { INCREASES } from "./counters/kinds.ts";

/** A query that names no figures gets these. */
export const USUAL_FIGURES = ["count", "avg", "min", "max", "first", "last"] as const;
export const FIGURES = [
  ...USUAL_FIGURES,
  "sum",
  ...INCREASES,
  "twa",
  "held",
  "first_at",
  "last_at",
] as const;
export type Figure = typeof FIGURES[number];

/** Returns true if a query asks for a mean over time. */
export function wantsMean({ figures }: TableQuery): boolean {
  return figures.includes("twa") || figures.includes("held");
}

export interface TableQuery {
  readonly kind: "last" | "series" | "changes";
  readonly table: number;
  readonly choice: RowChoice;
  /** The name of the time column, in Unix milliseconds. Rows match if `from <= time < to`. */
  readonly time: string;
  readonly from: number | undefined;
  readonly to: number | undefined;
  /** The columns to group by. Each combination of their values is one series. */
  readonly by: readonly string[];
  /** True if `_topic` in `by` stands for a Sparkplug sender. */
  readonly bySender?: boolean;
  readonly values: readonly string[];
  /**
   * If true, a query for the latest values returns the newest non-NULL value of each column,
   * possibly from different rows. If false, it returns the newest row, including its NULLs. A
   * query for changes leaves out the rows with NULL only if it is true.
   */
  readonly skipsNull: boolean;
  /** The length of a bucket, such as "1h". Undefined to return the rows without aggregation. */
  readonly every: string | undefined;
  readonly zone: Zone;
  readonly figures: readonly Figure[];
  /** The most rows of each series, in a query for changes. */
  readonly limit?: number;
  /** If true, a query for changes also returns every repeat, and leaves `limit` to its caller. */
  readonly withRepeats?: boolean;
  /** Extra columns whose values are read from the stored JSON payloads. */
  readonly keys?: readonly Column[];
}

/** The result of a query. It holds memory or a temporary file until it is disposed. */
export interface QueryResult extends Disposable {
  /** The name of the table that was read: either the queried table or one of its rollups. */
  readonly source: string;
  /** Each result row starts with a timestamp, which is not listed here. */
  readonly columns: readonly string[];
  /** The rows in sorted batches. They can be read only once. */
  readonly batches: AsyncIterable<readonly AnswerRow[]>;
  /** True if the rows are read from a temporary file. The result then holds little memory. */
  readonly large: boolean;
  readonly notes?: readonly string[];
  /** Those of the notes that have these subjects. */
  readonly notesOn?: Readonly<
    Partial<Record<"increase" | "guesses" | "retention" | "estimate", readonly string[]>>
  >;
}

export type AnswerRow = readonly [time: number, ...cells: Cell[]];

/** No partial result is returned, because a partial result could be mistaken for a complete one. */
export class QueryLimitExceeded extends Error {
  constructor(readonly bound: "size" | "time" | "room", message: string) {
    super(message);
  }
}
