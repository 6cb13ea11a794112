// Lists the alerts that have ended.
import { type Content, h } from "../dom.ts";
import { dayAndTime, duration } from "../figures.ts";
import { HOUR_MS } from "../plot/plot.ts";
import { state } from "../state.ts";
import { badge, type List, listSection } from "../table.ts";
import { type Alert, alertLink } from "./alerts.ts";
import { linkedLine } from "./lines.ts";

export interface EndedAlert extends Alert {
  readonly until: string;
  readonly ended: "resolved" | "dismissed" | "removed";
}

const keyOf = ({ rule, topic, by, since, until }: EndedAlert) =>
  JSON.stringify([rule, topic, by, since, until]);

function historyLine(alert: EndedAlert): Content {
  const [since, until] = [alert.since, alert.until].map(Date.parse);
  const now = state.me.now_ms;
  // The clock may have been set back while the alert fired.
  const [from, to] = [Math.min(since, until), Math.max(since, until)];
  const margin = Math.max(HOUR_MS, to - from);
  const range = {
    from: String(Math.max(0, from - margin)),
    to: to + margin < now ? String(to + margin) : undefined,
  };
  return linkedLine(keyOf(alert), alertLink(alert, range), {
    badge: badge(alert.ended, alert.ended === "resolved" && "good"),
    text: alert.text,
    details: [[
      `began ${dayAndTime(since, now)} · ${alert.ended} ${dayAndTime(until, now)}`,
      until >= since && ` · lasted ${duration((until - since) / 1_000)}`,
    ]],
  });
}

const HISTORY: List<EndedAlert> = {
  id: "alert-history",
  title: "History",
  route: "alerts/history",
  key: keyOf,
  columns: [],
  empty: "No alert has ended yet.",
  body: (rows) => h("ul.lines", null, rows.map(historyLine)),
};

export function alertHistory(): Content {
  return listSection(HISTORY);
}
