// Draws the firing alerts on the overview, and offers the lines of a rule for a plot.
import { filterOfSender } from "../../src/ingest/facts/sender_filter.ts";
import { code, errorText, howToReload, steps } from "../closed.ts";
import { actionButton, showDetails, snippet } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { some } from "../figures.ts";
import type { SelectedTable } from "../open_table.ts";
import { statusFeed } from "../plots.ts";
import { feed, place, setQuery, state, withQuery } from "../state.ts";
import { ago, badge } from "../table.ts";

interface Alert {
  readonly rule: string;
  /** Empty for the alert that counts those without a message of their own. */
  readonly topic: string;
  readonly by?: string;
  readonly since: string;
  readonly text: string;
  /** Absent for a problem of the broker. */
  readonly table?: string;
  readonly value_column?: string;
  readonly by_column?: string;
}

export interface FiringRule {
  readonly rule: string;
  readonly firing: number;
  /** The alert that counts others if there is one, and else the newest. */
  readonly first: Alert;
}

const DAY_MS = 86_400_000;

/** A rule can list a thousand alerts, so they are read less often than their number. */
const OPEN_RULE_EVERY_MS = 5_000;

function linkOf({ table, topic, by, since, value_column, by_column }: Alert): string {
  if (table === undefined) {
    const views: Record<string, string> = {
      bridge: "#bridges",
      certificate: "#refused",
      memory: "#overview",
    };
    return views[topic.split("/")[0]] ?? "#storage";
  }
  // The plot begins before the alert does, so that it shows even a device that has long been silent.
  const ageMs = state.me.now_ms - Date.parse(since);
  const from = ageMs < DAY_MS / 2 ? "-24h" : ageMs < 6 * DAY_MS ? "-7d" : "-30d";
  const device = { topic: topic || undefined, by: by_column, is: by };
  return withQuery("#tables", { table, ...device, field: value_column, from });
}

function dismissButton({ table, topic, by }: Alert): Content {
  return table !== undefined && topic !== "" && actionButton({
    name: "dismiss-device",
    label: "Dismiss",
    body: { topic, by },
    question: `Dismiss ${by === undefined ? topic : `${by} on ${topic}`}?`,
    consequence: "All alerts of this device are resolved, and none fires until it reports again. " +
      "Its history stays.",
    done: () => "The device is dismissed.",
  });
}

function alertLine(alert: Alert): Content {
  return h(
    "li",
    { key: JSON.stringify([alert.rule, alert.topic, alert.by]) },
    h(
      "a",
      { href: linkOf(alert) },
      badge("firing", "bad"),
      h("span", null, alert.text),
      h("span.quiet", null, "began ", ago(alert.since)),
    ),
    dismissButton(alert),
  );
}

function linesOfRule(rule: string): Content {
  const route = withQuery("alerts", { rule });
  const { body, error } = feed<{ readonly alerts: readonly Alert[] }>(route, route, {
    everyMs: OPEN_RULE_EVERY_MS,
  });
  if (error || !body) return h("li.empty", null, error ? errorText(error) : "Reading…");
  return body.alerts.map(alertLine);
}

/** The page's address says which rules are open, so that they stay open through a reload. */
function foldedLine({ rule, firing, first }: FiringRule): Content {
  const open = place().query.getAll("alerts");
  const isOpen = open.includes(rule);
  const onclick = () =>
    setQuery({ alerts: isOpen ? open.filter((each) => each !== rule) : [...open, rule] });
  return h(
    "li.folded",
    { key: rule, "data-rule": rule },
    h(
      "button.plain",
      { "aria-expanded": String(isOpen), onclick },
      badge("firing", "bad"),
      h("span", null, `${some(firing, "alert")} of `, first.table ? `rule ${rule}` : "the broker"),
      first.topic === ""
        ? h("span.quiet", null, "one message has counted several of them")
        : h("span.quiet", null, "the newest began ", ago(first.since)),
    ),
    isOpen && h("ul", null, linesOfRule(rule)),
  );
}

function firingRules(): readonly FiringRule[] {
  return statusFeed().body?.alerts_by_rule ?? [];
}

export function firingCount(): number {
  return firingRules().reduce((sum, { firing }) => sum + firing, 0);
}

export function firingAlerts(): Content {
  const total = firingCount();
  return !state.gone && total > 0 && h(
    "section",
    { key: "alerts", "aria-label": "Alerts" },
    h("h2.title", null, some(total, "alert is firing", "alerts are firing")),
    h(
      "ul.panel",
      { id: "alerts" },
      firingRules().map((each) => each.firing > 1 ? foldedLine(each) : alertLine(each.first)),
    ),
  );
}

/** What a plot shows. `value` is its last reading. */
interface Plotted {
  readonly table: string;
  readonly topic?: string;
  readonly field: string;
  readonly by?: string;
  readonly kind?: string;
  readonly value?: number | string | boolean | null;
}

const CONDITIONS = {
  above: "is above",
  below: "is below",
  equals: "equals",
  silent_for: "has not come for",
};

