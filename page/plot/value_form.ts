// The dialog behind the pencil at a plot, which edits the value's entry in the page's file.
import {
  DESCRIBED_KINDS,
  describedTopic,
  pathText,
  type ValueEntry,
} from "../../src/topics/descriptions.ts";
import { covers, filterFault, intersects } from "../../src/topics/filter.ts";
import { code } from "../closed.ts";
import { notify, showDetails } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { howToGetSave, maySave, type SavedRule, showEditForm, textField } from "../edits.ts";
import { selected } from "../open_table.ts";
import { state } from "../state.ts";
import { removeValue, savedEntry } from "../views/saved_values.ts";
import { unusedName } from "../views/rule_name.ts";
import { SilenceChoice, whyNoSilence } from "../views/silence_offer.ts";
import { offeredValues } from "../views/state_values.ts";
import { type KnownValues, knownValues, subjectOfTrace, unitOf } from "./described.ts";
import { sourceFeed } from "./panel.ts";
import type { Plot, PlotSource } from "./plot.ts";
import { NO_STATE, type SourceData, type Trace } from "./traces.ts";
import {
  compareScopes,
  descriptionIn,
  draftOf,
  type DraftText,
  fieldText,
  keysOf,
  type ValueDraft,
} from "./value_draft.ts";
import { valuePreview } from "./value_preview.ts";
import { fieldOf, watchersOf } from "./watchers.ts";

/** A state with more values than this gets fields for its newest. */
const MOST_LABELS = 12;

/** One line of a plot, or a source that has none. */
interface DescribedLine {
  readonly source: PlotSource;
  readonly index: number;
  readonly data: SourceData;
  readonly trace?: Trace;
}

interface ValueFormOptions {
  /** Is called with the index of the source, if its entry has got another kind. */
  readonly onNewKind: (index: number) => void;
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

/** What the form knows of its line when it opens. */
class EditedLine {
  readonly topic: string;
  readonly by: string | undefined;
  /** The filter of the route that stores the topic. */
  readonly route: string | undefined;
  /** The entries that cover the line, with the most specific first. */
  readonly entries: readonly ValueEntry[];
  readonly draft: ValueDraft;
  readonly silence = new SilenceChoice();

  constructor(readonly line: DescribedLine, readonly values: KnownValues) {
    const { source, data, trace } = line;
    const { topics: [topic], by } = subjectOfTrace(values, source, trace);
    this.topic = topic;
    this.by = by?.[0];
    this.route = values.table?.filters.find((filter) => covers(filter, topic));
    this.entries = values.descriptions.of(topic, fieldOf(values.table, data.field), by);
    const [own] = this.entries;
    // A saved entry is changed in place. One of the configuration needs a more specific one.
    const scope = own && savedEntry({ topic: own.topic, field: pathText(own.path), by: own.by })
      ? own
      : data.traces.length > 1 && !own
      ? { topic: source.topic ?? this.route ?? topic, by: source.is }
      : { topic, by: this.by };
    const states = (trace?.raw?.changes ?? []).map(([, state]) => state).reverse();
    const seen = [...new Set(states)].filter((state) => state !== NO_STATE).slice(0, MOST_LABELS);
    this.draft = draftOf(scope, this.entries, offeredValues(seen));
  }

  /** The line as the source of a plot of its own. */
  get source(): PlotSource {
    const { source, data: { field } } = this.line;
    return { ...source, field, topic: this.topic, is: this.by };
  }

  /** Returns a rule on the value's silence, if it has a plausible range and no such rule yet. */
  silenceRule(): SavedRule | undefined {
    const { draft: { topic, by, lowest, highest }, values: { table }, source } = this;
    const isWatched = watchersOf(source).some((rule) =>
      rule.is_silence && rule.column !== undefined
    );
    if (!table || source.source || isWatched || (lowest + highest).trim() === "") return undefined;
    return {
      name: unusedName(source.field, "silent"),
      rule: {
        ...{ table: table.table, topic, by: selected(table, source).items[0] },
        devices: by === undefined ? undefined : [by],
        value: source.field,
        repeat_interval: "12h",
      },
    };
  }

