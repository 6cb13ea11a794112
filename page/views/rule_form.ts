// The fields of an alert rule, and the dialog that changes a saved rule.
import { withFewDecimals } from "../../src/platform/text/digits.ts";
import {
  labelOf,
  rawNumber,
  sharedBy,
  shownNumber,
  type ValueDescription,
} from "../../src/topics/descriptions.ts";
import { notify } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import {
  type RuleKeys,
  type RuleTextKey,
  type SavedRule,
  showEditForm,
  textField,
} from "../edits.ts";
import { isNumeric, singleOf, type TableRow } from "../open_table.ts";
import { converts, shownState } from "../plot/described.ts";
import { state } from "../state.ts";
import { type ExampleField, ruleDeviceMenu } from "./device_menu.ts";
import { DeviceTicks, otherListsNote } from "./device_ticks.ts";
import { fieldsFor, previewFeed, previewSection } from "./rule_preview.ts";
import {
  CONDITIONS,
  conditionsOf,
  missingChoice,
  type RuleCondition,
  ruleDescription,
  ruleDescriptions,
  ruleSentence,
} from "./rule_sentence.ts";
import { SilenceOffer } from "./silence_offer.ts";
import { offeredValues } from "./state_values.ts";

/** `outside` stands for `above` and `below` together. */
export type DraftCondition = RuleCondition | "outside";

const CHOICES: Record<DraftCondition, string> = { ...CONDITIONS, outside: "is outside a range" };

export const ON_LIMITS: readonly DraftCondition[] = ["above", "below", "outside"];
export const ON_NUMBERS: readonly DraftCondition[] = [...ON_LIMITS, "equals"];
export const ON_TEXTS: readonly DraftCondition[] = ["equals", "not_equals"];

/** Its limits are raw, whatever unit the form shows them in. */
export interface RuleDraft {
  condition: DraftCondition;
  limit: string;
  /** The lower end of a range, whose upper end is `limit`. */
  below: string;
  /** What was typed into the fields of these two. */
  readonly typed: { limit?: string; below?: string };
  for: string;
  /** True if the limit has had a line break in it, which an `input` would drop. */
  hasLines: boolean;
}

const hasLines = (text = "") => /[\r\n]/.test(text);

export function draftOf(condition: DraftCondition, limit: string, lasting = ""): RuleDraft {
  return { condition, limit, below: "", typed: {}, for: lasting, hasLines: hasLines(limit) };
}

export const KEEP_FIRING = "Keep firing for this long after all is well; empty to end at once";

export const unlessEmpty = (text: string) => text.trim() || undefined;

export function conditionKeys({ condition, limit, below, for: lasting }: RuleDraft): RuleKeys {
  return {
    ...condition === "outside"
      ? { above: limit.trim(), below: below.trim() }
      : { [condition]: ON_TEXTS.includes(condition) ? limit : limit.trim() },
    for: condition === "silent_for" ? undefined : unlessEmpty(lasting),
  };
}

/** Returns the column to watch. A single value has two, of which only one may suit the limit. */
export function columnFor(
  { condition, limit }: RuleDraft,
  column: string | undefined,
  table: TableRow | undefined,
): string | undefined {
  const single = table && singleOf(table);
  const isSingle = single && (column === single.number || column === single.text);
  if (!isSingle || condition === "silent_for") return column;
  if (!ON_TEXTS.includes(condition)) return single.number;
  // Only the column of texts keeps a NUL.
  if (limit.includes("\0")) return single.text;
  // The column of numbers would miss a word such as "offline".
  if (condition === "not_equals") return isNumeric(limit) ? column : single.text;
  return isNumeric(limit) || /^(true|false)$/i.test(limit) ? column : single.text;
}

/** Returns the topic on which a rule's alert arrives, or a filter if it can have several. */
export function alertTopic({ name, rule: { topic = "#", by } }: SavedRule): string {
  return `$SYS/alerts/${name}/${by !== undefined || /[+#]/.test(topic) ? "#" : topic}`;
}

