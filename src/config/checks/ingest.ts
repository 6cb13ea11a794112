/**
 * Checks the ingest routes, which copy MQTT messages into SQL tables. The routes must agree with
 * each other, and must not use a reserved table name.
 */
import {
  ALERTS,
  filterFault,
  intersects,
  isSystem,
  PRESENCE_EVENTS,
  PRESENCE_STATES,
} from "../../topics/filter.ts";
import type { Place } from "../configuration.ts";
import { at, type Findings } from "../yaml/finding.ts";
import { quoted } from "../../platform/text/visible.ts";
import { pairsOf } from "../ingest/items.ts";
import { columnName, documentView, FIXED_COLUMNS, timeIndex, topicIndex } from "../ingest/names.ts";
import { type ColumnType, indexesOf, type IngestTable, typesOf } from "../ingest/table.ts";
import { list } from "../values/reading.ts";
import { resolveTable } from "../resolve/table.ts";
import type { Block, Setting, Settings } from "../settings.ts";
import { checkIsDatabase } from "./storage.ts";

/** An ingest table must not have one of these names. A test compares them with the real schema. */
export const BROKER_TABLES: readonly string[] = [
  "meta",
  "channels",
  "records",
  "latest_values",
  "queue_items",
  "positions",
  "held_publishes",
  "sessions",
  "session_inflight",
  "share_groups",
  "share_returned",
];

/** Reserved for SQLite, for AMQP, and for future tables of the broker. */
const RESERVED_PREFIXES: readonly string[] = ["sqlite_", "amqp_", "saguin_"];

/** The keys of a route that apply to its whole table. */
export const TABLE_KEYS = ["columns", "levels", "index", "unique", "retention_period"];

export function checkIngest(settings: Settings, findings: Findings): void {
  const ingest = settings.blocks.get("ingest");
  if (ingest === undefined) return;
  checkIsDatabase(settings, "ingest.storage", "has no tables", findings);
  const tables = new Map<string, DeclaredTable>();
  for (const route of ingest.list("routes")) {
    const filter = route.settings.get("filter");
    if (filter !== undefined) checkFilter(filter, settings, findings);
    checkFormat(route, "each", ["json", "cbor", "influx"], findings);
    checkFormat(route, "valid_if", ["json", "cbor", "senml", "influx"], findings);
    const table = route.settings.get("table");
    if (table === undefined) continue;
    const fault = tableFault(table.text);
    if (fault !== undefined) findings.add(table.place, table.path, fault, table.text);
    else addRoute(tables, table, route, findings);
  }
  for (const table of tables.values()) checkTable(table, findings);
  for (const route of ingest.list("routes")) fillRetention(route, tables);
  checkNames([...tables.values()], findings);
}

function spellingFault(filter: string): string | undefined {
  const fault = filterFault(filter);
  if (fault !== undefined) {
    return `is no topic filter: ${fault}; write whole levels, + for one, # for the rest`;
  }
  return /[{}]/.test(filter) ? "holds braces; write one route for each spelling" : undefined;
}

/** Returns true if a route may have this filter. */
export function isRouteFilter(text: string, settings: Settings): boolean {
  return (spellingFault(text) ?? whyNeverMatches(text, settings)) === undefined;
}

function checkFilter({ text, place, path }: Setting, settings: Settings, findings: Findings): void {
  const fault = spellingFault(text);
  if (fault !== undefined) return void findings.add(place, path, fault, text);
  const why = whyNeverMatches(text, settings);
  if (why !== undefined) findings.addHarmless(place, path, `can never match: ${why}`, text);
}

/** @param formats those with which `key` may be written */
function checkFormat(
  route: Block,
  key: string,
  formats: readonly string[],
  findings: Findings,
): void {
  const setting = route.settings.get(key);
  const format = route.text("payload") ?? "json";
  if (setting === undefined || formats.includes(format)) return;
  const says = `does not go with payload: ${format}; remove one of the two`;
  findings.add(setting.place, setting.path, says, route.text(key));
}

