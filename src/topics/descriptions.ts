/** Finds what the list `values` says about a value, and converts it. The page uses this file too. */
import { compareExactness, covers, intersects, matches } from "./filter.ts";

export const DESCRIBED_KINDS = [
  "measurement",
  "counter",
  "resetting_counter",
  "total_counter",
  "sum",
  "state",
] as const;

export interface ValueDescription {
  readonly name?: string;
  readonly unit?: string;
  readonly scale?: number;
  readonly offset?: number;
  readonly kind?: typeof DESCRIBED_KINDS[number];
  readonly labels?: readonly (readonly [raw: string, label: string])[];
  /** The lowest and the highest raw value that counts. `null` is an open end. */
  readonly plausible?: readonly [lowest: number | null, highest: number | null];
}

export type FieldPath = readonly (string | number)[];

export interface ValueEntry extends ValueDescription {
  readonly topic: string;
  /** The place in a row's document. */
  readonly path: FieldPath;
  readonly by?: string;
}

/** A table keeps a payload that is no JSON object below this key. */
export const BARE_FIELD = "payload";

/** Writes a path as a column's `from` has it, such as `meters[0].power`. */
export function pathText(path: FieldPath): string {
  return path.map((step) =>
    typeof step === "number" ? `[${step}]` : /^\w+$/.test(step) ? `.${step}` : `["${step}"]`
  ).join("").replace(/^\./, "");
}

/** Returns a text that is equal for a field's path and for the name of its column. */
export function plainField(name: string): string {
  return name.replace(/^\["/, "").replace(/[.[\]"_]+/g, "_").replace(/_$/, "");
}

export function isSameField(one: string, other: string): boolean {
  return plainField(one) === plainField(other);
}

const isAbout = ({ path }: ValueEntry, field: string) => isSameField(path.join("."), field);