interface RuleDraft {
  condition: keyof typeof CONDITIONS;
  limit: string;
  for: string;
}

function yamlValue(text: string): string {
  const isPlain = /^(-?\d|[A-Za-z_])[\w./-]*$/.test(text) && text.toLowerCase() !== "null";
  return isPlain ? text : JSON.stringify(text);
}

/** Returns the lines to paste. A file can have only one key `alerts`, so its rules get one entry. */
function ruleLines({ table, topic, field, by }: Plotted, draft: RuleDraft): string {
  const { names = [], column } = state.me.alert_rules ?? {};
  const stem = `${field}_${draft.condition.replace("_for", "")}`.replace(/[^\w-]+/g, "_")
    .slice(-50).replace(/^[_-]+/, "");
  let name = stem;
  for (let i = 2; names.includes(name); i++) name = `${stem}_${i}`;
  const lasting = draft.condition === "silent_for" ? undefined : draft.for.trim() || undefined;
  const keys = { table, topic, by, value: field, [draft.condition]: draft.limit, for: lasting };
  const advised = { keep_firing_for: lasting ?? "10m", repeat_interval: "12h" };
  const written = Object.entries({ ...keys, ...advised })
    .flatMap(([key, text]) => text === undefined ? [] : `${key}: ${yamlValue(text)}`);
  const rule = `${name}: {${written.join(", ")}}\n`;
  if (column !== undefined) return " ".repeat(column - 1) + rule;
  return `${state.me.alert_rules ? "" : "alerts:\n  broker: true\n"}  rules:\n    ${rule}`;
}

function ruleForm(plotted: Plotted, draft: RuleDraft): Content {
  const input = (name: "limit" | "for", label: string) => {
    const oninput = ({ target }: FieldEvent) => {
      draft[name] = target.value;
      state.draw();
    };
    const field = h("input", { name, value: draft[name], oninput, autocapitalize: "off" });
    return h("label.field", { key: name }, h("span", null, label), field);
  };
  const onchange = ({ target }: FieldEvent) => {
    Object.assign(draft, draftOf(plotted, target.value as RuleDraft["condition"]));
    state.draw();
  };
  const isSilence = draft.condition === "silent_for";
  const choices = Object.entries(CONDITIONS)
    .filter(([key]) => typeof plotted.value !== "string" || !["above", "below"].includes(key));
  return [
    h(
      "label.field",
      { key: "condition" },
      h("span", null, `Alert when ${plotted.field}`),
      h(
        "select",
        { name: "condition", value: draft.condition, onchange },
        choices.map(([value, words]) => h("option", { value }, words)),
      ),
    ),
    input("limit", isSilence ? "This long" : "This value"),
    !isSilence && input("for", "For this long, such as 10m; empty for at once"),
  ];
}

function draftOf({ value }: Plotted, condition: RuleDraft["condition"]): RuleDraft {
  const limit = condition === "silent_for" ? "6h" : String(value ?? 0);
  return { condition, limit, for: condition === "equals" ? "" : "10m" };
}

/** A rule selects by topic only, and groups by one column, so it may cover more than the plot. */
function scopeNote({ items: [by, ...others], selection }: SelectedTable): Content {
  const chosen = selection[`${by}.eq`];
  const isWider = chosen !== undefined || others.length > 0;
  return by !== undefined && h(
    "p",
    {
      key: "scope",
      id: "rule-scope",
      class: isWider && "warn",
    },
    ["The rule applies to every ", code(by), selection.topic ? " on the topic" : " in the table"],
    chosen !== undefined && [", not only to ", code(String(chosen))],
    ". Each gets an alert of its own.",
    others.length > 0 &&
      [" Readings that differ only in ", code(others.join(" or ")), " share an alert."],
    isWider &&
      " To watch one alone, give it a table of its own, as the manual's page “A plant” shows.",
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
    ["To get a message on a phone, add a webhook for ", code("$SYS/alerts/#"), "."],
  );
}

export function ruleButton(
  source: SelectedTable,
  shown: Pick<Plotted, "field" | "kind" | "value">,
): Content {
  const { table, items: [by], bySender, selection: { topic } } = source;
  // A rule on one kind of message would miss the values of the other.
  const plotted = { ...shown, table, by, topic: topic && bySender ? filterOfSender(topic) : topic };
  // The configuration would take a device's `${env:...}` for a variable, even in quotes.
  if (JSON.stringify(plotted).includes("${env:")) return undefined;
  const onclick = () => {
    const isState = plotted.kind === "state" || typeof (plotted.value ?? 0) !== "number";
    const draft = draftOf(plotted, isState ? "equals" : "above");
    showDetails("Add an alert", () => ({
      more: [
        ruleForm(plotted, draft),
        scopeNote(source),
        snippet(ruleLines(plotted, draft)),
        howToApply(),
      ],
    }));
  };
  return h("button", { key: "alert", id: "add-alert", onclick }, "Add an alert");
}
