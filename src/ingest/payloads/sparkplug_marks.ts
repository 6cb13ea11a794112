/** Reads back from a row's document what its Sparkplug message said about one value. */
import type { DocumentPath } from "../../config/ingest/table.ts";
import { valueAt } from "../../storage/tables/column_values.ts";
import { documentOf } from "../../storage/tables/document.ts";

/** This key is true in the document of an NDEATH whose connection a later birth has replaced. */
export const OUTDATED = "outdated";

/** This key is true in the document of data that was sent before a DDEATH, and arrived after it. */
export const OVERTAKEN = "overtaken";

/** Spares most rows the search for a mark. A metric or property of that name has this text too. */
export const mayBeHistorical = (doc: string) => doc.includes('"historical":true');

export function isHistoricalRow(doc: string): boolean {
  return mayBeHistorical(doc) && hasHistory(keyOf(doc, "details"));
}

export const isOutdatedRow = (doc: string) => hasMark(doc, OUTDATED);

/** Returns true for a row that does not show that its sender has outlived a death. */
export function isBacklogRow(doc: string): boolean {
  return hasMark(doc, OVERTAKEN) || isHistoricalRow(doc);
}

function hasMark(doc: string, key: string): boolean {
  return doc.includes(`"${key}":true`) && keyOf(doc, key) === true;
}

/** An entry of `details`, or of the members of a template there. */
interface MetricDetails {
  readonly name?: unknown;
  readonly timestamp?: unknown;
  readonly historical?: unknown;
  readonly value?: unknown;
  readonly template?: { readonly members?: unknown };
}

export interface MetricMarks {
  /** The time by the sender's clock, however wrong that is. */
  readonly measuredAt?: number;
  readonly isHistorical?: boolean;
}

/** @param path where the value is in the document, such as `["metrics", "Freezer", "Temp"]` */
export function marksOf(document: unknown, path: DocumentPath): MetricMarks {
  const sentAt = timeOf(valueAt(document, ["timestamp"]));
  const [key, name, ...members] = path;
  if (key !== "metrics") return { measuredAt: sentAt };
  const value = valueAt(document, path);
  // The entry of a metric that was sent by its alias has no name, so its value has to identify it.
  const entries = entriesNamed(
    valueAt(document, ["details"]),
    name,
    (entry) => valueAt(entry.value, members) === value,
  );
  if (entries.length === 0 || !entries.every((entry) => isMarked(entry, members))) {
    return { measuredAt: sentAt };
  }
  // A message with too many samples is one row, which has the message's time.
  const ownTime = timeOf(entries.at(-1)!.timestamp) || Infinity;
  return { isHistorical: true, measuredAt: Math.min(ownTime, sentAt ?? Infinity) };
}

/** Another program may have written a row that is no JSON. */
function keyOf(doc: string, key: string): unknown {
  return valueAt(documentOf(new TextEncoder().encode(doc)).parsed, [key]);
}

function hasHistory(entries: unknown): boolean {
  return Array.isArray(entries) &&
    entries.some((entry?: MetricDetails) =>
      entry?.historical === true || hasHistory(entry?.template?.members)
    );
}

function isMarked(entry: MetricDetails, [name, ...rest]: DocumentPath): boolean {
  if (entry.historical === true) return true;
  const members = entriesNamed(entry.template?.members, name, () => true);
  return members.length > 0 && members.every((member) => isMarked(member, rest));
}

/** Returns the last entry with this name, or else those without a name that `mayBeIt`. */
function entriesNamed(
  list: unknown,
  name: string | number | undefined,
  mayBeIt: (entry: MetricDetails) => boolean,
): MetricDetails[] {
  if (!Array.isArray(list) || name === undefined) return [];
  const named = list.findLast((entry) => entry?.name === name);
  if (named !== undefined) return [named];
  return list.filter((entry) => entry && entry.name === undefined && mayBeIt(entry));
}

function timeOf(found: unknown): number | undefined {
  return typeof found === "number" ? found : undefined;
}