/** Returns the last two levels of a topic, or more if the first of them would be a bare number. */
function lastLevels(topic: string): string {
  const levels = topic.split("/").filter((level) => !["", "+", "#"].includes(level));
  const first = levels.slice(0, -1).findLastIndex((level) => !/^\d+$/.test(level));
  return levels.slice(Math.max(0, first)).join("/");
}

/** Names what a rule watches. In a table of single values, the topic says that and the column does not. */
export function subjectOf({ topic = "", value, silent_for }: RuleKeys, table?: TableRow): string {
  const isTime = table?.columns.some(({ name, type }) => name === value && type === "TIMESTAMP");
  const isOnDevice = value === undefined || silent_for !== undefined && isTime;
  if (isOnDevice) return lastLevels(topic) || "a device";
  return table && singleOf(table) ? lastLevels(topic) || "a value" : value;
}

/** Is like `subjectOf`, but prefers the name that `values` gives. */
export function namedSubject(rule: RuleKeys, table?: TableRow): string {
  return ruleDescription(rule).name ?? subjectOf(rule, table);
}

/** Draws a button for each value that the rule's devices have sent, and for its opposite. */
function seenValues(draft: RuleDraft, values: readonly string[], about: ValueDescription): Content {
  const button = (limit: string) => {
    const onclick = () => {
      Object.assign(draft, { limit, hasLines: hasLines(limit) });
      state.draw();
    };
    const pressed = String(limit === draft.limit);
    return h(
      "button",
      { key: limit, type: "button", "aria-pressed": pressed, onclick },
      shownState(about, limit),
    );
  };
  return ON_TEXTS.includes(draft.condition) && values.length > 0 && h(
    "div.field",
    { key: "seen" },
    h("span", null, "Or choose what fires the alert"),
    h("div.ranges.fields", {
      id: "seen-values",
      class: draft.condition === "not_equals" && "negated",
    }, offeredValues(values).map(button)),
  );
}

/** The texts of the keys that say whom a rule watches. An empty one leaves its key out. */
export interface RuleScope {
  topic: string;
  by: string;
}

export function scopeKeys({ topic, by }: RuleScope): RuleKeys {
  return { topic: topic || undefined, by: by || undefined };
}

export function scopeFields(
  { topic, by }: RuleScope,
  fields: readonly ExampleField[],
  set: (change: Partial<RuleScope>) => void,
): Content {
  return [
    textField("topic", "On this topic; + stands for any level", topic, (topic) => set({ topic })),
    ruleDeviceMenu(fields, by, (by) => set({ by })),
  ];
}

export const TITLE = "Title of its messages, such as Freezer too warm";

/** Takes a limit in the value's unit, or as a label. A raw one that the user leaves alone stays as it is. */
function limitField(
  draft: RuleDraft,
  name: "limit" | "below",
  label: string,
  about: ValueDescription,
): Content {
  const isConverted = (text: string) => converts(about) && isNumeric(text);
  const labels = ON_TEXTS.includes(draft.condition) ? about.labels : undefined;
  const rawOf = (text: string) =>
    labels?.find(([, label]) => label === text)?.[0] ??
      (isConverted(text) ? `${rawNumber(about, Number(text))}` : text);
  const [raw, typed] = [draft[name], draft.typed[name]];
  const shown = typed !== undefined && rawOf(typed) === raw ? typed : labelOf({ labels }, raw) ??
    (isConverted(raw) ? `${withFewDecimals(shownNumber(about, Number(raw)))}` : raw);
  const set = (text: string) => draft[name] = rawOf(draft.typed[name] = text);
  const tag = draft.hasLines ? "textarea" : "input";
  return textField(name, about.unit ? `${label}, in ${about.unit}` : label, shown, set, tag);
}

const LIMIT_LABELS: Partial<Record<DraftCondition, string>> = {
  silent_for: "This long",
  not_equals: "This healthy value",
  equals: "This bad value",
  outside: "To this value",
};

