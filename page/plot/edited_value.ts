// What the dialog behind the pencil knows of the line that it describes.
import {
  describedTopic,
  pathText,
  scaleIn,
  type ValueEntry,
} from "../../src/topics/descriptions.ts";
import { covers, filterFault, intersects } from "../../src/topics/filter.ts";
import type { SavedRule, SavedValue } from "../edits.ts";
import { type DeviceAnswer, devicesQuery, selected } from "../open_table.ts";
import { feed } from "../state.ts";
import { unusedName } from "../views/rule_name.ts";
import { savedEntry } from "../views/saved_values.ts";
import { SilenceChoice, whyNoSilence } from "../views/silence_offer.ts";
import { offeredValues } from "../views/state_values.ts";
import {
  entriesWithBy,
  isInTopic,
  type KnownValues,
  sharedColumn,
  subjectOfCells,
  subjectOfTrace,
} from "./described.ts";
import type { PlotSource } from "./plot.ts";
import { NO_STATE, type SourceData, type Trace } from "./traces.ts";
import { compareScopes, draftOf, fieldText, keysOf, type ValueDraft } from "./value_draft.ts";
import type { OtherValue } from "./value_preview.ts";
import { SELDOM, watchersOf } from "./watchers.ts";

/** A state with more values than this gets fields for its newest. */
const MOST_LABELS = 12;

/** A rule may list a hundred devices, which would hide the form. */
const MOST_NAMED = 5;

/** One line of a plot, or a source that has none. */
export interface DescribedLine {
  readonly source: PlotSource;
  readonly index: number;
  readonly data: SourceData;
  readonly trace?: Trace;
}

const isSaved = ({ topic, path, by }: ValueEntry) =>
  savedEntry({ topic, field: pathText(path), by }) !== undefined;

export class EditedValue {
  readonly topic: string;
  readonly field: string;
  /** The texts by which an entry can mean the line's device or tag. */
  readonly names: readonly string[];
  /** The filter of the route that stores the topic. */
  readonly route: string | undefined;
  readonly draft: ValueDraft;
  readonly silence = new SilenceChoice();
  readonly #source: PlotSource;

  constructor(readonly line: DescribedLine, readonly values: KnownValues) {
    const { data, trace } = line;
    const source = { ...line.source, field: data.field };
    const { field, topics: [topic], by: names = [] } = subjectOfTrace(values, source, trace);
    const ofOthers = data.traces.filter((each) => each !== trace)
      .flatMap((each) => subjectOfTrace(values, source, each).by ?? []);
    const by = names.find((name) => !ofOthers.includes(name)) ?? names.at(0);
    [this.topic, this.field, this.names] = [topic, field, names];
    this.#source = { ...source, topic, by: sharedColumn(values, source) ?? source.by, is: by };
    this.route = values.table?.filters.find((filter) => covers(filter, topic));
    const entries = values.descriptions.of(topic, field, names);
    const own = entries.at(0);
    const states = (trace?.raw?.changes ?? []).map(([, state]) => state).reverse();
    const seen = [...new Set(states)].filter((state) => state !== NO_STATE).slice(0, MOST_LABELS);
    // A saved entry is changed in place. One of the configuration needs a more specific one.
    const scope = own && isSaved(own) ? own : { topic, by };
    this.draft = draftOf(scope, entries, offeredValues(seen));
  }

