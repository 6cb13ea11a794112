// Offers the table that keeps the history of a topic, to save or to copy into the configuration.
import {
  type FilterChoice,
  isMostlyOtherForm,
  isStatusOfSeveral,
  isStatusTopic,
} from "../../src/operations/topics/choice.ts";
import { isSameField } from "../../src/operations/topics/values.ts";
import { code, howToReload, startWithFile, steps } from "../closed.ts";
import { copyButton, notify, snippet } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import {
  howToGetSave,
  isRemoved,
  maySave,
  savedFeed,
  Saving,
  whyNoLines,
  wouldExpand,
} from "../edits.ts";
import { exact, roughBytes, some } from "../figures.ts";
import { feed, readAgain, state, withQuery } from "../state.ts";
import { waiting } from "../table.ts";
import { type ExampleField, tableDeviceMenu } from "./device_menu.ts";

interface Suggestion extends FilterChoice {
  readonly choices: readonly FilterChoice[];
  readonly route: {
    readonly table: string;
    readonly retention_period: string;
    readonly columns?: Readonly<Record<string, string | { readonly from: string }>>;
  };
  /** The file that has the table already. */
  readonly table_in: "configuration" | "edits_file" | null;
  /** Set for a removed table that is still in the database. */
  readonly comes_back?: true;
  /** The further columns, if the table has several keys and exists. */
  readonly added?: readonly string[];
  readonly yaml: string;
  readonly by: readonly string[];
  /** A table of single values has none. */
  readonly fields?: readonly (ExampleField & { readonly chosen: boolean })[];
  readonly left_out: readonly string[];
  readonly row_days: number;
  readonly wait_seconds: number;
  readonly retained_key: { readonly in_yaml: boolean } | null;
  readonly rollup_days: number;
  readonly existing_routes: { readonly file: string; readonly indent: number } | null;
  readonly database: { readonly name: string; readonly is_new: boolean } | null;
}

/** What the user has chosen and seen for the open topic. */
interface Offer {
  readonly topic: string;
  readonly field?: string;
  kinds: number;
  /** The counts of the topic's messages for which the suggestion was read again. */
  readonly counts: Set<number>;
  saving: Saving;
  filter?: string;
  by?: readonly string[];
  shown?: Suggestion;
}

/** The first messages show which devices share a topic, so the suggestion follows them at once. */
const FIRST_MESSAGES = 8;

let lastOffer: Offer | undefined;

/** All routes of a table stand in one file, so the lines for a saved table belong in the page's. */
function forItsFile(suggestion: Suggestion): Suggestion {
  if (suggestion.table_in !== "edits_file") return suggestion;
  return {
    ...suggestion,
    existing_routes: { file: savedFeed().body?.file ?? "broker.operations.edits_file", indent: 4 },
    retained_key: suggestion.retained_key && { in_yaml: false },
  };
}

/** Returns the lines to paste. A file can have only one key `ingest`, so a list gets one entry. */
function linesOf({ yaml, existing_routes: routes }: Suggestion): string {
  if (routes === null) return yaml;
  return yaml.replace(/^[^]*? routes:\n/, "").replace(/^ {4}/gm, " ".repeat(routes.indent));
}

function howToApply(
  { existing_routes: routes, database, retained_key, wait_seconds }: Suggestion,
): Content {
  const { config_file: hasFile, files } = state.me;
  const file = files
    ? code(files.configuration)
    : hasFile
    ? "the configuration file"
    : code("saguin.yaml");
  return steps(
    routes
      ? [
        "Add the lines to the list ",
        code("routes"),
        " under ",
        code("ingest"),
        " in ",
        code(routes.file),
        ".",
      ]
      : hasFile
      ? [
        ["Add the lines at the end of ", file, ". "],
        ["If it has ", code("ingest"), " already, add ", code("routes"), " there."],
      ]
      : ["Save the lines as ", file, ". If that file exists, add them to it."],
    retained_key?.in_yaml === false && [
      ["This topic is retained. Under ", code("broker"), " in the configuration file, add "],
      [code(`retained: {qos0_commit_interval: ${wait_seconds}s}`), ". "],
      ["If it has ", code("retained"), " already, add the key there."],
    ],
    database?.is_new && [
      ["A table needs a database. Under ", code("broker.storage"), ", add "],
      [code(`${database.name}: {type: sqlite}`), " to the ", code("providers"), ", and let "],
      [code("default"), " name the present provider."],
    ],
    !hasFile ? startWithFile() : database ? "Restart the broker." : howToReload(),
  );
}

