/**
 * Finds the removed tables that have stored a topic with several keys, and the routes that bring them
 * back. The broker notes the routes of a saved table. Of any other, it reads the stored definition.
 */
import type { RouteKeys, TableKeys, TableWithRoutes } from "../../config/edits/route_keys.ts";
import { columnName, FIXED_COLUMNS, quoted } from "../../config/ingest/names.ts";
import { readDuration, writeDuration } from "../../config/values/units.ts";
import type { StoredData } from "../../storage/contract/stored_data.ts";
import { parseNote } from "../../storage/notes/kind.ts";
import { SAVED_TABLE } from "../../storage/notes/table_kinds.ts";
import { BUCKET } from "../../storage/tables/figures.ts";
import { oldestIn, type StoredTable, storedTables } from "../../storage/tables/stored_tables.ts";
import { matches } from "../../topics/filter.ts";
import { columnsIn } from "./grown_table.ts";
import { filterLevels } from "./siblings.ts";
import { pathText } from "../../topics/descriptions.ts";
import { DAY_MS, periodCovering, ROLLUP_DAYS, ROW_DAYS } from "./suggestion.ts";

async function notedRoutes(data: StoredData, table: string): Promise<TableWithRoutes | undefined> {
  const topic = `table/${table}`;
  const [row] = await data.select(
    "SELECT payload FROM latest_values WHERE channel = $1 AND topic = $2",
    SAVED_TABLE.store,
    topic,
  );
  return row && parseNote(SAVED_TABLE, { topic, payload: row[0] as Uint8Array });
}

/** Returns undefined if a route with these keys would change the table or a rollup. */
async function storedKeys(data: StoredData, table: StoredTable): Promise<TableKeys | undefined> {
  const levels: Record<string, number> = {};
  const columns: Record<string, NonNullable<TableKeys["columns"]>[string]> = {};
  for (const column of await data.definedColumns(table.name)) {
    if (column === undefined) return undefined;
    const { name, type, source } = column;
    if ("level" in source) {
      levels[name] = source.level;
      continue;
    }
    const from = pathText(source.path);
    const options = {
      ...source.decimalComma && { decimal: "comma" },
      ...source.timeZone && { time_zone: source.timeZone },
      ...source.format && { format: source.format },
      ...source.unit && { unit: source.unit },
    };
    const isPlain = columnName(from) === name && !/\.\d/.test(from) &&
      Object.keys(options).length === 0;
    columns[isPlain ? from : name] = isPlain ? type : { type, from, ...options };
  }
  const rollups = Array.from(table.rollups, ([table, { every, time_zone, time, by, values }]) => (
    { table, every, time_zone, time, by, values }
  ));
  const keys = {
    table: table.name,
    ...Object.keys(levels).length > 0 && { levels },
    columns,
    ...rollups.length > 0 && { rollups },
  };
  return hasAll(keys, rollups.flatMap(({ time, by, values }) => [time, ...by, ...values]))
    ? keys
    : undefined;
}

function hasAll({ levels, columns }: TableKeys, names: readonly string[]): boolean {
  const known = [...FIXED_COLUMNS, ...Object.keys({ ...levels, ...columns }).map(columnName)];
  return names.every((name) => known.includes(name));
}

/** Guesses a filter that is not noted, from the table's levels and its first and last topic. */
async function guessedFilter(
  data: StoredData,
  { table, levels = {} }: TableKeys,
  topic: string,
  suggested: RouteKeys,
): Promise<string | undefined> {
  const ends = ["min", "max"].map((end) => `(SELECT ${end}(_topic) FROM ${quoted(table)})`);
  const [topics] = await data.select(`SELECT ${ends}`);
  const wild = Object.values(levels);
  const isWild = (level: string, i: number) =>
    wild.includes(i + 1) &&
    (suggested.filter.split("/")[i] === "+" ||
      topics.some((each) => `${each}`.split("/")[i] !== level));
  // A suggested table with one wildcard has a column for it, so one without was for a single topic.
  const filter = wild.length === 0 && suggested.levels === undefined
    ? suggested.filter
    : filterLevels(topic).map((level, i) => isWild(level, i) ? "+" : level).join("/");
  const isOfFamily = filter === suggested.filter &&
    topics.every((each) => each !== null && matches(filter, `${each}`));
  const hasLevels = wild.every((level) => level <= topic.split("/").length);
  return hasLevels && (isOfFamily || await hasRows(data, table, topic)) ? filter : undefined;
}

