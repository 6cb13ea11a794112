// Offers an alert rule for a plot, to save or to copy into the configuration.
import { filterOfSender } from "../../src/ingest/facts/sender_filter.ts";
import {
  differingTags,
  type FieldFacts,
  hasNewUuids,
  isInfluxTag,
  MESSAGES_WITHOUT_REPEAT,
} from "../../src/operations/topics/device_fields.ts";
import { code, howToReload, steps } from "../closed.ts";
import { copyButton, showDetails, snippet } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import {
  howToGetSave,
  maySave,
  type RuleKeys,
  savedFeed,
  type SavedRule,
  showEditForm,
  textField,
  whyNoLines,
  wouldExpand,
} from "../edits.ts";
import type { OpenTable, SelectedTable } from "../open_table.ts";
import { hasNoRow } from "../plot/before_rows.ts";
import { state } from "../state.ts";
import { alertReceivers } from "./alert_receivers.ts";
import { conditionsFor, firstDraft, type Plotted } from "./rule_choices.ts";
import {
  alertTopic,
  columnFor,
  conditionFields,
  conditionKeys,
  KEEP_FIRING,
  type RuleDraft,
  type RuleScope,
  scopeFields,
  scopeKeys,
  subjectOf,
  TITLE,
  unlessEmpty,
} from "./rule_form.ts";
import { fieldsFor, firstRowNote, previewFeed, previewSection } from "./rule_preview.ts";
import { missingChoice, type RuleCondition, ruleSentence } from "./rule_sentence.ts";

/** A rule's name may have 64 characters. This leaves room for a number. */
const LONGEST_NAME = 50;

function unusedName(subject: string, condition: RuleCondition): string {
  const saved = savedFeed().body?.rules.map(({ name }) => name) ?? [];
  const taken = new Set([...state.me.alert_rules?.names ?? [], ...saved]);
  const stem = `${subject} ${condition.replace("_for", "")}`.normalize("NFD").replace(/\p{M}/gu, "")
    .replace(/[^\w-]+/g, "_").slice(-LONGEST_NAME).replace(/^[_-]+/, "");
  let name = stem;
  for (let i = 2; taken.has(name); i++) name = `${stem}_${i}`;
  return name;
}

/**
 * Returns the column that a rule on silence watches. The device's own time tells a new report from
 * an old one that a gateway sends again. Without it, the rule counts every message, and not those with
 * the plotted value, since many devices send a value only when it changes.
 */
function timeColumn({ columns }: SelectedTable): string | undefined {
  return columns.find(({ type }) => type === "TIMESTAMP")?.name;
}

/** Says why a rule on silence would raise or resolve alerts falsely, if it would. */
function whyNoSilence(source: SelectedTable): string | undefined {
  const { single, columns, filters, selection: { topic } } = source;
  if (timeColumn(source) !== undefined) return undefined;
  if (single) return "single values are often sent only when they change";
  const isZigbee = (topic ? [topic] : filters).some((each) => /zigbee2mqtt/i.test(each)) ||
    columns.some(({ name }) => name === "linkquality");
  return isZigbee ? "Zigbee2MQTT repeats the states of dead devices when it starts" : undefined;
}

/** Follows a valid `for`, so that a mistyped period is refused only for the key that has it. */
function usualKeepFiring(draft: RuleDraft): string {
  return conditionKeys(draft).for?.match(/^\d+[smhd]$/)?.[0] ?? "10m";
}

/** Returns the first of the plot's `items`, unless the readings show that another tells more. */
function usualBy({ items }: SelectedTable, fields: readonly FieldFacts[]): string {
  const known = items.flatMap((item) =>
    fields.filter(({ name, present }) => name === item && present > 0)
  );
  const [first] = known.filter((field) =>
    field.name !== "id" || !hasNewUuids(field) ||
    known.every((other) =>
      other === field || other.distinct === 1 && field.present < MESSAGES_WITHOUT_REPEAT
    )
  );
  // A table's tags may be those of another topic, and a rule ignores readings without its `by`.
  if (first === undefined) return items.find((item) => !isInfluxTag(item)) ?? "";
  return first.distinct === 1 && differingTags(known)[0] || first.name;
}

