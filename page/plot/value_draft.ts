// The texts of the dialog that describes a value, and the entry that they give.
import {
  BARE_FIELD,
  describedTopic,
  type FieldPath,
  isSameField,
  pathText,
  scaleIn,
  type ValueDescription,
  type ValueEntry,
} from "../../src/topics/descriptions.ts";
import { compareExactness } from "../../src/topics/filter.ts";
import type { SavedValue } from "../edits.ts";
import { isNumeric, routeOf, type StoredRows, type TableRow } from "../open_table.ts";
import { feed, withQuery } from "../state.ts";
import { SELDOM } from "./watchers.ts";

type EntryScope = Pick<ValueEntry, "topic" | "by">;

export type DraftText =
  | "topic"
  | "name"
  | "unit"
  | "scale"
  | "offset"
  | "kind"
  | "lowest"
  | "highest";

export interface ValueDraft extends Record<DraftText, string> {
  by?: string;
  readonly labels: Map<string, string>;
}

/** Writes 1/60000 as a fraction again. */
function scaleText(scale: number): string {
  const fraction = `1/${Math.round(1 / scale)}`;
  return `${scale}`.length > 8 && scaleIn(fraction) === scale ? fraction : `${scale}`;
}

const rangeOf = (entries: readonly ValueEntry[]) =>
  entries.find(({ plausible }) => plausible)?.plausible ?? [null, null];

/**
 * @param entries those that cover the value, with the most specific first
 * @param states the raw states that may get a label
 */
export function draftOf(
  { topic, by }: EntryScope,
  entries: readonly ValueEntry[],
  states: readonly string[],
): ValueDraft {
  const { name = "", unit = "", scale, offset, kind = "", labels = [] } = entries.at(0) ?? {};
  const [lowest, highest] = rangeOf(entries).map((end) => `${end ?? ""}`);
  return {
    ...{ topic, by, name, unit, kind, lowest, highest },
    scale: scale === undefined ? "" : scaleText(scale),
    offset: `${offset ?? ""}`,
    labels: new Map([...states.map((state) => [state, ""] as const), ...labels]),
  };
}

/** Returns a negative number if `one` wins over `other`. */
export function compareScopes(one: EntryScope, other: EntryScope): number {
  return compareExactness(describedTopic(one.topic), describedTopic(other.topic)) ||
    Number(one.by === undefined) - Number(other.by === undefined);
}

/** Returns what the draft says so far. A number that is still being typed is left out. */
export function descriptionIn(draft: ValueDraft): ValueDescription {
  const number = (text: string) => isNumeric(text) ? Number(text) : undefined;
  return {
    unit: draft.unit.trim(),
    scale: scaleIn(draft.scale),
    offset: number(draft.offset),
    labels: [...draft.labels].filter(([, label]) => label.trim() !== ""),
    plausible: [number(draft.lowest) ?? null, number(draft.highest) ?? null],
  };
}

/** @param entries as for `draftOf`. A range that a wider one has is not written again. */
export function keysOf(
  draft: ValueDraft,
  field: string | undefined,
  entries: readonly ValueEntry[],
): SavedValue {
  const [name, unit, scale, offset, kind, ...ends] =
    (["name", "unit", "scale", "offset", "kind", "lowest", "highest"] as const)
      .map((key) => draft[key].trim() || undefined);
  const { labels = [] } = descriptionIn(draft);
  const wider = rangeOf(entries.filter((entry) => compareScopes(entry, draft) > 0));
  return {
    ...{ topic: draft.topic, field, by: draft.by, name, unit, scale, offset, kind },
    labels: labels.length > 0 ? Object.fromEntries(labels) : undefined,
    plausible: ends.every((end, i) => end === wider[i]?.toString())
      ? undefined
      : ends.map((end) => end ?? "none"),
  };
}

function pathIn(value: unknown, field: string, path: FieldPath = []): FieldPath | undefined {
  if (typeof value !== "object" || value === null) {
    return isSameField(path.join("."), field) ? path : undefined;
  }
  for (const [step, inner] of Array.isArray(value) ? value.entries() : Object.entries(value)) {
    const found = pathIn(inner, field, [...path, step]);
    if (found) return found;
  }
}

/** Without a column, only a row shows whether `1.8.0` is one key or three. */
function storedPath(table: TableRow, topic: string, field: string): FieldPath | undefined {
  const column = table.columns.find(({ name }) => name === field);
  if (column) return column.path;
  const route = withQuery(routeOf(table.table), { topic, limit: 20 });
  return feed<StoredRows>(route, route, SELDOM).body?.rows.values()
    .map(({ doc }) => pathIn(doc, field)).find(Boolean);
}

/**
 * Returns an entry's key `field`. A bare value has none.
 * @param name the field as the plot calls it, if a table has it
 */
export function fieldText(
  table: TableRow | undefined,
  topic: string,
  name: string,
  field: string,
): string | undefined {
  const steps = field.split(/[.[]/).map((step) => /^\d+\]$/.test(step) ? parseInt(step) : step);
  const text = pathText(table && storedPath(table, topic, name) || steps);
  return text === BARE_FIELD ? undefined : text;
}