export function conditionFields(
  subject: string,
  rule: RuleKeys,
  draft: RuleDraft,
  offered: readonly DraftCondition[],
  choose: (condition: DraftCondition) => void,
  seen: readonly string[] = [],
): Content {
  const onchange = ({ target }: FieldEvent) => {
    choose(target.value as DraftCondition);
    state.draw();
  };
  const isSilence = draft.condition === "silent_for";
  const all = isSilence ? [] : ruleDescriptions(rule);
  const about = sharedBy(all);
  return [
    h(
      "label.field",
      { key: "condition" },
      h("span", null, `Alert when ${subject}`),
      h(
        "select",
        { name: "condition", value: draft.condition, onchange },
        offered.map((value) => h("option", { value }, CHOICES[value])),
      ),
    ),
    draft.condition === "outside" && limitField(draft, "below", "From this value", about),
    limitField(draft, "limit", LIMIT_LABELS[draft.condition] ?? "This value", about),
    !converts(about) && all.some(converts) && h(
      "p.warn",
      { key: "raw" },
      "Not all that the rule can watch has the same scale, so its numbers are as they are sent.",
    ),
    seenValues(draft, seen, about),
    !isSilence && textField(
      "for",
      "For this long, such as 10m; empty for at once",
      draft.for,
      (text) => draft.for = text,
    ),
  ];
}

/** Opens the form for a saved rule. The keys that it has no field for stay as they are. */
export function changeRule({ name, rule: was }: SavedRule, table: TableRow | undefined): void {
  const [first, second] = conditionsOf(was);
  const draft = draftOf(second ? "outside" : first, was[first]!, was.for);
  if (second) draft.below = was.below!;
  const offered: readonly DraftCondition[] = first === "silent_for"
    ? [first]
    : isNumeric(draft.limit)
    ? [...ON_NUMBERS, "not_equals"]
    : ON_TEXTS;
  const scope = { topic: was.topic ?? "", by: was.by ?? "" };
  const others = Object.entries({
    title: TITLE,
    keep_firing_for: KEEP_FIRING,
    repeat_interval: "Remind every",
  }).map(([key, label]) => {
    const text = was[key as RuleTextKey] ?? "";
    return { key, label, text, hadLines: hasLines(text) };
  });
  const ticks = new DeviceTicks(was);
  const silence = new SilenceOffer(table);
  showEditForm(`Change the alert ${name}`, () => {
    const rule = {
      ...was,
      ...scopeKeys(scope),
      devices: ticks.listFor(scope.by),
      value: columnFor(draft, was.value, table),
      ...Object.fromEntries(conditionsOf(was).map((key) => [key, undefined])),
      ...conditionKeys(draft),
      ...Object.fromEntries(others.map(({ key, text }) => [key, unlessEmpty(text)])),
    };
    const preview = previewFeed(rule);
    const subject = namedSubject(rule, table);
    return {
      fields: [
        conditionFields(
          subject,
          rule,
          draft,
          offered,
          (condition) => draft.condition = condition,
          preview.body?.values,
        ),
        scopeFields(
          scope,
          fieldsFor(rule, table, preview),
          (change) => Object.assign(scope, change),
        ),
        ticks.draw(rule, preview, fieldsFor(rule, table, preview)),
        otherListsNote({ name, rule: was }, rule),
        previewSection(rule, table, preview),
        silence.draw(rule),
        others.map((each) =>
          textField(
            each.key,
            each.label,
            each.text,
            (to) => each.text = to,
            each.hadLines ? "textarea" : "input",
          )
        ),
      ],
      summary: ruleSentence(subject, rule, preview),
      isIncomplete: missingChoice(rule) !== undefined,
      edit: { change: "replace-rule", name, rule, was },
      done: () =>
        silence.save(
          { name, rule },
          (second) =>
            notify(`The alert ${name} is changed${second ? `, and ${second.name} is saved` : ""}.`),
        ),
    };
  });
}
