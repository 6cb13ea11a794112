/**
 * Parses the keys `columns`, `levels` and `index` of an ingest route. A parsed setting cannot hold
 * nested values, so each key becomes a list of entries such as `temp: REAL`. Anything nested in an
 * entry is encoded as JSON.
 */
import { zoneFault } from "../../platform/time/buckets.ts";
import type { DocumentNode, MapNode } from "../yaml/document.ts";
import {
  COLUMN_TYPES,
  type ColumnType,
  type DocumentPath,
  TIME_UNITS,
  type TimeUnit,
} from "./table.ts";
import { list, type RefuseItem } from "../values/reading.ts";
import { timeFormatOf } from "../values/time_format.ts";
import { yamlKey, yamlText } from "../yaml/text.ts";

export interface WrittenColumn {
  readonly type: ColumnType;
  readonly from?: string;
  readonly decimal?: string;
  readonly time_zone?: string;
  readonly format?: string;
  readonly unit?: TimeUnit;
}

const NO_TYPE = `is not a column type; write ${list(COLUMN_TYPES)}`;

const NO_PATH =
  `is no path into a payload; write keys with dots between, [0] for an item, and a key with a dot as ["a.b"] or an empty one as [""]`;

const COLUMN_KEYS: ReadonlyMap<string, readonly [fits: (text: string) => boolean, says: string]> =
  new Map([
    ["type", [isType, NO_TYPE]],
    ["from", [
      (text: string) => pathOf(text) !== undefined,
      NO_PATH,
    ]],
    ["decimal", [
      (text: string) => /^(comma|point)$/.test(text),
      "is no decimal mark; write comma or point",
    ]],
    ["time_zone", [
      (text: string) => zoneFault(text) === undefined,
      "is no time zone; write UTC, or a name such as Europe/Berlin",
    ]],
    ["format", [
      (text: string) => timeFormatOf(text) !== undefined,
      'is no time format; write a whole date with %Y or %y, %m or %b, and %d, such as "%d.%m.%Y %H:%M:%S"',
    ]],
    ["unit", [
      (text: string) => TIME_UNITS.some((unit) => unit === text),
      `is no unit of time; write ${list(TIME_UNITS)}`,
    ]],
  ]);

function isType(text: string): boolean {
  return COLUMN_TYPES.some((type) => type === text);
}

/**
 * Returns undefined if the path is invalid. The broker wraps a payload that is an array as
 * `{"payload": [...]}`. To match, the path `[0].a` is read as `payload[0].a`. An empty key is
 * `[""]`, and `.a` is short for `[""].a`.
 */
export function pathOf(text: string): DocumentPath | undefined {
  if (/[\\\p{Cc}]/u.test(text)) return undefined;
  if (text.startsWith(".")) text = `[""]${text}`;
  const whole = /^\$[.[]/.test(text) ? text.slice(1) : text.startsWith("[") ? text : `.${text}`;
  const steps = [...whole.matchAll(/\[(\d{1,6})\]|\["([^"]*)"\]|\."([^"]*)"|\.([^."[\]]+)/gy)];
  if (steps.map(([step]) => step).join("") !== whole) return undefined;
  const path = steps.map(([, item, ...keys]) =>
    keys.find((key) => key !== undefined) ?? Number(item)
  );
  return typeof path[0] === "number" ? ["payload", ...path] : path;
}

export function pathFault(text: string): string | undefined {
  return pathOf(text) === undefined ? NO_PATH : undefined;
}

export function readColumns(node: DocumentNode, refuse: RefuseItem): string[] | undefined {
  if (node.form !== "map") return undefined;
  return node.entries.flatMap(({ key: name, value }) => {
    if (value.form === "map") return [`${yamlKey(name)}: ${readColumn(name, value, refuse)}`];
    if (value.form === "scalar" && isType(value.text)) return [`${yamlKey(name)}: ${value.text}`];
    refuse(value, NO_TYPE, name);
    return [];
  });
}

function readColumn(name: string, node: MapNode, refuse: RefuseItem): string {
  const keys = [...COLUMN_KEYS.keys()];
  const column: Record<string, string> = {};
  for (const { key, value } of node.entries) {
    const [fits, says] = COLUMN_KEYS.get(key) ?? [];
    if (value.form === "scalar" && fits?.(value.text)) column[key] = value.text;
    else refuse(value, says ?? `is no key of a column; write ${list(keys)}`, `${name}.${key}`);
  }
  if (!node.entries.some(({ key }) => key === "type")) {
    refuse(node, `has no type; write type with ${list(COLUMN_TYPES)}`, name);
  } else if (column.decimal !== undefined && ["TEXT", "TIMESTAMP"].includes(column.type)) {
    refuse(node, "goes with REAL or INTEGER only; remove it", `${name}.decimal`);
  } else if (column.format !== undefined && column.unit !== undefined) {
    refuse(node, "does not go with format; remove one of the two", `${name}.unit`);
  }
  for (const key of ["time_zone", "format", "unit"]) {
    if (column[key] === undefined || (column.type ?? "TIMESTAMP") === "TIMESTAMP") continue;
    refuse(node, "goes with TIMESTAMP only; remove it", `${name}.${key}`);
  }
  return JSON.stringify(column, keys);
}

export function readLevels(node: DocumentNode, refuse: RefuseItem): string[] | undefined {
  if (node.form !== "map") return undefined;
  return node.entries.flatMap(({ key: name, value }) => {
    if (value.form === "scalar" && /^[1-9]\d{0,3}$/.test(value.text)) {
      return [`${yamlKey(name)}: ${value.text}`];
    }
    refuse(value, "is no level of a topic; write its number, 1 for the first", name);
    return [];
  });
}

export function readIndexes(node: DocumentNode, refuse: RefuseItem): string[] | undefined {
  if (node.form !== "list") return undefined;
  return node.items.map((item) => {
    const parts = item.form === "list" ? item.items : [item];
    const keys = parts.flatMap((part) => part.form === "scalar" ? [part.text] : []);
    if (keys.length === 0 || keys.length < parts.length) {
      refuse(item, "is neither a column nor a list of columns; write value, or [device, ts]");
    }
    return keys.length === 1 ? yamlText(keys[0]) : JSON.stringify(keys);
  });
}

export function itemOf<T>(text: string): T | string {
  return /^["[{]/.test(text) ? JSON.parse(text) : text;
}

export function pairsOf<T>(texts: readonly string[]): [name: string, value: T | string][] {
  return texts.map((text) => {
    const [, name, value] = /^("(?:[^"\\]|\\.)*"|[^:]*): (.*)$/s.exec(text)!;
    return [itemOf<string>(name), itemOf<T>(value)];
  });
}
