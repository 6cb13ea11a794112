import { matches } from "../../../topics/filter.ts";
import { topicLevel } from "../../../topics/level.ts";
import type { IngestScan } from "../../contract/ingest.ts";
import type { ChosenLevels } from "../../tables/newest_by.ts";
import type { StoredIndex } from "./index_list.ts";

/**
 * Describes how a scan reads an index. For example, take an index on (device, time). The scan reads
 * one device after another, each in time order. The field `leading` then names the device column,
 * and `along` names the time column.
 */
export interface ScanPlan {
  /** The name of the index to use, or undefined to read the table itself. */
  readonly index: string | undefined;
  readonly leading: readonly string[];
  readonly along: string;
  /** The index columns that follow the scan's sort column. The last column is always `_id`. */
  readonly trailing: readonly string[];
  /**
   * True if the scan needs only the newest matching row of each group, such as each device. The
   * scan then reads a group's index entries backwards until a row matches.
   */
  readonly newestOnly: boolean;
  /** True if the index has all columns that the scan needs. */
  readonly covering?: boolean;
  /** The scan skips a topic unless each of these levels has one of its values. */
  readonly levels?: ChosenLevels;
}

export const TABLE_ORDER: ScanPlan = {
  index: undefined,
  leading: [],
  along: "_id",
  trailing: ["_id"],
  newestOnly: false,
};

/** Returns false if a scan that takes one topic after another can skip this one. */
export function passesTopic(topic: string, { filter }: IngestScan, plan: ScanPlan): boolean {
  return (filter === undefined || matches(filter, topic)) &&
    (plan.levels ?? []).every(([level, values]) => values.includes(topicLevel(topic, level)));
}

/**
 * The assumed number of rows in a table. This and the constants below are rough guesses, used only
 * to choose the cheapest index for a scan. The unit of cost is one index entry read.
 */
const ROWS = 1e7;
const VALUES_OF_A_COLUMN = 100;
const KEPT_BY_A_RANGE = 0.1;
const COST_OF_A_STRAND = 30;
const COST_OF_A_DOCUMENT = 8;

export function planOf(
  scan: IngestScan,
  indexes: readonly StoredIndex[],
  isText: (column: string) => boolean,
): ScanPlan {
  const { time, among, early, placed } = scan;
  // Most groups have no early row, so a search from their newest row would read them to their end.
  const findsNulls = early && indexes.some(({ columns }) => columns.includes(placed!.name));
  const newestBy = findsNulls ? undefined : scan.newestBy;
  let best = TABLE_ORDER;
  if (time === "_id") return best;
  if (among.has("_id")) return { ...best, leading: ["_id"] };
  const byReceipt = indexes.find(({ columns }) => `${columns}` === "_received_at");
  if (among.has("_received_at") && byReceipt !== undefined) {
    return { ...best, index: byReceipt.name, leading: byReceipt.columns };
  }
  let least = ROWS * COST_OF_A_DOCUMENT;
  const needed = [
    time,
    ...scan.columns,
    ...among.keys(),
    ...scan.conditions.map(({ column }) => column),
    ...scan.filter === undefined ? [] : ["_topic"],
  ];
  for (const { name: index, columns, lastDescending } of indexes) {
    const covering = needed.every((column) => columns.includes(column));
    const perRow = covering ? 1 : COST_OF_A_DOCUMENT;
    let strands = 1;
    let rows = ROWS;
    for (const [depth, along] of [...columns, "_id"].entries()) {
      const leading = columns.slice(0, depth);
      const newestOnly = along === time && newestBy !== undefined &&
        newestBy.every((column) => leading.includes(column) || among.get(column)?.length === 1);
      const bounded = along === time && (scan.from ?? scan.to) !== undefined;
      // The newest row of a chosen topic may lie behind many rows of other topics.
      const passed = among.has("_topic") && !leading.includes("_topic") ? VALUES_OF_A_COLUMN : 1;
      const read = newestOnly ? strands * passed : rows * (bounded ? KEPT_BY_A_RANGE : 1);
      // A column other than a time has many equal entries, and stepping through them costs extra.
      const counting = along === time || along === "_id" ? 1 : 2;
      const cost = strands * COST_OF_A_STRAND + read * perRow * counting;
      const trailing = [...columns.slice(depth + 1), "_id"];
      if (cost < least && depth >= lastDescending) {
        least = cost;
        best = { index, leading, along, trailing, newestOnly, covering };
      }
      // The columns behind a time are measurements, with too many values to take one after another.
      if (early && leading.includes(placed!.name)) break;
      if (among.has(along)) rows /= VALUES_OF_A_COLUMN;
      else if (along !== time && (isText(along) || scan.columns.includes(along))) {
        strands *= VALUES_OF_A_COLUMN;
        if (along === "_topic" && scan.filter !== undefined) rows *= KEPT_BY_A_RANGE;
      } else break;
    }
  }
  return best;
}
