import { isDeepStrictEqual } from "node:util";
import type { ValueEntry } from "../../topics/descriptions.ts";
import { isSaved } from "../edits/saved.ts";
import { pathOf } from "../ingest/items.ts";
import { columnName } from "../ingest/names.ts";
import {
  columnsOf,
  type ColumnSource,
  type ColumnType,
  type IngestTable,
  singleValuesOf,
  timeColumnOf,
  typesOf,
} from "../ingest/table.ts";
import { type Block, routesByTable, routesIn, type Settings } from "../settings.ts";
import { numberMeant } from "../values/reading.ts";
import { type DeviceEntry, devicesOf } from "./devices.ts";
import { type Fields, fieldsOf } from "./fields.ts";
import { resolveTable } from "./table.ts";
import { descriptionsOf } from "./values.ts";

export interface AlertsConfiguration extends Fields<"alerts"> {
  readonly rules: readonly AlertRule[];
  /** Set if the main file has no `alerts`. */
  readonly isImplied?: boolean;
}

type AlertCondition =
  | { readonly kind: "range"; readonly above?: number; readonly below?: number }
  | { readonly kind: "equals" | "not_equals"; readonly text: string }
  | { readonly kind: "silence"; readonly ms: number };

export interface AlertRule
  extends
    Omit<Fields<"alerts.rules.*">, "above" | "below" | "equals" | "notEquals" | "silentForMs"> {
  readonly name: string;
  readonly condition: AlertCondition;
  readonly outageGraceMs: number | undefined;
  /** The words of the file, which stay when the table's columns change. */
  readonly written: { readonly value?: string; readonly by?: string };
  readonly value: RuleColumn | undefined;
  readonly by: RuleColumn | undefined;
  /** The column that dates a reading. */
  readonly time: RuleColumn;
  /** `origin` if a route of the table has that `received_at`, and `here` if all have that. */
  readonly receivedAt?: "here" | "origin";
  /** True if stored rows may have a gateway's times. The alerts set it too, if gateways are known. */
  readonly byOrigin: boolean;
  /** True if a route of the table has `payload: sparkplug`. */
  readonly hasSparkplug: boolean;
  /** True if `value` is one of the two columns of a table of single values with `store_cleared`. */
  readonly isSingleValue: boolean;
  /** The filters of the table's routes. */
  readonly filters: readonly string[];
  /** The entries of `values` for the topics of the table, if there are any. */
  readonly described?: readonly ValueEntry[];
  /** The entries of `devices` that have topics, if there are any. */
  readonly named?: readonly DeviceEntry[];
}

/** A column of the table, or a key of the payloads if `type` is undefined. */
export interface RuleColumn {
  readonly name: string;
  readonly type?: ColumnType;
  /** Undefined for a built-in column, and for a key. */
  readonly source?: ColumnSource;
}

/** A table, and what its routes mean for the rules on it. */
interface RoutedTable extends
  Pick<
    AlertRule,
    "receivedAt" | "byOrigin" | "hasSparkplug" | "filters" | "described" | "named"
  > {
  readonly table: IngestTable;
  readonly storesCleared: boolean;
}

export type RoutedTables = ReadonlyMap<string, RoutedTable>;

/** Returns the tables that the routes of `settings` define, by name. */
export function routedTables(settings: Settings): RoutedTables {
  const tables = new Map<string, RoutedTable>();
  for (const [name, routes] of routesByTable(routesIn(settings))) {
    const times = routes.map((each) => each.text("received_at"));
    tables.set(name, {
      table: resolveTable(name, routes),
      storesCleared: routes.some((each) => each.flag("store_cleared")),
      ...times.every((each) => each === "here") && { receivedAt: "here" },
      ...times.includes("origin") && { receivedAt: "origin" },
      byOrigin: times.includes("origin"),
      hasSparkplug: routes.some((each) => each.text("payload") === "sparkplug"),
      filters: routes.flatMap((each) => each.text("filter") ?? []),
    });
  }
  return tables;
}

/** Returns what a query means by `word`, or undefined if the table has no such thing. */
export function ruleColumn(table: IngestTable, word: string): RuleColumn | undefined {
  const types = typesOf(table);
  const columns = columnsOf(table);
  const name = [columnName(word), `_${word}`].find((each) => types.has(each));
  if (name !== undefined) {
    return columns.find((column) => column.name === name) ?? { name, type: types.get(name) };
  }
  if (columns.every(({ source }) => "level" in source)) return word ? { name: word } : undefined;
  const path = pathOf(word.replace(/^doc\./, ""));
  return columns.find(({ source }) => "path" in source && isDeepStrictEqual(source.path, path));
}

/**
 * Returns the name that a listed device has in its alerts, or undefined if the column cannot hold it.
 * In a column of numbers, `007` is the device 7. Elsewhere the two differ.
 */
export function deviceNameIn(by: RuleColumn | undefined, text: string): string | undefined {
  return (by?.type ?? "TEXT") === "TEXT" ? text : numberMeant(text)?.toString();
}

export function resolveAlerts(settings: Settings): AlertsConfiguration {
  const block = settings.block("alerts");
  const fields = fieldsOf(block, "alerts");
  const named = devicesOf(settings).filter(({ topics }) => topics.length > 0);
  const tables = new Map(
    routedTables(settings).entries().map(([name, table]) => {
      const described = descriptionsOf(settings).touching(table.filters);
      return [name, {
        ...table,
        ...described.length > 0 && { described },
        ...named.length > 0 && { named },
      }];
    }),
  );
  const rules = block.list("rules").map((rule) => resolveRule(rule, tables, fields));
  return { ...fields, rules, ...!hasOwnAlerts(settings) && { isImplied: true } };
}

/** Returns true if the main file has the key `alerts`. */
export function hasOwnAlerts(settings: Settings): boolean {
  const block = settings.block("alerts");
  return block.written && !isSaved(settings, block);
}

export function resolveRule(
  rule: Block,
  tables: RoutedTables,
  common: Partial<Fields<"alerts">> = {},
): AlertRule {
  const { table, storesCleared, ...ofRoutes } = tables.get(rule.text("table")!)!;
  const fields = fieldsOf(rule, "alerts.rules.*");
  const written = { value: rule.text("value"), by: rule.text("by") };
  const [value, by] = [written.value, written.by]
    .map((word) => word === undefined ? undefined : ruleColumn(table, word));
  // Without that key, an empty message may be a request or a Will, and says nothing of the value.
  const single = storesCleared ? singleValuesOf(table) : undefined;
  return {
    ...fields,
    name: rule.name,
    condition: conditionOf(fields),
    repeatIntervalMs: fields.repeatIntervalMs ?? common.repeatIntervalMs,
    outageGraceMs: common.outageGraceMs,
    written,
    value,
    by,
    devices: fields.devices && [...new Set(fields.devices.map((text) => deviceNameIn(by, text)!))],
    time: ruleColumn(table, timeColumnOf(table))!,
    isSingleValue: value !== undefined && [single?.number, single?.text].includes(value.name),
    ...ofRoutes,
  };
}

function conditionOf(fields: Fields<"alerts.rules.*">): AlertCondition {
  const { above, below, equals, notEquals, silentForMs } = fields;
  if (silentForMs !== undefined) return { kind: "silence", ms: silentForMs };
  if (notEquals !== undefined) return { kind: "not_equals", text: notEquals };
  return equals === undefined ? { kind: "range", above, below } : { kind: "equals", text: equals };
}
