import type { TableIndex } from "../../../config/ingest_table.ts";
import type { IngestScan } from "../../ingest.ts";

/**
 * A scan goes through an index strand by strand. A strand is the entries with one set of values in the
 * `leading` columns, such as one device's, and lies in the order of the column `along`.
 */
export interface ScanPlan {
  /** Undefined for the table itself. */
  readonly index: string | undefined;
  readonly leading: readonly string[];
  readonly along: string;
  /** These columns order the entries with one value of `along`. The last is `_id`. */
  readonly trailing: readonly string[];
  /** Each strand is read from its end, and only until a row is found. */
  readonly newestOnly: boolean;
}

/** Guesses that only have to rank indexes. Costs are in index entries read. */
const ROWS = 1e7;
const VALUES_OF_A_COLUMN = 100;
const KEPT_BY_A_RANGE = 0.1;
const COST_OF_A_STRAND = 30;
const COST_OF_A_DOCUMENT = 8;

export function planOf(
  scan: IngestScan,
  indexes: readonly TableIndex[],
  isText: (column: string) => boolean,
): ScanPlan {
  const { time, among, newestBy } = scan;
  let best: ScanPlan = {
    index: undefined,
    leading: [],
    along: "_id",
    trailing: ["_id"],
    newestOnly: false,
  };
  if (time === "_id") return best;
  let least = ROWS * COST_OF_A_DOCUMENT;
  const needed = [
    time,
    ...scan.columns,
    ...among.keys(),
    ...scan.conditions.map(({ column }) => column),
    ...scan.filter === undefined ? [] : ["_topic"],
  ];
  for (const { name: index, columns } of indexes) {
    const perRow = needed.every((column) => columns.includes(column)) ? 1 : COST_OF_A_DOCUMENT;
    let [strands, rows] = [1, ROWS];
    for (const [depth, along] of [...columns, "_id"].entries()) {
      const leading = columns.slice(0, depth);
      const newestOnly = along === time && newestBy !== undefined &&
        newestBy.every((column) => leading.includes(column) || among.get(column)?.length === 1);
      const bounded = along === time && (scan.from ?? scan.to) !== undefined;
      const read = newestOnly ? strands : rows * (bounded ? KEPT_BY_A_RANGE : 1);
      // Along another column than a time, many entries are equal and have to be counted through.
      const counting = along === time || along === "_id" ? 1 : 2;
      const cost = strands * COST_OF_A_STRAND + read * perRow * counting;
      const trailing = [...columns.slice(depth + 1), "_id"];
      if (cost < least) [least, best] = [cost, { index, leading, along, trailing, newestOnly }];
      if (among.has(along)) rows /= VALUES_OF_A_COLUMN;
      else if (along !== time && (isText(along) || scan.columns.includes(along))) {
        strands *= VALUES_OF_A_COLUMN;
        if (along === "_topic" && scan.filter !== undefined) rows *= KEPT_BY_A_RANGE;
      } else break;
    }
  }
  return best;
}