function ruleOf(
  source: SelectedTable,
  field: string,
  draft: RuleDraft,
  scope: RuleScope,
  keepFiring: string,
): RuleKeys {
  const isSilence = draft.condition === "silent_for";
  return {
    table: source.table,
    ...scopeKeys(scope),
    value: isSilence ? timeColumn(source) : columnFor(draft, field, source),
    ...conditionKeys(draft),
    keep_firing_for: unlessEmpty(keepFiring),
    repeat_interval: "12h",
  };
}

function yamlValue(text: string): string {
  const isPlain = /^(-?\d|[A-Za-z_])[\w./-]*$/.test(text) && text.toLowerCase() !== "null";
  return isPlain ? text : JSON.stringify(text);
}

/** Returns the lines to paste. A file can have only one key `alerts`, so its rules get one entry. */
function ruleLines({ name, rule }: SavedRule): string {
  const column = state.me.alert_rules?.column;
  const written = Object.entries(rule)
    .flatMap(([key, text]) => text === undefined ? [] : `${key}: ${yamlValue(text)}`);
  const line = `${yamlValue(name)}: {${written.join(", ")}}\n`;
  if (column !== undefined) return " ".repeat(column - 1) + line;
  return `${state.me.alert_rules ? "" : "alerts:\n  broker: true\n"}  rules:\n    ${line}`;
}

/** A rule selects by topic only, and groups by one column, so it may cover more than the plot. */
function scopeNote({ items, selection }: SelectedTable, { by, topic }: RuleKeys): Content {
  const chosen = selection[`${by}.eq`];
  const others = items.filter((item) => item !== by);
  return by !== undefined && h(
    "p",
    {
      key: "scope",
      id: "rule-scope",
      class: chosen === undefined ? "about" : "warn",
    },
    ["The rule applies to every ", code(by), topic ? " on the topic" : " in the table"],
    chosen !== undefined && [", not only to ", code(String(chosen))],
    ". Each gets an alert of its own.",
    others.length > 0 &&
      [" Readings that differ only in ", code(others.join(" or ")), " share an alert."],
    " To watch one alone, give it a table of its own, as the manual's page “A plant” shows.",
  );
}

function ruleNote(source: SelectedTable, rule: RuleKeys): Content {
  const why = whyNoSilence(source);
  return h(
    "p.about",
    { key: "note", id: "rule-note" },
    rule.topic === undefined && "The rule watches every topic of the table. ",
    rule.silent_for !== undefined && rule.value !== undefined &&
      ["Only a message with a new time in ", code(rule.value), " ends a silence. "],
    `The alert is repeated every ${rule.repeat_interval}.`,
    why && [
      ` There is no alert on silence here, because ${why}.`,
      " To hear of a dead device, add an alert on its status or availability topic.",
    ],
  );
}

function howToApply(): Content {
  const { files, alert_rules: rules } = state.me;
  const file = files ? code(files.configuration) : "the configuration file";
  const key = rules?.column === undefined ? "alerts" : "alerts.rules";
  return steps(
    rules ? ["Add the lines under ", code(key), " in ", file, "."] : [
      ["Add the lines at the end of ", file, ". "],
      !files && ["If it has ", code("alerts"), ", add only the rule there."],
    ],
    howToReload(),
    ["Open ", h("a", { href: "#saved" }, "Saved"), " to get its messages on a phone."],
  );
}

function byHand(lines: string): Content {
  return h(
    "div.by-hand",
    { key: "by-hand" },
    h("h3", null, "Or copy it into the configuration"),
    h("div.snippet", null, h("pre", null, lines)),
    !state.me.alert_rules &&
      h(
        "p",
        null,
        code("broker: true"),
        " adds alerts on the broker's own problems. Save does not.",
      ),
    howToApply(),
  );
}

