/**
 * What a database stores about each rollup, so that aggregates from different definitions are never
 * merged. Only the values of a rollup can change.
 */
import { type IngestTable, type Rollup, timeColumnOf, typesOf } from "../../config/ingest/table.ts";
import { writeDuration } from "../../config/values/units.ts";
import { jsonValue } from "../../platform/text/decoding.ts";
import type { RollupChange, RollupState } from "../contract/ingest.ts";
import { heldColumn, heldValues } from "./held.ts";

export interface RollupDefinition {
  readonly of: string;
  readonly every: string;
  readonly time_zone: string;
  readonly time: string;
  readonly by: readonly string[];
  readonly values: readonly string[];
  /** Those of `values` whose figures have yet to be computed from the stored rows. */
  readonly unfilled?: readonly string[];
  /** Former values. The rollup's table keeps their columns. */
  readonly removed?: readonly string[];
}

/** Begins each line of configuration that an error message offers. */
export const OFFERED_LINE = "\n  - {table: ";

export function definitionOf(of: string, { every, timeZone, time, by, values }: Rollup): string {
  return JSON.stringify({ of, every, time_zone: timeZone, time, by, values });
}

/** Empty lists are left out, because the stored text is compared with that of `definitionOf`. */
function textOf({ unfilled, removed, ...rest }: RollupDefinition): string {
  return JSON.stringify({
    ...rest,
    ...unfilled?.length && { unfilled },
    ...removed?.length && { removed },
  });
}

/** Returns undefined if the text is damaged. */
export function readDefinition(text: string): RollupDefinition | undefined {
  const definition = jsonValue(text) as RollupDefinition | null | undefined;
  return [definition?.by, definition?.values].every(Array.isArray) ? definition! : undefined;
}

/** Returns the values for which the rollup's table has columns. */
export function storedValues({ values, removed = [] }: RollupDefinition): string[] {
  return [...values, ...removed];
}

function wantingHeld(definition: string): string[] {
  const stored: RollupDefinition = JSON.parse(definition);
  return heldValues(stored.by, storedValues(stored));
}

/** Returns the values that still need their column for the mean over time, if its name is free. */
export function lackingHeld(definition: string, columns: readonly string[]): string[] {
  const taken = new Set(columns.map((name) => name.toLowerCase()));
  return wantingHeld(definition).filter((value) => !taken.has(heldColumn(value).toLowerCase()));
}

/** @param columns those that the broker has marked as its means over time */
export function stateOf(
  definition: string,
  columns: readonly string[],
  upTo: number,
  since: number | null,
): RollupState {
  const { unfilled, removed }: RollupDefinition = JSON.parse(definition);
  return {
    upTo,
    since: since ?? undefined,
    held: wantingHeld(definition).filter((value) => columns.includes(heldColumn(value))),
    ...unfilled && { unfilled },
    ...removed && { removed },
  };
}

interface Redefinition {
  readonly text: string;
  /** The values that have columns already, and those that need them. */
  readonly kept: readonly string[];
  readonly added: readonly string[];
}

/**
 * Compares a configured rollup with its stored definition. Returns the reason if the two cannot be
 * the same rollup. It is never rebuilt, because its rows may be deleted by now.
 * @param taken the names of all stored rollups
 */
export function redefine(
  stored: string,
  table: IngestTable,
  rollup: Rollup,
  taken: readonly string[],
): Redefinition | string {
  const old = readDefinition(stored);
  const { values } = rollup;
  if (old === undefined) return `it holds the figures ${stored}; give the rollup another name`;
  const alike = textOf({ ...old, values, unfilled: [], removed: [] });
  if (alike !== definitionOf(table.name, rollup)) {
    const advice = adviceOn(old, table, rollup, taken);
    return `it holds the figures ${changedParts(old, table, rollup)}; ${advice}`;
  }
  const kept = storedValues(old);
  const unfilled = values.filter((each) =>
    !old.values.includes(each) || old.unfilled?.includes(each)
  );
  const removed = kept.filter((each) => !values.includes(each));
  const added = values.filter((each) => !kept.includes(each));
  return { text: textOf({ ...old, values, unfilled, removed }), kept, added };
}

/**
 * Returns the stored definition after a change. A change that a reload has overtaken lacks the new
 * values, so they need to be filled.
 */
export function definitionAfter(stored: string, { values, filled }: RollupChange): string {
  const old: RollupDefinition = JSON.parse(stored);
  const unfilled = old.values.filter((each) =>
    values?.includes(each) === false || old.unfilled?.includes(each) && !filled?.includes(each)
  );
  return textOf({ ...old, unfilled });
}

/** Says what the stored figures were made with, as far as the configuration says otherwise. */
function changedParts(old: RollupDefinition, table: IngestTable, rollup: Rollup): string {
  if (old.of !== table.name) return `of table ${old.of}`;
  const now: RollupDefinition = JSON.parse(definitionOf(table.name, rollup));
  const written = (value: unknown) => Array.isArray(value) ? `[${value.join(", ")}]` : value;
  const parts = (["every", "time_zone", "time", "by"] as const)
    .filter((key) => written(old[key]) !== written(now[key]))
    .map((key) => `${key}: ${written(old[key])}`);
  return parts.length === 0
    ? `of ${textOf(old)}`
    : `for ${parts.join(" and ")}, which cannot change`;
}

function adviceOn(
  old: RollupDefinition,
  table: IngestTable,
  rollup: Rollup,
  taken: readonly string[],
): string {
  const used = [...taken, ...(table.rollups ?? []).map(({ name }) => name)];
  const nameWith = (number: number) => `${rollup.name.slice(0, 56)}_${number}`;
  let number = 2;
  while (used.some((name) => name.toLowerCase() === nameWith(number).toLowerCase())) number++;
  const second = lineOf({ ...rollup, name: nameWith(number) });
  if (old.of !== table.name) {
    return `keep this rollup in a route to table ${old.of}, and give table ${table.name} ` +
      `another rollup:${second}`;
  }
  const types = typesOf(table);
  const lacking = [old.time, ...old.by, ...old.values].filter((column) => !types.has(column));
  const columns = lacking.length === 0 ? "" : ` and its columns (${lacking.join(", ")})`;
  const asked = old.time === timeColumnOf(table) ? "" : ` for queries with time=${old.time}`;
  return `keep this rollup${columns}${asked}, and add a second rollup. Replace its entry below ` +
    `rollups with:${lineOf({ ...rollup, ...old, timeZone: old.time_zone })}${second}`;
}

function lineOf({ name, every, timeZone, time, by, values, retentionPeriodMs }: Rollup): string {
  const word = (text: string) => /^(null|true|false)$/i.test(text) ? `"${text}"` : text;
  const list = (columns: readonly string[]) => `[${columns.map(word).join(", ")}]`;
  const keys = [
    `every: ${every}`,
    `time_zone: ${timeZone}`,
    `time: ${word(time)}`,
    ...by.length === 0 ? [] : [`by: ${list(by)}`],
    `values: ${list(values)}`,
    ...retentionPeriodMs ? [`retention_period: ${writeDuration(retentionPeriodMs)}`] : [],
  ];
  return `${OFFERED_LINE}${word(name)}, ${keys.join(", ")}}`;
}
