/** Suggests a table that exists for a topic with several keys, with columns for its further fields. */
import { pathText } from "../../topics/descriptions.ts";
import type { RollupKeys, RouteKeys, TableKeys } from "../../config/edits/route_keys.ts";
import { pathOf } from "../../config/ingest/items.ts";
import { columnName } from "../../config/ingest/names.ts";
import { singleValueColumns } from "../../config/ingest/single_values.ts";
import { lacksTime, RowValues } from "../../storage/tables/column_values.ts";
import type { ReceivedPayload } from "./payload_layout.ts";
import {
  numbered,
  suggestColumns,
  type SuggestedColumns,
  type WantedField,
  withinRoom,
} from "./suggested_columns.ts";
import { ROLLUP_DAYS } from "./suggestion.ts";
import { isSameField } from "./values.ts";

/** With many more values, PostgreSQL would copy the whole rollup for each further one. */
const MOST_VALUES = 100;

export interface TableWish {
  /** The topic's messages, newest first. */
  readonly samples: readonly ReceivedPayload[];
  /** True if the user wants a column, and not just the table back. */
  readonly needsColumn: boolean;
  /** True if a removed table has no row of the topic, so that it must suit it as a new one would. */
  readonly isNewTopic?: boolean;
  readonly field?: WantedField;
  /** The paths that tell devices apart, if the user has chosen them. */
  readonly by?: readonly string[];
}

export interface GrownTable {
  readonly route: RouteKeys;
  readonly found: SuggestedColumns;
  readonly added: readonly string[];
  readonly addedValues: readonly string[];
  readonly leftOut: readonly string[];
  /** The columns that tell the readings of one topic apart. */
  readonly items: readonly { readonly name: string; readonly from: string }[];
}

export function columnsIn({ columns = {} }: Pick<TableKeys, "columns">) {
  return Object.entries(columns).map(([name, written]) => {
    const { type, from = name } = typeof written === "string" ? { type: written } : written;
    const path = pathOf(from)!;
    return { name, type, path, from: pathText(path), written };
  });
}

/** Returns true if most messages have the table's time. Its plots and rollups leave out the others. */
function hasTimeOf(route: RouteKeys, found: SuggestedColumns, { samples }: TableWish): boolean {
  const time = columnsIn(route).find(({ type }) => type === "TIMESTAMP");
  if (time === undefined) return true;
  const rows = samples.flatMap((sample) => found.rowsOf(sample).slice(0, 1));
  const source = { path: time.path, decimalComma: false, ...timeOptionsOf(time.written) };
  const column = { name: time.name, type: "TIMESTAMP", source } as const;
  const untimed = rows.filter((row) => lacksTime(new RowValues("", JSON.stringify(row)), column));
  return 2 * untimed.length <= rows.length;
}

function timeOptionsOf(written: NonNullable<TableKeys["columns"]>[string]) {
  if (typeof written === "string") return {};
  return { timeZone: written.time_zone, format: written.format, unit: written.unit };
}

/** @param stored the names in the database */
export function firstRollup(
  route: TableKeys,
  items: readonly string[],
  stored: readonly string[],
): RollupKeys {
  const isTaken = (name: string) =>
    stored.some((each) => each.toLowerCase() === name.toLowerCase());
  return {
    table: numbered(`${route.table}_hourly`, isTaken),
    every: "1h",
    by: ["_topic", ...items],
    values: [],
    retention_period: `${ROLLUP_DAYS}d`,
  };
}

/**
 * Returns undefined if the table cannot take the topic's messages as the user wishes.
 * @param stored the names in the database
 */
export function grownTable(
  route: RouteKeys,
  wish: TableWish,
  stored: readonly string[],
): GrownTable | undefined {
  const { samples, needsColumn, field, by } = wish;
  const had = columnsIn(route);
  // With a further column, such a table would no longer offer every key, or its single value.
  if (had.length === 0 || singleValueColumns(had) !== undefined) return undefined;
  const found = suggestColumns(route.filter, samples, [], by, field);
  const { payload = "json", each } = found.keys;
  if (payload !== (route.payload ?? "json") || each !== route.each) return undefined;
  const own = columnsIn({ columns: Object.fromEntries(found.columns) });
  const ownItems = own.filter(({ name }) => found.items.includes(name)).map(({ from }) => from);
  const grouped = route.rollups?.[0].by?.map(columnName) ?? [];
  const items = had.filter(({ name, from, type }) =>
    route.rollups ? grouped.includes(columnName(name)) : type === "TEXT" && ownItems.includes(from)
  );
  const paths = items.map(({ from }) => from);
  if (by !== undefined && `${by.toSorted()}` !== `${paths.toSorted()}`) return undefined;
  const mixesDevices = suggestColumns(route.filter, samples, [], paths).devices < found.devices;
  const mayGrow = hasTimeOf(route, found, wish) && !mixesDevices;

  const isChosen = ({ from }: { from: string }) =>
    field === undefined ? needsColumn : isSameField(from, field.name);
  const lacking = own.filter(({ from, type }) =>
    type !== "TIMESTAMP" && !had.some((column) => column.from === from)
  );
  const fitting = withinRoom(lacking.filter((it) => !isChosen(it)), [
    ...had,
    ...lacking.filter(isChosen),
  ]);
  const further = lacking.filter((column) => mayGrow && (isChosen(column) || fitting.has(column)));
  const columns = { ...route.columns };
  const isTaken = (name: string) =>
    Object.keys({ ...route.levels, ...columns })
      .some((each) => columnName(each).toLowerCase() === columnName(name).toLowerCase());
  const addedValues: string[] = [];
  const added = further.map(({ name, type, from, written }) => {
    const free = numbered(name, isTaken);
    columns[free] = free === name ? written : { type, from };
    if (found.values.includes(name)) addedValues.push(free);
    return free;
  });
  const rollups = (route.rollups ?? [firstRollup(route, items.map(({ name }) => name), stored)])
    .map((rollup) => ({ ...rollup, values: [...rollup.values, ...addedValues] }))
    .filter(({ values }) => values.length > 0);
  const isFull = addedValues.length > 0 &&
    rollups.some(({ values }) => values.length > MOST_VALUES);
  if (isFull || (needsColumn || wish.isNewTopic) && !mayGrow) return undefined;
  return {
    route: { ...route, columns, ...rollups.length > 0 && { rollups } },
    found,
    added,
    addedValues,
    items,
    leftOut: [
      ...lacking.filter((column) => !further.includes(column)).map(({ from }) => from),
      ...found.leftOut.filter((from) => !had.some((column) => column.from === from)),
    ],
  };
}
