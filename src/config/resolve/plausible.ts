import type { ValueEntry } from "../../topics/descriptions.ts";
import type { Configuration } from "../configuration.ts";
import { pathOf } from "../ingest/items.ts";
import type { ColumnSource } from "../ingest/table.ts";

/** What ingest needs in order to keep implausible values out of its columns. */
export interface PlausibleValues {
  /** The entries of `values` that have a range. */
  readonly entries: readonly ValueEntry[];
  /** The columns and keys by which the rules tell devices apart and date readings. */
  readonly ofRules: readonly {
    readonly table: string;
    readonly by: ColumnSource | undefined;
    readonly time: ColumnSource | undefined;
  }[];
}

/** Makes the ranges a part of `ingest`, so that a reload or a save applies them with the routes. */
export function withPlausibleValues(configuration: Configuration): Configuration {
  const { ingest, values = [], alerts } = configuration;
  const entries = values.filter(({ plausible }) => plausible !== undefined);
  if (ingest === undefined || entries.length === 0) return configuration;
  const ofRules = alerts.rules.map(({ table, by, time }) => {
    const path = by && by.type === undefined && pathOf(by.name.replace(/^doc\./, ""));
    return { table, by: path ? { path, decimalComma: false } : by?.source, time: time.source };
  });
  return { ...configuration, ingest: { ...ingest, plausible: { entries, ofRules } } };
}