function whyNeverMatches(filter: string, settings: Settings): string | undefined {
  const levels = filter.split("/").filter((level) => level !== "#");
  if (filter.startsWith("$share/")) {
    return "no topic begins with $share/; write the filter without $share and its group";
  }
  if (intersects(filter, `${ALERTS}#`)) return undefined;
  if ([PRESENCE_EVENTS, PRESENCE_STATES].some((start) => intersects(filter, `${start}#`))) {
    if (settings.blocks.get("broker")?.blocks.has("presence")) return undefined;
    return "nothing under $SYS is kept without broker.presence; write that, or another filter";
  }
  if (isSystem(filter) || filter.startsWith("$saguin/")) {
    return `nothing that is published under ${levels[0]} is kept; write another filter`;
  }
  const shortest = new TextEncoder().encode(levels.join("/").replaceAll("+", "")).length;
  for (
    const [key, least] of [
      ["max_topic_levels", levels.length],
      ["max_topic_length", shortest],
    ] as const
  ) {
    const limit = settings.at(`broker.limits.${key}`);
    if (limit !== undefined && least > Number(limit.value)) {
      return `each of its topics is above ${limit.path} (${limit.text}); shorten it, or raise the limit`;
    }
  }
  return undefined;
}

/** A route without a `retention_period` gets that of another route to the same table. */
function fillRetention(route: Block, tables: ReadonlyMap<string, DeclaredTable>): void {
  const retention = tables.get(route.text("table")?.toLowerCase() ?? "")?.said.get(
    "retention_period",
  );
  if (retention === undefined || route.settings.get("retention_period")?.written) return;
  const path = `${route.path}.retention_period`;
  route.settings.set("retention_period", { ...retention, path, written: false });
}

export function tableFault(name: string): string | undefined {
  if (!/^[A-Za-z][A-Za-z0-9_]{0,62}$/.test(name)) {
    return "is no table name; write a letter, then letters, digits and _, at most 63 characters";
  }
  const lower = name.toLowerCase();
  const prefix = RESERVED_PREFIXES.find((each) => lower.startsWith(each));
  if (prefix !== undefined) return `begins with ${prefix}, which is reserved; write another name`;
  if (BROKER_TABLES.includes(lower)) return "is a table of the broker's own; write another name";
  return undefined;
}

/** Dots become underscores in SQL, so `a.b` conflicts with `a_b`. */
function checkColumns({ said }: DeclaredTable, findings: Findings): void {
  const taken = new Map(FIXED_COLUMNS.map((column) => [column, "every ingest table"]));
  for (const setting of [said.get("levels"), said.get("columns")]) {
    if (setting === undefined) continue;
    for (const [key] of pairsOf(setting.value as readonly string[])) {
      const path = `${setting.path}.${key}`;
      const column = columnName(key);
      const other = taken.get(column.toLowerCase());
      if (!/^[A-Za-z_][A-Za-z0-9_]*(\.[A-Za-z_][A-Za-z0-9_]*)*$/.test(key)) {
        const says = "is no payload key; write letters, digits and _, with a dot between levels, " +
          "and any other key as name: {type: REAL, from: key}";
        findings.add(setting.place, path, says);
      } else if (other !== undefined) {
        const says = `would be column ${column}, which ${other} has; leave one of the two out`;
        findings.add(setting.place, path, says);
      } else taken.set(column.toLowerCase(), quoted(key));
    }
  }
}

/** The combined settings of all routes that write to one table. */
interface DeclaredTable {
  readonly name: string;
  readonly place: Place;
  readonly routes: Block[];
  /** Each setting comes from the first route that sets it. */
  readonly said: Map<string, Setting | undefined>;
}

/**
 * Any route may define the table's columns, indexes and retention, but two routes that set the same
 * key must agree.
 */
function addRoute(
  tables: Map<string, DeclaredTable>,
  { text: name, place, path }: Setting,
  route: Block,
  findings: Findings,
): void {
  const lower = name.toLowerCase();
  const table: DeclaredTable = tables.get(lower) ?? { name, place, routes: [], said: new Map() };
  tables.set(lower, table);
  if (table.name !== name) {
    const says = `is table ${quoted(table.name)} at ${at(table.place)} in other letters, and ` +
      "SQLite takes both for one; spell it the same way";
    findings.add(place, path, says, name);
  }
  table.routes.push(route);
  for (const key of TABLE_KEYS) {
    table.said.set(key, agreed(table.said.get(key), route.settings.get(key), findings));
  }
}

/** Reports two routes that disagree, and returns the first value that the user wrote. */
function agreed(
  earlier: Setting | undefined,
  setting: Setting | undefined,
  findings: Findings,
): Setting | undefined {
  if (setting?.written !== true) return earlier;
  if (earlier === undefined) return setting;
  const form = ({ value }: Setting) =>
    JSON.stringify(Array.isArray(value) ? value.toSorted() : value);
  if (form(earlier) !== form(setting)) {
    const says = `is another one than ${earlier.path} at ${at(earlier.place)}, for the same ` +
      "table; write it with one of the two routes";
    findings.add(setting.place, setting.path, says, setting.text);
  }
  return earlier;
}