  /** The names of the line's device, or else that of the device which the user has chosen from it. */
  get #meant(): readonly string[] {
    const { names, draft: { by } } = this;
    return names.length > 0 || by === undefined ? names : [by];
  }

  /** The line as the source of a plot of its own. */
  get source(): PlotSource {
    return { ...this.#source, is: this.#source.is ?? this.draft.by };
  }

  /** The entries that cover the line, with the most specific first. */
  get entries(): readonly ValueEntry[] {
    return this.values.descriptions.of(this.topic, this.field, this.#meant);
  }

  /** The devices that rules and entries name, if the line does not tell its devices apart. */
  get #listed(): string[] {
    if (this.names.length > 0) return [];
    const source = this.#source;
    const ofRules = watchersOf(source).flatMap(({ by = "", devices = [] }) =>
      isInTopic(this.values.table, by) ? [] : devices
    );
    return [...new Set([...ofRules, ...entriesWithBy(this.values, source).map(({ by }) => by!)])];
  }

  /** The texts that the entry's `by` may have. */
  get choices(): readonly string[] {
    if (this.names.length > 0) return this.names;
    const heard = this.#lastValues(this.topic).flatMap(({ by }) => by.slice(0, 1));
    return [...new Set([...this.#meant, ...this.#listed, ...heard])];
  }

  /** The last raw value of the line, or of the device that the user has chosen from it. */
  get lastValue(): string | number | undefined {
    const { names, draft, line: { trace } } = this;
    if (names.length === 0 && draft.by !== undefined) {
      return this.#lastValues(this.topic).find(({ by }) => by.includes(draft.by!))?.raw;
    }
    return trace?.raw?.changes.findLast(([, state]) => state !== NO_STATE)?.[1] ??
      trace?.raw?.points.findLast(({ count }) => count > 0)?.last;
  }

  get keys(): SavedValue {
    const { draft, values: { table }, topic, source, field, entries } = this;
    return keysOf(draft, fieldText(table, topic, source.field, field), entries);
  }

  /** Only a table applies a range, and not to an item of a list that it keeps whole. */
  get takesRange(): boolean {
    const { values: { table }, source, field } = this;
    return table !== undefined && (source.source === undefined || source.field === field);
  }

  /** Says why Save would be refused, if that is known. */
  get fault(): string | undefined {
    const { draft, entries } = this;
    if (draft.scale.trim() !== "" && scaleIn(draft.scale) === undefined) {
      return "Enter the scale as a positive number with a point, or as a fraction.";
    }
    return entries.some((entry) => compareScopes(entry, draft) === 0 && !isSaved(entry))
      ? "The configuration file describes this value. Change it there, or choose a narrower topic."
      : undefined;
  }

  /** Says if the entry would miss the line, or take in devices that the user may not see in it. */
  get doubt(): string | undefined {
    const { draft, topic, entries } = this;
    const own = describedTopic(draft.topic);
    if (filterFault(own) !== undefined) return undefined;
    if (!intersects(own, describedTopic(topic))) return `This filter does not match ${topic}.`;
    const winner = entries.find((entry) => compareScopes(entry, draft) < 0);
    if (winner) {
      return `The more specific entry for ${
        winner.by ? `${winner.by} on ` : ""
      }${winner.topic} still wins there.`;
    }
    const covered = this.#listed.filter((name) => !draft.by && this.#describes(topic, [name]));
    if (covered.length === 0) return undefined;
    const more = covered.length > MOST_NAMED ? " and others" : "";
    return `Several devices share this topic, and the entry would also cover ${
      covered.slice(0, MOST_NAMED).join(", ")
    }${more}.`;
  }

  #describes(topic: string, by: readonly string[]): boolean {
    const { draft, values: { descriptions }, field } = this;
    return (draft.by === undefined || by.includes(draft.by)) &&
      descriptions.of(topic, field, by).every((entry) => compareScopes(entry, draft) >= 0);
  }

  #lastValues(filter: string) {
    const { values: { table }, source } = this;
    if (!table || source.source || filterFault(filter)) return [];
    const wide = selected(table, { ...source, topic: filter, is: undefined });
    const route = devicesQuery(wide, { has: source.field });
    return (feed<DeviceAnswer>(`described ${route}`, route, SELDOM).body?.rows ?? []).flatMap(
      (row) => {
        const cells = wide.items.map((item) => [item, row[item]] as const);
        const { topics: [topic], by = [] } = subjectOfCells(
          table,
          source.field,
          `${row._topic}`,
          cells,
        );
        const raw = row[source.field];
        return raw === null ? [] : { topic, by, raw };
      },
    );
  }

  /** Returns the last values of the table's other devices that the entry would describe. */
  others(): OtherValue[] {
    return this.#lastValues(this.draft.topic).flatMap(({ topic, by, raw }) => {
      const isOther = describedTopic(topic) !== describedTopic(this.topic) ||
        `${by}` !== `${this.#meant}`;
      return isOther && this.#describes(topic, by)
        ? [[[topic, ...by].join(" · "), raw] as const]
        : [];
    });
  }

  /** Returns a rule on the value's silence, if it has a plausible range and no such rule yet. */
  silenceRule(): SavedRule | undefined {
    const { draft: { topic, by, lowest, highest }, values: { table }, source, line } = this;
    const isWatched = watchersOf(source).some((rule) =>
      rule.is_silence && rule.column !== undefined
    );
    if (!table || source.source || isWatched || (lowest + highest).trim() === "") return undefined;
    // A rule ignores rows without its `by`, and a line that is not split may have such rows.
    const { items } = selected(table, source.is === undefined ? line.source : source);
    const column =
      items.find((item) => `${line.trace?.rows?.[`${item}.eq`]}` === (by ?? source.is)) ??
        items.at(0);
    return {
      name: unusedName(source.field, "silent"),
      rule: {
        ...{ table: table.table, topic, by: column },
        devices: by === undefined || column === undefined ? undefined : [by],
        value: source.field,
        repeat_interval: "12h",
      },
    };
  }

  /** Says why a rule on silence could raise false alerts, if it could. */
  get whySilent(): string | undefined {
    const table = this.values.table!;
    return table.sparkplug
      ? "Sparkplug reports only changes"
      : whyNoSilence(selected(table, this.source));
  }
}
