// The dialog behind the pencil at a plot, which edits the value's entry in the page's file.
import { DESCRIBED_KINDS } from "../../src/topics/descriptions.ts";
import { code } from "../closed.ts";
import { notify, showDetails } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { howToGetSave, maySave, type SavedRule, showEditForm, textField } from "../edits.ts";
import { state } from "../state.ts";
import { removeValue, savedEntry } from "../views/saved_values.ts";
import { knownValues, unitOf } from "./described.ts";
import { type DescribedLine, EditedValue } from "./edited_value.ts";
import { sourceFeed } from "./panel.ts";
import type { Plot } from "./plot.ts";
import { descriptionIn, type DraftText, type ValueDraft } from "./value_draft.ts";
import { valuePreview } from "./value_preview.ts";

interface ValueFormOptions {
  /** Is called with the index of the source, if its entry has got another kind. */
  readonly onNewKind?: (index: number) => void;
  readonly beside?: Content;
  /** The units that a pin has for its sources. */
  readonly units?: readonly string[];
}

function menu(
  label: string,
  name: string,
  value: string,
  options: readonly (readonly string[])[],
  choose: (value: string) => void,
): Content {
  const onchange = ({ target }: FieldEvent) => {
    choose(target.value);
    state.draw();
  };
  const choices = options.map(([value, text]) => h("option", { value }, text));
  return h(
    "label.field",
    { key: name },
    h("span", null, label),
    h("select", { name, value, onchange }, choices),
  );
}

function field(draft: ValueDraft, name: DraftText, label: string): Content {
  const tag = /[\r\n]/.test(draft[name]) ? "textarea" : "input";
  return textField(name, label, draft[name], (text) => draft[name] = text, tag);
}

function valueFields(
  { draft, takesRange, line: { data: { kind, isText } } }: EditedValue,
): Content {
  const kinds = DESCRIBED_KINDS.map((each) => [each, each.replace("_", " ")]);
  const label = (raw: string) =>
    textField(
      `label ${raw}`,
      `Word for ${raw}`,
      draft.labels.get(raw)!,
      (text) => draft.labels.set(raw, text),
    );
  const hasNumbers = !isText &&
    (kind !== "state" || [...draft.labels.keys()].some((raw) => /\d/.test(raw)));
  return [
    field(draft, "name", "Name"),
    [...draft.labels.keys()].map(label),
    hasNumbers && [
      field(draft, "unit", "Unit"),
      field(draft, "scale", "Scale, such as 0.1 or 1/60000"),
      field(draft, "offset", "Offset, added after the scale"),
    ],
    !isText &&
    menu("Kind", "kind", draft.kind, [["", "guessed"], ...kinds], (kind) => draft.kind = kind),
    hasNumbers && takesRange && [
      field(draft, "lowest", "Lowest plausible value, as sent"),
      field(draft, "highest", "Highest plausible value, as sent"),
    ],
  ];
}

function silenceFields(edited: EditedValue): Content {
  if (edited.silenceRule() === undefined) return undefined;
  const why = edited.whySilent;
  return [
    h(
      "p.about",
      { key: "range", id: "plausible-note" },
      "From now on, a value outside of this range counts for no plot and no alert, even in a real emergency.",
      why && ` An alert on its silence could be false, because ${why}.`,
    ),
    edited.silence.draw("Also alert when no plausible value comes"),
  ];
}

function scopeFields({ draft, topic, route, choices, doubt }: EditedValue): Content {
  const preset = (label: string, filter: string) => {
    const onclick = () => {
      draft.topic = filter;
      state.draw();
    };
    const pressed = String(draft.topic === filter);
    return h("button", { key: label, type: "button", "aria-pressed": pressed, onclick }, label);
  };
  const devices = [...choices.map((name) => [name, `only ${name}`]), ["", "every device or tag"]];
  return [
    field(draft, "topic", "On this topic; + stands for any level"),
    route !== undefined && route !== topic &&
    h(
      "div.ranges.fields",
      { key: "scopes" },
      preset("This topic", topic),
      preset("All of its route", route),
    ),
    choices.length > 0 &&
    menu("For", "by", draft.by ?? "", devices, (name) => draft.by = name || undefined),
    doubt && h("p.warn", { key: "doubt" }, doubt),
  ];
}

function editValue(
  lines: readonly DescribedLine[],
  { onNewKind, beside, units = [] }: ValueFormOptions,
): void {
  const known = lines.map(({ source }) => knownValues(source)!);
  const open = (i: number) => {
    const value = new EditedValue(lines[i], known[i]);
    value.draft.unit ||= unitOf(lines[i].trace, units[lines[i].index]);
    return value;
  };
  let edited = open(0);
  const names = lines.map((
    { trace, data },
    i,
  ) => [`${i}`, trace ? `${data.field} of ${trace.name}` : data.field]);
  showEditForm("Name and unit", () => {
    const { line, draft, entries, keys, source, silence, fault } = edited;
    const saved = savedEntry(keys);
    const second = edited.silenceRule();
    const remove = () => removeValue(saved!);
    return {
      fields: [
        lines.length > 1 &&
        menu("Value", "line", `${lines.indexOf(line)}`, names, (i) => edited = open(+i)),
        valueFields(edited),
        silenceFields(edited),
        scopeFields(edited),
      ],
      summary: fault
        ? h("p", { key: "preview", id: "value-preview", role: "status" }, fault)
        : valuePreview(descriptionIn(draft), source, edited.lastValue, edited.others()),
      isIncomplete: fault !== undefined,
      beside: [beside, saved && h("button", { type: "button", onclick: remove }, "Remove")],
      edit: { change: "set-value", value: keys },
      done() {
        if (draft.kind !== (entries[0]?.kind ?? "")) onNewKind?.(line.index);
        const told = (rule?: SavedRule) =>
          notify(`The description is saved${rule ? `, and so is the alert ${rule.name}` : ""}.`);
        silence.save(second, "the description", told);
      },
    };
  });
}

/**
 * Opens the dialog for the sources that have been read.
 * @param id as for `sourceFeed`
 */
export function describeValues(plot: Plot, id: string, options: ValueFormOptions): void {
  const lines = plot.sources.flatMap((source, index): DescribedLine[] => {
    const { body: data } = sourceFeed(plot, index, id);
    if (data === undefined) return [];
    const traces = data.traces.length > 0 ? data.traces : [undefined];
    return traces.map((trace) => ({ source, index, data, trace }));
  });
  if (maySave() && lines.length > 0) return editValue(lines, options);
  const why = maySave()
    ? "The plot has not been read yet."
    : ["The list ", code("values"), " of the configuration gives a value its name and unit."];
  showDetails("Name and unit", () => ({
    more: [h("p", null, why), howToGetSave()],
    buttons: options.beside,
  }));
}
