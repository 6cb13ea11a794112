// Offers an alert rule for a plot, to save or to copy into the configuration.
import { filterOfSender } from "../../src/ingest/facts/sender_filter.ts";
import { isStatusOfSeveral } from "../../src/operations/topics/choice.ts";
import {
  differingTags,
  type FieldFacts,
  hasNewUuids,
  isInfluxTag,
  MESSAGES_WITHOUT_REPEAT,
} from "../../src/operations/topics/device_fields.ts";
import { matches } from "../../src/topics/filter.ts";
import { code, howToReload, steps } from "../closed.ts";
import { copyButton, showDetails, snippet } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import {
  howToGetSave,
  maySave,
  type RuleKeys,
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
import { DeviceTicks } from "./device_ticks.ts";
import { conditionsFor, firstDraft, type Plotted } from "./rule_choices.ts";
import {
  alertTopic,
  columnFor,
  conditionFields,
  conditionKeys,
  type DraftCondition,
  KEEP_FIRING,
  namedSubject,
  ON_LIMITS,
  type RuleDraft,
  type RuleScope,
  scopeFields,
  scopeKeys,
  subjectOf,
  TITLE,
  unlessEmpty,
} from "./rule_form.ts";
import { unusedName } from "./rule_name.ts";
import { fieldsFor, firstRowNote, previewFeed, previewSection } from "./rule_preview.ts";
import { missingChoice, ruleSentence } from "./rule_sentence.ts";
import { SilenceOffer, timeColumn, whyNoSilence } from "./silence_offer.ts";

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

function yamlValue(text: string | readonly string[]): string {
  if (typeof text !== "string") return `[${text.map(yamlValue).join(", ")}]`;
  const isPlain = /^(-?\d|[A-Za-z_])[\w./-]*$/.test(text) && text.toLowerCase() !== "null";
  return isPlain ? text : JSON.stringify(text);
}

function ruleLine({ name, rule }: SavedRule): string {
  const written = Object.entries(rule)
    .flatMap(([key, text]) => text === undefined ? [] : `${key}: ${yamlValue(text)}`);
  return `${yamlValue(name)}: {${written.join(", ")}}\n`;
}

/** Returns the lines to paste. A file can have only one key `alerts`, so its rules get one entry. */
function ruleLines(...rules: (SavedRule | undefined)[]): string {
  const column = state.me.alert_rules?.column;
  const indent = " ".repeat(column === undefined ? 4 : column - 1);
  const lines = rules.map((rule) => rule ? indent + ruleLine(rule) : "").join("");
  if (column !== undefined) return lines;
  return `${state.me.alert_rules ? "" : "alerts:\n"}  rules:\n${lines}`;
}

/** A rule groups by one column, so it may cover more than the plot. */
function scopeNote({ items, selection }: SelectedTable, { by, topic, devices }: RuleKeys): Content {
  const chosen = devices ? undefined : selection[`${by}.eq`];
  const others = items.filter((item) => item !== by);
  return by !== undefined && h(
    "p",
    {
      key: "scope",
      id: "rule-scope",
      class: chosen === undefined ? "about" : "warn",
    },
    [
      `The rule applies to every ${devices ? "chosen " : ""}`,
      code(by),
      topic ? " on the topic" : " in the table",
    ],
    chosen !== undefined && [", not only to ", code(String(chosen))],
    ". Each gets an alert of its own.",
    others.length > 0 &&
      [" Readings that differ only in ", code(others.join(" or ")), " share an alert."],
    !devices && " To watch only some, tick them above.",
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

/** Offers to widen a rule on one status topic to those of all devices that the table stores. */
function allDevicesButton(
  { filters }: SelectedTable,
  { topic = "#" }: RuleKeys,
  choose: (topic: string) => void,
): Content {
  const filter = filters.find((each) => isStatusOfSeveral(each) && matches(each, topic));
  if (filter === undefined || /[+#]/.test(topic)) return undefined;
  const onclick = () => {
    choose(filter);
    state.draw();
    // The button goes, so the keyboard must have a place to go on from.
    document.querySelector<HTMLElement>("dialog [name=topic]")?.focus();
  };
  return h(
    "div.buttons",
    { key: "all-devices" },
    h("button", { id: "all-devices", type: "button", onclick }, `Watch all of ${filter}`),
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
    ["Open ", h("a", { href: "#alerts" }, "Alerts"), " to get its messages on a phone."],
  );
}

function byHand(lines: string): Content {
  return h(
    "div.by-hand",
    { key: "by-hand" },
    h("h3", null, "Or copy it into the configuration"),
    h("div.snippet", null, h("pre", null, lines)),
    howToApply(),
  );
}

function showSaved(saved: SavedRule, awaitsRow: boolean, second?: SavedRule): void {
  showDetails(`The alert ${saved.name} is saved`, () => ({
    more: [
      second && h("p", null, "So is ", code(second.name), ", on the silence of its devices."),
      awaitsRow && firstRowNote(saved.rule),
      h("p", null, "When it fires or is resolved, a message arrives on:"),
      snippet(alertTopic(saved)),
      h(
        "p",
        null,
        "The overview shows it while it fires. You can change or remove it under ",
        h("a", { href: "#alerts" }, "Alerts"),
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
  const choose = (condition: DraftCondition) => {
    const keepsLimit = [condition, draft.condition].every((each) => ON_LIMITS.includes(each));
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
  const ticks = new DeviceTicks();
  const silence = new SilenceOffer(source);
  const form = () => {
    const keepFiring = typedKeepFiring ?? usualKeepFiring(draft);
    const current = (): RuleKeys => ({
      ...ruleOf(source, field, draft, { ...usual, ...chosen }, keepFiring),
      devices: ticks.listFor(chosen.by ?? usual.by),
      title: unlessEmpty(title),
    });
    const naming = fieldsFor(current(), source, previewFeed(current()));
    if (naming.length > 0 && !ticks.listFor(usual.by)) usual.by = usualBy(source, naming);
    const rule = current();
    const preview = previewFeed(rule);
    const subject = namedSubject(rule, source);
    const name = typedName?.trim() ?? unusedName(subjectOf(rule, source), draft.condition);
    const seen = preview.body?.values.length === 0 && chosen.topic === undefined
      ? [`${value ?? ""}`].filter(Boolean)
      : preview.body?.values;
    const fields = [
      conditionFields(subject, rule, draft, offered, choose, seen),
      scopeFields({ ...usual, ...chosen }, naming, (change) => Object.assign(chosen, change)),
      allDevicesButton(source, rule, (topic) => chosen.topic = topic),
      ticks.draw(rule, preview, naming),
      previewSection(rule, source, preview),
      silence.draw(rule),
      textField("title", TITLE, title, (text) => title = text),
      textField("keep_firing_for", KEEP_FIRING, keepFiring, (text) => typedKeepFiring = text),
      textField("name", "Name", typedName ?? name, (text) => typedName = text),
      scopeNote(source, rule),
      ruleNote(source, rule),
    ];
    const summary = ruleSentence(subject, rule, preview);
    const isIncomplete = missingChoice(rule) !== undefined;
    const lines = ruleLines({ name, rule }, silence.beside({ name, rule }));
    return { name, rule, fields, summary, isIncomplete, lines };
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
      done: () =>
        silence.save(
          { name, rule },
          (second) =>
            showSaved({ name, rule }, hasNoRow(source) && chosen.topic === undefined, second),
        ),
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
