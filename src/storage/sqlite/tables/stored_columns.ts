/** Finds the configuration from which a generated column was made. */
import { pathOf } from "../../../config/ingest/items.ts";
import {
  type Column,
  COLUMN_TYPES,
  type ColumnSource,
  TIME_UNITS,
} from "../../../config/ingest/table.ts";
import { definitionOf, storedDefinition } from "./column_sql.ts";
import { releasedDefinition } from "./released_columns.ts";

function sourcesIn(definition: string): ColumnSource[] {
  const [, text = ""] = /'\$((?:[^']|'')*)'/.exec(definition) ?? [];
  if (text.startsWith("[")) return [{ level: Number(text.slice(1, -1)) + 1 }];
  const path = pathOf(`$${text.replaceAll("''", "'")}`);
  return path === undefined ? [] : [
    { path, decimalComma: false },
    { path, decimalComma: true },
    ...TIME_UNITS.map((unit) => ({ path, decimalComma: false, unit })),
  ];
}

/** Returns undefined for a time with a zone or a format, which its SQL does not name. */
export function columnIn(tableSql: string, name: string): Column | undefined {
  const stored = storedDefinition(name, tableSql) ?? "";
  return sourcesIn(stored)
    .flatMap((source) => COLUMN_TYPES.map((type) => ({ name, type, source })))
    .find((column) =>
      [definitionOf(column), definitionOf(column, true), releasedDefinition(column)].includes(
        stored,
      )
    );
}