function showSaved(saved: SavedRule, awaitsRow: boolean): void {
  showDetails(`The alert ${saved.name} is saved`, () => ({
    more: [
      awaitsRow && firstRowNote(saved.rule),
      h("p", null, "When it fires or is resolved, a message arrives on:"),
      snippet(alertTopic(saved)),
      h(
        "p",
        null,
        "The overview shows it while it fires. You can change or remove it under ",
        h("a", { href: "#saved" }, "Saved"),
        ".",
      ),
      alertReceivers(saved.name),
    ],
  }));
}

function addRule(source: OpenTable, plotted: Plotted): void {
  const { field, value } = plotted;
  const { offered, first, usualLimit } = conditionsFor(source, plotted);
  if (whyNoSilence(source) === undefined) offered.push("silent_for");
  let draft = firstDraft(first, usualLimit);
  const choose = (condition: RuleCondition) => {
    const keepsLimit = [condition, draft.condition].every((each) =>
      ["above", "below"].includes(each)
    );
    draft = keepsLimit ? { ...draft, condition } : firstDraft(condition, usualLimit);
  };
  let typedName: string | undefined;
  let typedKeepFiring: string | undefined;
  let title = "";
  const { topic = "" } = source.selection;
  // A rule on one kind of message would miss the values of the other.
  const usual = {
    topic: topic && source.bySender ? filterOfSender(topic) : topic,
    by: source.items[0] ?? "",
  };
  const chosen: Partial<RuleScope> = {};
  const form = () => {
    const keepFiring = typedKeepFiring ?? usualKeepFiring(draft);
    const current = (): RuleKeys => ({
      ...ruleOf(source, field, draft, { ...usual, ...chosen }, keepFiring),
      title: unlessEmpty(title),
    });
    const naming = fieldsFor(current(), source, previewFeed(current()));
    if (naming.length > 0) usual.by = usualBy(source, naming);
    const rule = current();
    const preview = previewFeed(rule);
    const subject = subjectOf(rule, source);
    const name = typedName?.trim() ?? unusedName(subject, draft.condition);
    const seen = preview.body?.values.length === 0 && chosen.topic === undefined
      ? [`${value ?? ""}`].filter(Boolean)
      : preview.body?.values;
    const fields = [
      conditionFields(subject, draft, offered, choose, seen),
      scopeFields({ ...usual, ...chosen }, naming, (change) => Object.assign(chosen, change)),
      previewSection(rule, source, preview),
      textField("title", TITLE, title, (text) => title = text),
      textField("keep_firing_for", KEEP_FIRING, keepFiring, (text) => typedKeepFiring = text),
      textField("name", "Name", typedName ?? name, (text) => typedName = text),
      scopeNote(source, rule),
      ruleNote(source, rule),
    ];
    const summary = ruleSentence(subject, rule, preview);
    const isIncomplete = missingChoice(rule) !== undefined;
    return { name, rule, fields, summary, isIncomplete, lines: ruleLines({ name, rule }) };
  };
  if (!maySave()) {
    return showDetails("Add an alert", () => {
      const { fields, summary, isIncomplete, lines } = form();
      const toCopy = wouldExpand(lines)
        ? whyNoLines()
        : isIncomplete
        ? h("pre.quiet", null, lines)
        : [snippet(lines), howToApply()];
      return { more: [fields, summary, toCopy, howToGetSave()] };
    });
  }
  showEditForm("Add an alert", () => {
    const { name, rule, lines, ...shown } = form();
    return {
      ...shown,
      edit: { change: "add-rule", name, rule },
      done: () => showSaved({ name, rule }, hasNoRow(source) && chosen.topic === undefined),
      ...wouldExpand(lines)
        ? { below: whyNoLines() }
        : { beside: !shown.isIncomplete && copyButton(lines), below: byHand(lines) },
    };
  });
}

export function ruleButton(source: OpenTable, plotted: Plotted): Content {
  const onclick = () => addRule(source, plotted);
  return h("button", { key: "alert", id: "add-alert", onclick }, "Add an alert");
}