function sizeOf({ table_bytes, rollup_bytes }: FilterChoice): string {
  return roughBytes(table_bytes + rollup_bytes);
}

function choiceList(offer: Offer, { choices, filter: suggested }: Suggestion): Content {
  const line = (choice: FilterChoice) => {
    const { filter, topics } = choice;
    const onchange = () => {
      Object.assign(offer, { filter, saving: new Saving() });
      state.draw();
    };
    const checked = filter === (offer.filter ?? suggested);
    return h(
      "label",
      { key: filter },
      h("input", { type: "radio", name: "filter", value: filter, checked, onchange }),
      h(
        "span",
        null,
        filter === offer.topic
          ? "This topic"
          : isStatusOfSeveral(filter)
          ? ["The status of all such devices, ", code(filter)]
          : filter.endsWith("/#")
          ? ["Everything below ", code(filter.slice(0, -2) || "/")]
          : ["Topics that match ", code(filter)],
        isMostlyOtherForm(choice) &&
          h(
            "div.quiet",
            null,
            "Most of its size is messages that fill no column, such as pictures or other JSON.",
          ),
      ),
      h("span.quiet", null, `${some(topics, "topic")}, ${sizeOf(choice)}`),
    );
  };
  // Whoever opens a status topic most likely wants it or those of all devices.
  const rank = ({ filter }: FilterChoice) => Number(!isStatusTopic(filter));
  return choices.length > 1 &&
    h(
      "div.choices",
      { key: "choices", role: "radiogroup", "aria-label": "Topics to keep" },
      choices.toSorted((a, b) => rank(a) - rank(b)).map(line),
    );
}

function chosenFields({ fields = [] }: Suggestion): string[] {
  return fields.filter(({ chosen }) => chosen).map(({ name }) => name);
}

/** Returns true while the suggestion for another choice is on its way. */
function isOutdated({ filter, by }: Offer, shown: Suggestion): boolean {
  return (filter ?? shown.filter) !== shown.filter ||
    by !== undefined && `${by.toSorted()}` !== `${chosenFields(shown).sort()}`;
}

function deviceMenu(offer: Offer, shown: Suggestion): Content {
  const choose = (by: string[]) => Object.assign(offer, { by, saving: new Saving() });
  return tableDeviceMenu(shown.fields ?? [], offer.by ?? chosenFields(shown), choose);
}

/** Returns true if Save only adds columns to a table that stores the topic already. */
function onlyAdds({ added, table_in, route }: Suggestion): boolean {
  return !!added?.length && table_in !== null && !isRemoved(route.table);
}

function sentence(suggestion: Suggestion): Content {
  const { filter, topics, route, table_in, added = [], comes_back } = suggestion;
  const isBack = comes_back || isRemoved(route.table);
  const isLost = savedFeed().body?.waiting_copy?.tables.includes(route.table);
  const what = onlyAdds(suggestion)
    ? ` will get the ${added.length > 1 ? "columns" : "column"} ${
      added.join(", ")
    }, filled from its stored rows`
    : [
      isBack &&
      [
        isLost ? " lost its route with the page's file" : " was removed",
        ", and comes back with its rows. It",
      ],
      table_in && !isBack ? " will also store " : " will store ",
      code(filter),
      topics > 1 && `, which is ${some(topics, "topic")} so far`,
    ];
  const hasSize = suggestion.table_bytes + suggestion.rollup_bytes > 0;
  const size = hasSize && [", in ", h("strong", null, sizeOf(suggestion))];
  return h("p", { id: "offer" }, "The table ", code(route.table), what, size, ".");
}