  silenceFields(): Content {
    if (this.silenceRule() === undefined) return undefined;
    const { values: { table }, source } = this;
    const why = table!.sparkplug
      ? "Sparkplug reports only changes"
      : whyNoSilence(selected(table!, source));
    return [
      h(
        "p.about",
        { key: "range", id: "plausible-note" },
        "From now on, a value outside of this range counts for no plot and no alert, even in a real emergency.",
        why && ` An alert on its silence could be false, because ${why}.`,
      ),
      this.silence.draw("Also alert when no plausible value comes"),
    ];
  }

  scopeFields(): Content {
    const { draft, topic, route, by } = this;
    const preset = (label: string, filter: string) => {
      const onclick = () => {
        draft.topic = filter;
        state.draw();
      };
      const pressed = String(draft.topic === filter);
      return h("button", { key: label, type: "button", "aria-pressed": pressed, onclick }, label);
    };
    return [
      field(draft, "topic", "On this topic; + stands for any level"),
      route !== undefined && route !== topic &&
      h(
        "div.ranges.fields",
        { key: "scopes" },
        preset("This topic", topic),
        preset("All of its route", route),
      ),
      by !== undefined && menu(
        "For",
        "by",
        draft.by ?? "",
        [["", "every device or tag"], [draft.by ?? by, `only ${draft.by ?? by}`]],
        (value) => draft.by = value || undefined,
      ),
      this.#overruled(),
    ];
  }

  /** Says so if the plot would not change. */
  #overruled(): Content {
    const { draft, topic, entries } = this;
    const own = describedTopic(draft.topic);
    if (filterFault(own) !== undefined) return undefined;
    if (!intersects(own, describedTopic(topic))) {
      return h("p.warn", { key: "overruled" }, "This filter does not match ", code(topic), ".");
    }
    const winner = entries.find((entry) => compareScopes(entry, draft) < 0);
    return winner && h(
      "p.warn",
      { key: "overruled" },
      ["The more specific entry for ", code(winner.topic), winner.by && [" and ", code(winner.by)]],
      " still wins there.",
    );
  }
}

function valueFields(draft: ValueDraft, { kind, isText }: SourceData): Content {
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
    hasNumbers && [
      field(draft, "lowest", "Lowest plausible value, as sent"),
      field(draft, "highest", "Highest plausible value, as sent"),
    ],
  ];
}

function editValue(
  lines: readonly DescribedLine[],
  { onNewKind, beside, units = [] }: ValueFormOptions,
): void {
  const known = lines.map(({ source }) => knownValues(source)!);
  const open = (i: number) => {
    const line = new EditedLine(lines[i], known[i]);
    line.draft.unit ||= unitOf(lines[i].trace, units[lines[i].index]);
    return line;
  };
  let edited = open(0);
  const names = lines.map((
    { trace, data },
    i,
  ) => [`${i}`, trace ? `${data.field} of ${trace.name}` : data.field]);
  showEditForm("Name and unit", () => {
    const { line, draft, entries, values, topic, silence } = edited;
    const { data, trace, index } = line;
    const value = keysOf(draft, fieldText(values.table, topic, data.field), entries);
    const saved = savedEntry(value);
    const second = edited.silenceRule();
    return {
      fields: [
        lines.length > 1 &&
        menu("Value", "line", `${lines.indexOf(line)}`, names, (i) => edited = open(+i)),
        valueFields(draft, data),
        edited.silenceFields(),
        edited.scopeFields(),
      ],
      summary: valuePreview(descriptionIn(draft), edited.source, trace?.raw),
      beside: [
        beside,
        saved && h("button", {
          type: "button",
          id: "remove-value",
          onclick: () => removeValue(saved),
        }, "Remove"),
      ],
      edit: { change: "set-value", value },
      done() {
        if (draft.kind !== (entries[0]?.kind ?? "")) onNewKind(index);
        silence.save(
          second,
          "the description",
          (rule) =>
            notify(`The description is saved${rule ? `, and so is the alert ${rule.name}` : ""}.`),
        );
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
