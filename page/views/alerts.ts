// Draws the firing alerts on the overview.
import { errorText } from "../closed.ts";
import { actionButton } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { some } from "../figures.ts";
import { statusFeed } from "../plots.ts";
import { feed, place, setQuery, state, withQuery } from "../state.ts";
import { ago, badge } from "../table.ts";

interface Alert {
  readonly rule: string;
  readonly title?: string;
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
      h(
        "span",
        null,
        `${some(firing, "alert")} of `,
        first.table ? first.title ?? `rule ${rule}` : "the broker",
      ),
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