/** Gives the births of a Sparkplug node or device the topic of its data. */
export function describedTopic(topicOrFilter: string): string {
  return topicOrFilter.replace(/^((?:spBv1\.0|\+)\/[^/]*\/[ND])BIRTH\//, "$1DATA/");
}

/** Where Kepware, SenML and `each` name a tag, whether or not a column reads it. */
export const TAG_NAMES = ["id", "n", "_key"];

const isChannel = (field: string) => /channel|^bus$/i.test(field);

/**
 * Returns the fields in which an entry's `by` is sought, with the likeliest first.
 * @param grouped the fields that the table's rollups group by, and then those of its rules
 * @param others further fields that may hold a name
 */
export function namingFields(grouped: readonly string[], others: readonly string[]): string[] {
  const rank = (field: string) => TAG_NAMES.includes(field) ? 0 : isChannel(field) ? 2 : 1;
  const ranked = (fields: readonly string[]) => fields.toSorted((a, b) => rank(a) - rank(b));
  return [...new Set([...ranked(grouped), ...ranked(others)])];
}

/** Numbers up to this recur in several fields of a row, as in rtl_433's `id` and `channel`. */
const LARGEST_CHANNEL = 16;

/**
 * Returns the texts that an entry's `by` can mean. A word counts in any field. A number may be a reading,
 * so where the table groups by fields, it counts only in those, and in `id` or `_key` if they have none.
 * @param texts what a row has in its `namingFields`
 */
export function deviceNames(
  grouped: readonly string[],
  texts: readonly (readonly [field: string, text: string])[],
): string[] {
  const { numbers = [], words = [] } = Object.groupBy(
    texts,
    ([, text]) => /^\d+$/.test(text) ? "numbers" : "words",
  );
  const isNumbered = numbers.some(([field]) => grouped.includes(field) && !isChannel(field));
  const names = numbers.filter(([field]) =>
    grouped.length === 0 || grouped.includes(field) || field.startsWith("tags.") ||
    !isNumbered && (field === "id" || field === "_key")
  ).filter(([, text], i) => i === 0 || Number(text) > LARGEST_CHANNEL);
  return [...names, ...words].map(([, text]) => text);
}

const hasWildcard = (filter: string) => /[+#]/.test(filter);

export class Descriptions {
  readonly #ofTopics: ReadonlyMap<string, readonly ValueEntry[]>;
  readonly #ofFilters: readonly (readonly [filter: string, entries: readonly ValueEntry[]])[];

  /** @param entries of two equally specific ones, the earlier wins */
  constructor(entries: readonly ValueEntry[] = []) {
    const isWide = ({ by }: ValueEntry) => Number(by === undefined);
    const groups = [...Map.groupBy(
      entries.toSorted((a, b) => isWide(a) - isWide(b)),
      ({ topic }) => describedTopic(topic),
    )];
    this.#ofTopics = new Map(groups.filter(([topic]) => !hasWildcard(topic)));
    this.#ofFilters = groups.filter(([topic]) => hasWildcard(topic))
      .sort(([a], [b]) => compareExactness(a, b));
  }

  /** Returns the entries for all fields of a topic, with the most specific first. */
  covering(topic: string): ValueEntry[] {
    const own = describedTopic(topic);
    return [
      ...this.#ofTopics.get(own) ?? [],
      ...this.#ofFilters.flatMap(([filter, entries]) => matches(filter, own) ? entries : []),
    ];
  }

  /** Is like `covering`, for the entries that share a topic with one of the filters. */
  touching(filters: readonly string[]): ValueEntry[] {
    const own = filters.map(describedTopic);
    return [...this.#ofTopics, ...this.#ofFilters].flatMap(([filter, entries]) =>
      own.some((each) => intersects(filter, each)) ? entries : []
    );
  }

  /**
   * Returns the entries for one value, with the most specific first. That one describes it, and the
   * first that has `plausible` gives its range.
   * @param field a path, or the name that a column would have
   * @param by the texts that tell the value's device or tag from the others of its topic
   */
  of(topic: string, field: string, by: readonly string[] = []): ValueEntry[] {
    return this.covering(topic).filter((entry) =>
      (entry.by === undefined || by.includes(entry.by)) && isAbout(entry, field)
    );
  }

  /**
   * Returns the descriptions that the values of a filter can have. `{}` stands for those without one.
   * @param by as for `of`, or undefined for any device or tag
   */
  within(filter: string, field: string, by?: readonly string[]): ValueDescription[] {
    const own = describedTopic(filter);
    const entries = (hasWildcard(own) ? this.touching([own]) : this.covering(own)).filter((entry) =>
      (entry.by === undefined || by?.includes(entry.by) !== false) &&
      isAbout(entry, field)
    );
    const last = entries.findIndex((entry) =>
      (entry.by === undefined || by !== undefined) && covers(describedTopic(entry.topic), own)
    );
    return last < 0 ? [...entries, {}] : entries.slice(0, last + 1);
  }
}

/** Returns what is true of all. Numbers with differing scales stay raw, and so have no unit. */
export function sharedBy([first = {}, ...rest]: readonly ValueDescription[]): ValueDescription {
  const isShared = (key: keyof ValueDescription) =>
    rest.every((each) => JSON.stringify(each[key]) === JSON.stringify(first[key]));
  const ofNumbers = isShared("scale") && isShared("offset")
    ? ["scale", "offset", "unit"] as const
    : [];
  const keys = ["name", "kind", "labels", ...ofNumbers] as const;
  return Object.fromEntries(keys.filter(isShared).map((key) => [key, first[key]]));
}

/** Takes the noise of binary arithmetic from a result whose terms had up to the size `size`. */
function rounded(result: number, size: number): number {
  const places = 11 - Math.floor(Math.log10(size));
  return places >= 0 && places <= 100 ? Number(result.toFixed(places)) + 0 : result;
}

/** @param readings how many readings `raw` adds up. A difference of two has 0. */
export function shownNumber(
  { scale = 1, offset = 0 }: ValueDescription = {},
  raw: number,
  readings = 1,
): number {
  if (scale === 1 && offset === 0) return raw;
  const [scaled, added] = [raw * scale, readings * offset];
  return rounded(scaled + added, Math.max(Math.abs(scaled), Math.abs(added)));
}

/** Unrounded, a limit could fall just below its integer, and `above` would fire at the limit itself. */
export function rawNumber({ scale = 1, offset = 0 }: ValueDescription = {}, shown: number): number {
  if (scale === 1 && offset === 0) return shown;
  return rounded((shown - offset) / scale, Math.max(Math.abs(shown), Math.abs(offset)) / scale);
}

/** A column of numbers has `true` as 1, and `1.0` as 1. */
function stateKey(text: string): string | number {
  if (text === "true" || text === "false") return Number(text === "true");
  return /^-?\d{1,15}(\.\d+)?$/.test(text) ? Number(text) : text;
}

export function labelOf(
  { labels = [] }: ValueDescription = {},
  raw: unknown,
): string | undefined {
  const text = String(raw);
  const found = labels.find(([each]) => each === text) ??
    labels.find(([each]) => stateKey(each) === stateKey(text));
  return found?.[1];
}

/** Returns a reading as people read it: its label, or its number in the unit. */
export function shownText(
  description: ValueDescription | undefined,
  raw: string | number | boolean | undefined,
  format: (shown: number) => string | number = String,
): string | undefined {
  return labelOf(description, raw) ??
    (typeof raw === "number"
      ? withUnit(`${format(shownNumber(description, raw))}`, description?.unit)
      : undefined);
}

export function withUnit(text: string, unit = ""): string {
  return unit ? `${text} ${unit}` : text;
}

/** Reads a number or a fraction such as `1/60000`. Returns undefined unless it is positive. */
export function scaleIn(text: string): number | undefined {
  const parts = text.split("/").map((part) =>
    /^\s*(\d+\.?\d*|\.\d+)(e[-+]?\d+)?\s*$/i.test(part) ? Number(part) : NaN
  );
  const scale = parts[0] / (parts[1] ?? 1);
  return parts.length <= 2 && scale > 0 && scale < Infinity ? scale : undefined;
}
