/** What each kind of condition compares, says and stores. */
import { Buffer } from "node:buffer";
import { columnName } from "../config/ingest/names.ts";
import type { AlertRule, RuleColumn } from "../config/resolve/alerts.ts";
import { numberMeant } from "../config/values/reading.ts";
import { writeDuration } from "../config/values/units.ts";
import { withFewDecimals } from "../platform/text/digits.ts";
import { inOneLine, quoted, visible } from "../platform/text/visible.ts";
import { jsonIn } from "../storage/notes/kind.ts";
import { numberOf } from "../storage/tables/column_values.ts";
import {
  Descriptions,
  isSameField,
  labelOf,
  sharedBy,
  shownNumber,
  shownText,
  type ValueDescription,
  type ValueEntry,
  withUnit,
} from "../topics/descriptions.ts";
import { covers } from "../topics/filter.ts";

export type ReadingValue = string | number | boolean;

/** Returns null for a value that the rule cannot compare, such as "unavailable" with a number. */
export function comparable(rule: AlertRule, cell: ReadingValue): ReadingValue | null {
  if (typeof cell !== "string") return cell;
  switch (rule.condition.kind) {
    case "silence":
    case "not_equals":
      return cell;
    case "range":
      return numberOf(cell);
    case "equals": {
      const isText = rule.value!.type === "TEXT" || numberMeant(rule.condition.text) === undefined;
      return isText || numberMeant(cell) !== undefined ? cell : null;
    }
  }
}

export function meets(rule: AlertRule, value: ReadingValue | undefined): boolean {
  const { condition } = rule;
  if (value === undefined) return false;
  switch (condition.kind) {
    case "silence":
      return false;
    case "range": {
      const { above = Infinity, below = -Infinity } = condition;
      return Number(value) > above || Number(value) < below;
    }
    case "equals":
      return isEqual(rule, String(value), condition.text);
    case "not_equals":
      // An empty message clears a topic, as when its device is removed.
      return value !== "" && !isEqual(rule, String(value), condition.text);
  }
}

function isEqual({ value }: AlertRule, text: string, wanted: string): boolean {
  if (text === wanted || value!.type === "TEXT") return text === wanted;
  // Two integers that are too long for floating point could seem equal.
  const number = numberMeant(text) ?? NaN;
  return number === numberMeant(wanted) && Math.abs(number) <= Number.MAX_SAFE_INTEGER;
}

function limitsOf({ condition }: AlertRule): number[] {
  if (condition.kind === "silence") return [];
  const limits = condition.kind === "range"
    ? [condition.above, condition.below]
    : [numberMeant(condition.text)];
  return limits.filter((limit) => limit !== undefined);
}

const descriptions = new WeakMap<readonly ValueEntry[], Descriptions>();

function describedValue({ value, described }: AlertRule) {
  if (value === undefined || described === undefined) return undefined;
  const { name, source } = value;
  if (source && "level" in source) return undefined;
  const field = source?.path.join(".") ?? name.replace(/^doc\./, "");
  const all = descriptions.getOrInsertComputed(described, () => new Descriptions(described));
  return { all, field };
}

/** A rule without `by` does not know which device of a topic has sent a reading. */
export function descriptionOf(rule: AlertRule, topic: string, by?: string): ValueDescription {
  const value = describedValue(rule);
  return sharedBy(value?.all.within(topic, value.field, by === undefined ? undefined : [by]) ?? []);
}

const isOnStatus = ({ isSingleValue, value, topic }: AlertRule) =>
  isSingleValue || value?.name === "state" && !!topic?.endsWith("/availability");

/**
 * Returns true if `values` or `devices` has an entry for the very topic and value of a rule. Then the
 * rule probably has no typo, and only waits for a device that reports seldom.
 */
export function isForeseen(rule: AlertRule): boolean {
  if (rule.topic === undefined || rule.by !== undefined) return false;
  const isWatched = (topic: string) => covers(rule.topic!, topic);
  const field = describedValue(rule)?.field;
  return !!rule.described?.some(({ topic, path }) =>
    field !== undefined && isWatched(topic) && isSameField(path.join("."), field)
  ) || isOnStatus(rule) && !!rule.named?.some(({ topics }) => topics.some(isWatched));
}

/**
 * Returns true for a rule on a state that shares its topic with other described values. A leak
 * sensor may report its battery for years, and say nothing of water until it first gets wet.
 */
export function mayWaitForEver(rule: AlertRule): boolean {
  const { topic: own = "#", condition, described = [] } = rule;
  const field = describedValue(rule)?.field;
  if (field === undefined || !("text" in condition) || isOnStatus(rule)) return false;
  return described.some(({ topic, path }) =>
    (covers(own, topic) || covers(topic, own)) && !isSameField(path.join("."), field)
  );
}

/** Returns true if the rule's value has a plausible range for some device of the topic. */
export function hasRange(rule: AlertRule, topic: string): boolean {
  const value = describedValue(rule);
  return value !== undefined &&
    value.all.covering(topic).some(({ path, plausible }) =>
      plausible !== undefined && isSameField(path.join("."), value.field)
    );
}