function checkTable(described: DeclaredTable, findings: Findings): void {
  const { name, routes, said } = described;
  checkColumns(described, findings);
  if (routes.some((route) => route.refused("columns") || route.refused("levels"))) return;
  const table = resolveTable(name, routes);
  checkLevels(described, table, findings);
  const index = said.get("index");
  checkKeys(index, table, findings, table.index.filter((keys) => typeof keys === "string"));
  for (const keys of table.index) {
    if (typeof keys !== "string") checkKeys(index, table, findings, keys);
  }
  checkKeys(said.get("unique"), table, findings);
  for (const rollup of routes.flatMap((route) => route.list("rollups"))) {
    checkRollup(rollup, table, findings);
  }
}

function checkLevels(
  { routes, said }: DeclaredTable,
  { sources }: IngestTable,
  findings: Findings,
): void {
  const filters = routes.map((route) => route.text("filter") ?? "#");
  if (filters.some((filter) => filter.endsWith("#"))) return;
  const most = Math.max(...filters.map((filter) => filter.split("/").length));
  for (const [key, source] of sources ?? []) {
    if (!("level" in source) || source.level <= most) continue;
    const { place, path } = said.get("levels")!;
    const says = `is beyond the table's topics; write a level from 1 to ${most}`;
    findings.add(place, `${path}.${key}`, says, String(source.level));
  }
}

const ROLLUP_TYPES: readonly (readonly [key: string, types: readonly ColumnType[]])[] = [
  ["time", ["TIMESTAMP", "INTEGER"]],
  ["by", ["TEXT", "INTEGER"]],
  ["values", ["REAL", "INTEGER"]],
];

function checkRollup({ settings }: Block, table: IngestTable, findings: Findings): void {
  const name = settings.get("table");
  const fault = name && tableFault(name.text);
  if (fault !== undefined) findings.add(name!.place, name!.path, fault, name!.text);
  for (const [key, types] of ROLLUP_TYPES) {
    const setting = settings.get(key);
    if (setting === undefined) continue;
    const { place, path } = setting;
    checkKeys(setting, table, findings);
    if (key === "values" && setting.text === "") {
      findings.add(place, path, "is empty; write a column of numbers");
    }
    for (const column of keysOf(setting)) {
      const type = typesOf(table).get(columnName(column));
      if (type === undefined || types.includes(type)) continue;
      findings.add(place, path, `is ${type}; write a column that is ${list(types)}`, column);
    }
  }
}

function keysOf(setting: Setting | undefined): readonly string[] {
  return [setting?.value ?? []].flat() as string[];
}

function checkKeys(
  setting: Setting | undefined,
  table: IngestTable,
  findings: Findings,
  keys = keysOf(setting),
): void {
  if (setting === undefined) return;
  const { columns } = table;
  const types = typesOf(table);
  const names = keys.map(columnName);
  for (const [i, key] of keys.entries()) {
    if (names.indexOf(names[i]) < i) {
      findings.add(setting.place, setting.path, "names a column twice; write it once", key);
    } else if (!types.has(names[i])) {
      const says = columns.size === 0
        ? "is no column of the table; write it under columns too"
        : `is no column of the table; write ${list([...columns.keys()])}, or add the column`;
      findings.add(setting.place, setting.path, says, key);
    }
  }
}

function namesOf(table: IngestTable): string[] {
  const tables = [table, ...table.rollups ?? []].map(({ name }) => name).filter(Boolean);
  return [
    ...tables,
    ...[...new Set(tables)].flatMap((name) => [topicIndex(name), timeIndex(name)]),
    documentView(table.name),
    ...indexesOf({
      ...table,
      index: [
        ...new Set(table.index.map((keys) => typeof keys === "string" ? columnName(keys) : keys)),
      ],
    }).map(({ name }) => name),
  ];
}

/** Tables, views and indexes share one namespace in the database. */
function checkNames(tables: readonly DeclaredTable[], findings: Findings): void {
  const taken = new Map<string, DeclaredTable>();
  for (const table of tables) {
    const names = namesOf(resolveTable(table.name, table.routes));
    for (const name of names.map((each) => each.toLowerCase())) {
      const other = taken.get(name);
      if (other === undefined) taken.set(name, table);
      else {
        const says = `needs the name ${name} in the database, and so does ` +
          (other === table
            ? "another index or rollup of it"
            : `table ${quoted(other.name)} at ${at(other.place)}`) +
          "; rename one of the two";
        findings.add(table.place, "ingest.routes", says, table.name);
      }
    }
  }
}