/** @param saves true if the promises are about Save, which sets no key outside the route */
function promises(suggestion: Suggestion, saves: boolean): Content {
  const { topics, row_days, rollup_days, route, table_in } = suggestion;
  return [
    h(
      "p",
      null,
      table_in || route.retention_period === "none" ? "Its retention stays as it is" : [
        `It keeps each message for ${row_days} days`,
        rollup_days > 0 &&
        `, and the mean, lowest and highest value of each hour for ${rollup_days} days`,
      ],
      ". Nothing changes for your devices.",
      suggestion.by.length > 0
        ? ` The readings of one topic are kept apart by ${suggestion.by.join(", ")}.`
        : rollup_days > 0 && !!suggestion.fields?.length &&
          " If several share a topic, choose the field that names them above.",
    ),
    h(
      "p",
      null,
      "To spare an SD card, ",
      saves ? "the broker" : code("qos0_commit_interval"),
      ` writes QoS 0 readings in batches. A crash or power cut loses up to ${suggestion.wait_seconds} seconds of them.`,
      suggestion.retained_key &&
        (saves
          ? " Retained messages such as this one are still written at once. Only the configuration file can change that."
          : " The same then holds for all retained QoS 0 messages, which need no table for that."),
    ),
    topics > 0 && h(
      "p",
      null,
      `At about ${exact(suggestion.messages_per_day)} messages a day, it grows ${
        table_in ? "by" : "to"
      } `,
      h("strong", null, sizeOf(suggestion)),
      " of disk",
      route.retention_period === "none" && ` in ${row_days} days, and has no limit of age`,
      ". To use less, shorten ",
      saves
        ? "its retention afterwards"
        : [table_in ? "the table's " : "the first ", code("retention_period")],
      ".",
    ),
  ];
}

function columnNotes({ yaml, left_out }: Suggestion): Content {
  return [
    yaml.includes("payload: sparkplug") &&
    h("p.about", null, "Metrics that are sent by alias get their names at the next birth message."),
    left_out.length > 0 &&
    h(
      "p.about",
      null,
      `These fields get no column, and stay in the column doc: ${left_out.join(", ")}`,
    ),
  ];
}

/** Says why no operator can save this suggestion, if that is so. */
function whyOnlyCopy({ table_in, database }: Suggestion): string | undefined {
  if (table_in === "configuration") {
    return "The page cannot save this, because the table belongs to the configuration file.";
  }
  if (database) return "The page can save tables once the configuration names a database for them.";
}

function folded(open: boolean, left: Content, right: Content): Content {
  return h(
    "details",
    { key: "more", id: "offer-details", open },
    h("summary", null, "Details and YAML"),
    h("div.advice.beside.even", null, h("div.advice", null, left), right),
  );
}

/** Without Save, the lines are the offer, so they begin unfolded. */
function toCopy(suggestion: Suggestion): Content {
  const lines = linesOf(suggestion);
  const reason = whyOnlyCopy(suggestion);
  return folded(true, [
    promises(suggestion, false),
    wouldExpand(lines) ? whyNoLines() : howToApply(suggestion),
    columnNotes(suggestion),
    reason ? state.me.edits_file && h("p.about", null, reason) : howToGetSave(),
  ], !wouldExpand(lines) && snippet(lines));
}

function byHand(suggestion: Suggestion, lines: string): Content {
  const { retained_key, wait_seconds } = suggestion;
  return h(
    "div.by-hand",
    { key: "by-hand" },
    h("h3", null, "Or copy it into the configuration"),
    h("div.snippet", null, h("pre", null, lines)),
    howToApply(suggestion),
    retained_key &&
      h(
        "p",
        null,
        "With the key ",
        code("retained"),
        `, a crash loses up to ${wait_seconds} seconds of all retained QoS 0 messages.`,
      ),
  );
}

function toSave(offer: Offer, suggestion: Suggestion): Content {
  const { saving } = offer;
  const { route, filter, added } = suggestion;
  const lines = linesOf(suggestion);
  const edit = { change: "add-route", route } as const;
  const outcome = onlyAdds(suggestion)
    ? `The table ${route.table} now keeps ${added!.join(", ")}.`
    : `The table ${route.table} stores ${filter} from now on. You can change it under Settings.`;
  const disabled = isOutdated(offer, suggestion);
  // The lines of a further route need the table's first one, and those of a grown table replace it.
  const mayCopy = !isRemoved(route.table) && !onlyAdds(suggestion);
  const unfold = () => document.querySelector<HTMLDetailsElement>("#offer-details")!.open = true;
  return [
    h(
      "div.buttons",
      { key: "buttons" },
      saving.button("Save", {
        id: "save-history",
        disabled,
        onclick: () => saving.send({ edit, done: () => notify(outcome) }),
      }),
      !disabled && mayCopy && !wouldExpand(lines) &&
        h("span", { onclick: unfold }, copyButton(lines)),
    ),
    saving.refusal(edit),
    folded(
      false,
      [promises(suggestion, true), columnNotes(suggestion)],
      !mayCopy
        ? h("pre", null, lines)
        : wouldExpand(lines)
        ? whyNoLines()
        : byHand(suggestion, lines),
    ),
  ];
}

