import { isDeepStrictEqual } from "node:util";
import { pathOf } from "../ingest/items.ts";
import { columnName } from "../ingest/names.ts";
import {
  columnsOf,
  type ColumnSource,
  type ColumnType,
  type IngestTable,
  timeColumnOf,
  typesOf,
} from "../ingest/table.ts";
import type { Block, Settings } from "../settings.ts";
import { type Fields, fieldsOf } from "./fields.ts";
import { resolveTable } from "./table.ts";

export interface AlertsConfiguration extends Fields<"alerts"> {
  readonly rules: readonly AlertRule[];
}

export interface AlertRule extends Fields<"alerts.rules.*"> {
  readonly name: string;
  readonly value: RuleColumn | undefined;
  readonly by: RuleColumn | undefined;
  /** The column that dates a reading. */
  readonly time: RuleColumn;
  /** True if the device or another broker dates the readings, so that they can arrive out of order. */
  readonly canBeLate: boolean;
}

/** A column of the table, or a key of the payloads if `type` is undefined. */
export interface RuleColumn {
  readonly name: string;
  readonly type?: ColumnType;
  /** Undefined for a built-in column, and for a key. */
  readonly source?: ColumnSource;
}

/** Returns the table that the routes of `settings` define under `name`, if there is one. */
export function tableNamed(settings: Settings, name: string | undefined): IngestTable | undefined {
  const routes = routesTo(settings, name);
  return name !== undefined && routes.length > 0 ? resolveTable(name, routes) : undefined;
}

function routesTo(settings: Settings, table: string | undefined): Block[] {
  const routes = settings.blocks.get("ingest")?.list("routes") ?? [];
  return routes.filter((route) => route.text("table") === table);
}

/** Returns what a query means by `word`, or undefined if the table has no such thing. */
export function ruleColumn(table: IngestTable, word: string): RuleColumn | undefined {
  const [types, columns] = [typesOf(table), columnsOf(table)];
  const name = [columnName(word), `_${word}`].find((each) => types.has(each));
  if (name !== undefined) {
    return columns.find((column) => column.name === name) ?? { name, type: types.get(name) };
  }
  if (columns.every(({ source }) => "level" in source)) return word ? { name: word } : undefined;
  const path = pathOf(word.replace(/^doc\./, ""));
  return columns.find(({ source }) => "path" in source && isDeepStrictEqual(source.path, path));
}

export function resolveAlerts(settings: Settings): AlertsConfiguration | undefined {
  const block = settings.blocks.get("alerts");
  return block && {
    ...fieldsOf(block, "alerts"),
    rules: block.list("rules").map((rule) => resolveRule(rule, settings)),
  };
}

function resolveRule(rule: Block, settings: Settings): AlertRule {
  const table = tableNamed(settings, rule.text("table"))!;
  const [value, by] = [rule.text("value"), rule.text("by")]
    .map((word) => word === undefined ? undefined : ruleColumn(table, word));
  const time = ruleColumn(table, timeColumnOf(table))!;
  const canBeLate = time.source !== undefined ||
    routesTo(settings, table.name).some((route) => route.text("received_at") === "origin");
  return { ...fieldsOf(rule, "alerts.rules.*"), name: rule.name, value, by, time, canBeLate };
}
