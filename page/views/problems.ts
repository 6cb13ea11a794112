// Draws what is wrong on the overview. An alert whose problem has a line under "Needs attention" stands
// only there, where it has its present text and its own buttons.
import { errorText } from "../closed.ts";
import { type Content, h } from "../dom.ts";
import { type Problem, statusFeed } from "../plots.ts";
import { state } from "../state.ts";
import { ago, badge } from "../table.ts";
import { muteButtons } from "./alert_buttons.ts";
import {
  type Alert,
  alertsFeed,
  byRule,
  type FiringRule,
  firingSection,
  mutedUntil,
  unmutedCount,
} from "./alerts.ts";
import { deleteNowButton } from "./delayed_deletion.ts";
import { foldedLine, linkedLine } from "./lines.ts";
import { copyButtons } from "./missing_file.ts";
import { remedyLink } from "./remedies.ts";

function ownAlerts(): readonly Alert[] {
  const own = statusFeed().body?.alerts_by_rule?.find(({ first }) => first.table === undefined);
  if (own === undefined) return [];
  return own.firing === 1 ? [own.first] : alertsFeed(own.rule).body?.alerts ?? [];
}

/** A problem has no line if many are like it, if it is in doubt, or if it has ended during a mute. */
export function rulesOfOverview(): FiringRule[] {
  const { problems = [], alerts_by_rule: rules = [] } = statusFeed().body ?? {};
  const shown = new Set(problems.flatMap((problem) => problem.alert_topics ?? []));
  return [
    ...byRule(ownAlerts().filter(({ topic }) => !shown.has(topic))),
    ...rules.filter(({ first }) => first.table !== undefined),
  ];
}

export function alertsOfOverview(): Content {
  return firingSection(rulesOfOverview());
}

export function attentionCount(): number {
  return (statusFeed().body?.problems.length ?? 0) + unmutedCount(rulesOfOverview());
}

function problemLine(problem: Problem): Content {
  const { kind, subject, severity, text, alert_topics: topics = [] } = problem;
  const alert = topics.length === 1 && ownAlerts().find(({ topic }) => topic === topics[0]);
  const muted = alert && mutedUntil(alert);
  // The command in this text must be selectable, which a link's text is not.
  const href = kind === "missing_database" ? undefined : remedyLink(problem);
  return linkedLine(kind + subject, href, {
    badge: badge(severity, severity === "critical" ? "bad" : "warn"),
    text,
    details: [alert && ["its alert began ", ago(alert.since), muted && ` · ${muted}`]],
    buttons: [
      kind === "edits_file" && copyButtons(),
      kind === "delayed_deletion" && deleteNowButton(problem),
      ...alert ? muteButtons(alert) : [],
    ],
  });
}

/** An import can fill many new tables. Each is named, so that a mistake cannot hide among them. */
function firstLimitsLine(problems: readonly Problem[]): Content {
  const names = problems.map(({ subject }) => subject.replace(":", " "));
  // These are the broker's alerts too, so the same address opens them.
  return foldedLine("broker", {
    badge: badge("warning", "warn"),
    text: `Within a day, retention will delete old data of ${
      new Intl.ListFormat("en").format(names)
    }. To keep it, raise the retention of each`,
  }, () => problems.map(problemLine));
}

function problemLines(well: string): Content {
  const { body, error } = statusFeed();
  if (state.gone) {
    return h(
      "li.empty",
      null,
      "What needs attention is not known while the broker does not answer.",
    );
  }
  if (error || !body) return h("li.empty", null, error ? errorText(error) : "Reading…");
  if (body.problems.length === 0) return h("li.well", null, well);
  const alike = body.problems.filter((problem) => problem.is_first_limit);
  return body.problems.map((problem) =>
    alike.length < 2 || !problem.is_first_limit
      ? problemLine(problem)
      : problem === alike[0] && firstLimitsLine(alike)
  );
}

export function needsAttention(hasUnwellDevices: boolean): Content {
  const well = `Nothing needs attention${hasUnwellDevices ? " in the broker itself" : ""}.`;
  const { alerts_by_rule: alerts, problems } = statusFeed().body ?? {};
  const isWell = !state.gone && problems?.length === 0;
  return !(isWell && alerts) && h(
    "section",
    { "aria-label": "Needs attention" },
    !isWell && h("h2.title", null, "Needs attention"),
    h("ul.panel.lines", { id: "problems" }, problemLines(well)),
  );
}
