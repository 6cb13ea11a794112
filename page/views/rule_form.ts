// The fields of an alert rule, and the dialog that changes a saved rule.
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
import { state } from "../state.ts";
import { type ExampleField, ruleDeviceMenu } from "./device_menu.ts";
import { DeviceTicks, otherListsNote } from "./device_ticks.ts";
import { fieldsFor, previewFeed, previewSection } from "./rule_preview.ts";
import {
  CONDITIONS,
  conditionsOf,
  missingChoice,
  type RuleCondition,
  ruleSentence,
} from "./rule_sentence.ts";
import { SilenceOffer } from "./silence_offer.ts";
import { offeredValues } from "./state_values.ts";

export const ON_NUMBERS: readonly RuleCondition[] = ["above", "below", "equals"];
export const ON_TEXTS: readonly RuleCondition[] = ["equals", "not_equals"];

export interface RuleDraft {
  condition: RuleCondition;
  limit: string;
  for: string;
  /** True if the limit has had a line break in it, which an `input` would drop. */
  hasLines: boolean;
}

const hasLines = (text = "") => /[\r\n]/.test(text);

export function draftOf(condition: RuleCondition, limit: string, lasting = ""): RuleDraft {
  return { condition, limit, for: lasting, hasLines: hasLines(limit) };
}

export const KEEP_FIRING = "Keep firing for this long after all is well; empty to end at once";

export const unlessEmpty = (text: string) => text.trim() || undefined;

export function conditionKeys({ condition, limit, for: lasting }: RuleDraft): RuleKeys {
  return {
    [condition]: ON_TEXTS.includes(condition) ? limit : limit.trim(),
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

/** Draws a button for each value that the rule's devices have sent, and for its opposite. */
function seenValues(draft: RuleDraft, values: readonly string[]): Content {
  const button = (limit: string) => {
    const onclick = () => {
      Object.assign(draft, { limit, hasLines: hasLines(limit) });
      state.draw();
    };
    const pressed = String(limit === draft.limit);
    return h("button", { key: limit, type: "button", "aria-pressed": pressed, onclick }, limit);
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

export function conditionFields(
  subject: string,
  draft: RuleDraft,
  offered: readonly RuleCondition[],
  choose: (condition: RuleCondition) => void,
  seen: readonly string[] = [],
): Content {
  const onchange = ({ target }: FieldEvent) => {
    choose(target.value as RuleCondition);
    state.draw();
  };
  const isSilence = draft.condition === "silent_for";
  return [
    h(
      "label.field",
      { key: "condition" },
      h("span", null, `Alert when ${subject}`),
      h(
        "select",
        { name: "condition", value: draft.condition, onchange },
        offered.map((value) => h("option", { value }, CONDITIONS[value])),
      ),
    ),
    textField(
      "limit",
      isSilence
        ? "This long"
        : draft.condition === "not_equals"
        ? "This healthy value"
        : draft.condition === "equals"
        ? "This bad value"
        : "This value",
      draft.limit,
      (text) => draft.limit = text,
      draft.hasLines ? "textarea" : "input",
    ),
    seenValues(draft, seen),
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
  const subject = subjectOf(was, table);
  const [first, second] = conditionsOf(was);
  const draft = draftOf(first, was[first]!, was.for);
  const offered: readonly RuleCondition[] = first === "silent_for" || second
    ? [first]
    : isNumeric(draft.limit)
    ? [...ON_NUMBERS, "not_equals"]
    : ON_TEXTS;
  const scope = { topic: was.topic ?? "", by: was.by ?? "" };
  const others = Object.entries({
    ...second && { below: "Also when below" },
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
      [first]: undefined,
      ...conditionKeys(draft),
      ...Object.fromEntries(others.map(({ key, text }) => [key, unlessEmpty(text)])),
    };
    const preview = previewFeed(rule);
    return {
      fields: [
        conditionFields(
          subject,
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
