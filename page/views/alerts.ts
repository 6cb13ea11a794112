// Draws the firing alerts.
import { errorText } from "../closed.ts";
import { type Content, h } from "../dom.ts";
import { dayAndTime, exact, some } from "../figures.ts";
import { DAY_MS, type PlotRange } from "../plot/plot.ts";
import { statusFeed } from "../plots.ts";
import { feed, state, withQuery } from "../state.ts";
import { ago, badge } from "../table.ts";
import { dismissButton, muteButtons, ruleButtons, ruleNameOf } from "./alert_buttons.ts";
import { mayOpenTables } from "./entries.ts";
import { foldedLine, linkedLine } from "./lines.ts";
import { problemOfAlert, remedyLink } from "./remedies.ts";

export interface Alert {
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
  /** Only a muted alert has these. `holds` is false if it would be resolved without its mute. */
  readonly muted_until?: string;
  readonly holds?: boolean;
  readonly text_now?: string;
  readonly since_now?: string;
}

export interface FiringRule {
  readonly rule: string;
  readonly firing: number;
  readonly muted?: number;
  /** True if its mutes end at different times. */
  readonly mutes_differ?: boolean;
  /** The alert that counts others if there is one, and else the newest. */
  readonly first: Alert;
  /** The alerts to list, if they are known already. */
  readonly listed?: readonly Alert[];
}

/** A rule can list a thousand alerts, so they are read less often than their number. */
const LIST_EVERY_MS = 5_000;

export function alertsFeed(rule?: string) {
  const route = withQuery("alerts", { rule });
  return feed<{ readonly alerts: readonly Alert[] }>(route, route, { everyMs: LIST_EVERY_MS });
}

export function byRule(alerts: readonly Alert[]): FiringRule[] {
  return Array.from(Map.groupBy(alerts, ({ rule }) => rule), ([rule, listed]) => {
    const ends = listed.flatMap(({ muted_until }) => muted_until ?? []);
    const mutes = { muted: ends.length, mutes_differ: new Set(ends).size > 1 };
    return { rule, firing: listed.length, ...mutes, first: listed[0], listed };
  });
}

export function alertLink(alert: Alert, range: PlotRange): string | undefined {
  const { table, topic, by, value_column, by_column } = alert;
  if (table === undefined) return topic === "" ? "#alerts" : remedyLink(problemOfAlert(topic));
  if (!mayOpenTables()) return undefined;
  const device = { topic: topic || undefined, by: by_column, is: by };
  return withQuery("#tables", { table, ...device, field: value_column, ...range });
}

export function mutedUntil({ muted_until: until }: Alert): string | undefined {
  return until && `muted until ${dayAndTime(Date.parse(until), state.me.now_ms)}`;
}

function firingBadge(isMuted: boolean): Content {
  return isMuted ? badge("muted") : badge("firing", "bad");
}

function alertLine(alert: Alert): Content {
  const { rule, topic, by, since, text, holds, text_now } = alert;
  const muted = mutedUntil(alert);
  // The plot begins before the alert does, so that it shows even a device that has long been silent.
  const ageMs = state.me.now_ms - Date.parse(since);
  const from = ageMs < DAY_MS / 2 ? "-24h" : ageMs < 6 * DAY_MS ? "-7d" : "-30d";
  return linkedLine(JSON.stringify([rule, topic, by]), alertLink(alert, { from }), {
    badge: firingBadge(muted !== undefined),
    // The text is that of the last message, which may tell of an earlier mute.
    text: text.replace(/ The mute has ended.*$/, ""),
    details: [
      ["began ", ago(since), muted && ` · ${muted}`],
      muted && h("span", { class: holds ? "bad" : "good" }, `Now: ${text_now}`),
    ],
    buttons: [dismissButton(alert), ...muteButtons(alert)],
  });
}

function linesOfRule({ rule, listed }: FiringRule): Content {
  if (listed) return listed.map(alertLine);
  const { body, error } = alertsFeed(rule);
  if (error || !body) return h("li.empty", null, error ? errorText(error) : "Reading…");
  return body.alerts.map(alertLine);
}

function ruleLine(each: FiringRule): Content {
  const { rule, firing, muted = 0, first } = each;
  if (firing === 1 && first.topic !== "") return alertLine(first);
  const newest = first.topic === ""
    ? "one message has counted several of them"
    : ["the newest began ", ago(first.since)];
  return foldedLine(rule, {
    badge: firingBadge(muted >= firing),
    text: `${some(firing, "alert")} of ${ruleNameOf(first)}`,
    details: [[
      newest,
      muted > 0 &&
      ` · ${
        muted < firing
          ? `${exact(muted)} muted`
          : `all ${!each.mutes_differ && mutedUntil(first) || "muted"}`
      }`,
    ]],
    // The overview lists only a part of the broker's own alerts here.
    buttons: first.table === undefined && each.listed ? [] : ruleButtons(each),
  }, () => linesOfRule(each));
}

function totalOf(rules: readonly FiringRule[], figure: "firing" | "muted"): number {
  return rules.reduce((sum, rule) => sum + (rule[figure] ?? 0), 0);
}

export function unmutedCount(rules = statusFeed().body?.alerts_by_rule ?? []): number {
  return totalOf(rules, "firing") - totalOf(rules, "muted");
}

export function firingSection(rules: readonly FiringRule[]): Content {
  const [total, muted] = [totalOf(rules, "firing"), totalOf(rules, "muted")];
  return !state.gone && total > 0 && h(
    "section",
    { key: "alerts", "aria-label": "Alerts" },
    h(
      "h2.title",
      null,
      some(total, "alert is firing", "alerts are firing"),
      muted > 0 && `, ${exact(muted)} muted`,
    ),
    h("ul.panel.lines", { id: "alerts" }, rules.map(ruleLine)),
  );
}