/** A converted limit is rounded, but not past the reading. Others stay as they are written. */
function shownLimit(about: ValueDescription, limit: number, value?: ReadingValue): number {
  const shown = shownNumber(about, limit);
  return shown === limit ? limit : withFewDecimals(shown, [shownNumber(about, Number(value))]);
}

function statementOf(
  rule: AlertRule,
  device: string,
  value: ReadingValue | undefined,
  about: ValueDescription,
): string {
  const name = inOneLine(about.name ?? "") || rule.value!.name;
  const limits = limitsOf(rule).map((limit) => shownLimit(about, limit, value));
  const described = shownText(about, value, (number) => withFewDecimals(number, limits));
  const shown = described
    ? inOneLine(described)
    : typeof value === "string"
    ? quoted(value)
    : value;
  // The topic names a single value, and the suggested names of its columns add nothing.
  return rule.isSingleValue && (name === "number" || name === "text")
    ? `${device} is ${value === "" ? "empty" : shown}`
    : `${name} of ${device} is ${shown}`;
}

/** Says why an alert of `rule` fires, or why it no longer does. */
export function sentenceOf(
  rule: AlertRule,
  device: string,
  value: ReadingValue | undefined,
  firing: boolean,
  about: ValueDescription = {},
): string {
  const { condition, forMs } = rule;
  if (condition.kind === "silence") {
    if (!firing) return `${device} reports again`;
    const missing = rule.value ? `no ${inOneLine(about.name ?? "") || rule.value.name}` : "nothing";
    return `${device} has sent ${missing} for ${writeDuration(condition.ms)}`;
  }
  if (value === undefined && !firing) return `${device} is followed by a birth`;
  const is = statementOf(rule, device, value, about);
  if (!firing || !meets(rule, value)) return is;
  const lasting = forMs ? ` for ${writeDuration(forMs)}` : "";
  const limitText = (limit: number) =>
    inOneLine(withUnit(`${shownLimit(about, limit, value)}`, about.unit));
  switch (condition.kind) {
    case "equals":
      return lasting ? `${is}, and has been${lasting}` : is;
    case "not_equals": {
      const { text } = condition;
      const [limit] = typeof value === "number" && (about.unit ?? about.scale ?? about.offset)
        ? limitsOf(rule)
        : [];
      const plain = typeof value === "string"
        ? quoted(text)
        : limit === undefined
        ? visible(text)
        : limitText(limit);
      const healthy = inOneLine(labelOf(about, text) ?? "") || plain;
      return lasting ? `${is}, and has not been ${healthy}${lasting}` : `${is}, not ${healthy}`;
    }
    case "range": {
      const { above = Infinity, below } = condition;
      const side = Number(value) > above
        ? `above ${limitText(above)}`
        : `below ${limitText(below!)}`;
      return `${is}, ${side}${lasting}`;
    }
  }
}

/**
 * Returns the texts that name what a rule watches: by its columns, by its own words, and by the
 * payload's keys. A rule that keeps one of them keeps its alerts, whatever else changes.
 */
export function subjectsOf({ table, by, value, written, condition }: AlertRule): string[] {
  const keyOf = ({ name, source }: RuleColumn) =>
    columnName(source && "path" in source ? source.path.join(".") : name);
  const namings = [
    [by?.name, value?.name],
    [written.by, written.value],
    [by && keyOf(by), value && keyOf(value)],
  ];
  const isSilence = condition.kind === "silence";
  return [...new Set(namings.map((names) => JSON.stringify([table, ...names, isSilence])))];
}

/** Returns the names in a rule's first subject. The broker's own alerts have none. */
export function columnsOfSubject(
  subject: string,
): { table?: string; by_column?: string; value_column?: string } {
  if (subject === "") return {};
  // A damaged subject must not pass for that of the broker, whose alerts need other rights.
  const [table = "?", by, value] = Object.values(jsonIn(Buffer.from(subject)) ?? []);
  return { table, by_column: by ?? undefined, value_column: value ?? undefined };
}

/** Returns a text, which is stored, that changes if the last readings must be judged again. */
export function signatureOf(rule: AlertRule): string {
  const { topic, value, condition, hasSparkplug, devices } = rule;
  // A stored signature without "by sender" belongs to alerts of single topics, which must end.
  const common = [subjectsOf(rule)[0], topic, value, ...hasSparkplug ? ["by sender"] : []];
  if (devices !== undefined) common.push(JSON.stringify(devices.toSorted()));
  switch (condition.kind) {
    case "silence":
      return JSON.stringify([...common, null, null, null]);
    case "range":
      return JSON.stringify([...common, condition.above, condition.below, null]);
    case "equals":
      return JSON.stringify([...common, null, null, condition.text]);
    case "not_equals":
      return JSON.stringify([...common, null, null, null, condition.text]);
  }
}