/** Returns true while the user is about to press Save, when a poll must not change what it stores. */
function isHeld(offer: Offer): boolean {
  const { shown, saving } = offer;
  return shown !== undefined && !isOutdated(offer, shown) && !saving.wasRefused &&
    document.querySelector("#save-history:is(:hover, :focus)") !== null;
}

/** A new field gets its column even while the pointer rests on Save. */
function addsColumns(shown?: Suggestion, next?: Suggestion): boolean {
  const [before, after] = [shown, next].map((each) =>
    new Set(Object.keys(each?.route.columns ?? {}))
  );
  return shown?.filter === next?.filter && after.size > before.size &&
    [...before].every((name) => after.has(name));
}

function hasColumn({ route }: Suggestion, field: string): boolean {
  return Object.entries(route.columns ?? {}).some(([name, column]) =>
    isSameField(typeof column === "string" ? name : column.from, field)
  );
}

export interface OfferedTopic {
  readonly topic: string;
  readonly tables: readonly string[];
  readonly messages: number;
  /** The number of messages that have brought a new key while the topic was open. */
  readonly kinds: number;
}

/** @param field one that the topic's tables have no column for. */
export function keepHistory(
  { topic, tables, kinds, messages }: OfferedTopic,
  field?: string,
): Content {
  const key = `suggestion ${field === undefined ? "around" : "alone"} ${topic}`;
  if (lastOffer?.kinds !== kinds) readAgain(key);
  if (
    lastOffer?.topic !== topic || lastOffer.field !== field ||
    document.getElementById("keep-history") === null
  ) {
    lastOffer = { topic, field, kinds, counts: new Set(), saving: new Saving() };
  }
  const offer = Object.assign(lastOffer, { kinds });
  if (offer.counts.size < FIRST_MESSAGES && !offer.counts.has(messages)) {
    offer.counts.add(messages);
    readAgain(key);
  }
  const ask = () => {
    const filter = offer.filter ?? (field && topic);
    const by = offer.by?.length === 0 ? "" : offer.by;
    const asked = withQuery("messages/suggestion", { topic, choices: "true", filter, field, by });
    return feed<Suggestion>(key, asked, { everyMs: 15_000 });
  };
  const { choices = [], fields } = ask().body ?? {};
  // The first choice is this topic alone. The choices go if its messages take another form.
  if (!choices.some(({ filter }) => filter === offer.filter)) offer.filter = choices.at(0)?.filter;
  if (!fields) offer.by = undefined;
  const answer = ask();
  const isPreliminary = !offer.shown && answer.body && isOutdated(offer, answer.body);
  if (!isPreliminary && (!isHeld(offer) || addsColumns(offer.shown, answer.body))) {
    offer.shown = answer.body;
  }
  const shown = offer.shown && forItsFile(offer.shown);
  if (field !== undefined && !(shown && hasColumn(shown, field))) return undefined;
  const removed = tables.find((table) => isRemoved(table) && table !== shown?.route.table);
  return h(
    "section.panel.advice",
    { key: "advice", id: "keep-history" },
    h("h2", null, `Keep the history of ${field ?? "this topic"}`),
    shown && removed &&
      h(
        "p",
        null,
        "The table ",
        code(removed),
        " was removed. It stores messages only until a restart, and takes no alert.",
      ),
    !shown ? waiting({ error: answer.error }) : [
      sentence(shown),
      choiceList(offer, shown),
      deviceMenu(offer, shown),
      maySave() && !whyOnlyCopy(shown) ? toSave(offer, shown) : toCopy(shown),
    ],
  );
}