async function hasRows(data: StoredData, table: string, _topic: string): Promise<boolean> {
  return await oldestIn(data, table, "_received_at", { _topic }) !== undefined;
}

async function routeBack(
  data: StoredData,
  table: StoredTable,
  topic: string,
  suggested: RouteKeys,
): Promise<RouteKeys | undefined> {
  const noted = await notedRoutes(data, table.name);
  const route = noted?.routes.find(({ filter }) => matches(filter, topic));
  if (route !== undefined) return { ...route, ...noted!.shared };
  const keys = noted?.shared ?? await storedKeys(data, table);
  const filter = keys && await guessedFilter(data, keys, topic, suggested);
  if (keys === undefined || filter === undefined) return undefined;
  if (noted !== undefined) return { ...noted.routes[0], filter, ...keys };
  const { levels: _levels, rollups: _rollups, unique, index, ...others } = suggested;
  // The database does not say how payloads were decoded, so that needs a column in common.
  const paths = columnsIn(suggested).map(({ from }) => from);
  const isAlike = columnsIn(keys).some(({ from }) => paths.includes(from));
  if (!isAlike && (others.payload ?? others.each) !== undefined) return undefined;
  return {
    ...others,
    filter,
    ...keys,
    ...unique && hasAll(keys, unique) && { unique },
    ...index && hasAll(keys, index.flat()) && { index },
  };
}

/** Returns undefined for `none`, and for a period that is not written. */
export function periodMsOf({ retention_period = "" }: Pick<TableKeys, "retention_period">) {
  const reading = readDuration(retention_period);
  return "ms" in reading ? reading.ms : undefined;
}

async function withSafeRetention<Keys extends TableKeys>(
  data: StoredData,
  table: StoredTable,
  former: Keys,
  nowMs: number,
) {
  const retention = (keys: Pick<TableKeys, "retention_period">, days: number, oldest = nowMs) => ({
    retention_period: keys.retention_period === "none"
      ? "none"
      : writeDuration(periodCovering(periodMsOf(keys) ?? days * DAY_MS, nowMs - oldest)),
  });
  const oldest = await oldestIn(data, table.name, "_received_at") ?? nowMs;
  const rollups = former.rollups && await Promise.all(former.rollups.map(async (rollup) => {
    const isStored = table.rollups.has(rollup.table);
    const first = isStored ? await oldestIn(data, rollup.table, BUCKET) : undefined;
    return { ...rollup, ...retention(rollup, ROLLUP_DAYS, first) };
  }));
  const keys = { ...former, ...retention(former, ROW_DAYS, oldest), ...rollups && { rollups } };
  return { keys, oldest };
}

/**
 * Returns the routes with a retention that deletes nothing. Tables with rows of the topic come first,
 * and among them the oldest.
 * @param routed the tables that have a route
 * @param suggested the route of a new table for the topic
 */
export async function removedRoutes(
  data: StoredData,
  routed: readonly string[],
  topic: string,
  suggested: RouteKeys,
  nowMs: number,
) {
  const found: { route: RouteKeys; isNewTopic: boolean; oldest: number }[] = [];
  for (const table of await storedTables(data, routed)) {
    if (!await data.isMadeByBroker(table.name)) continue;
    const former = await routeBack(data, table, topic, suggested);
    if (former === undefined) continue;
    const { keys: route, oldest } = await withSafeRetention(data, table, former, nowMs);
    found.push({ route, isNewTopic: !await hasRows(data, table.name, topic), oldest });
  }
  return found.sort((a, b) => Number(a.isNewTopic) - Number(b.isNewTopic) || a.oldest - b.oldest);
}

/** Is like `removedRoutes`, for all tables whose routes are noted. */
export async function removedTables(data: StoredData, routed: readonly string[], nowMs: number) {
  const found: TableWithRoutes[] = [];
  for (const table of await storedTables(data, routed)) {
    const noted = await data.isMadeByBroker(table.name) && await notedRoutes(data, table.name);
    if (!noted) continue;
    const { keys: shared } = await withSafeRetention(data, table, noted.shared, nowMs);
    found.push({ shared, routes: noted.routes });
  }
  return found;
}
