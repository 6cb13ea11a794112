// Lists the alerts that have ended.
import { type Content, h } from "../dom.ts";
import { dayAndTime, duration } from "../figures.ts";
import { HOUR_MS } from "../plot/plot.ts";
import { state } from "../state.ts";
import { badge, type List, listSection } from "../table.ts";
import { ruleNameOf } from "./alert_buttons.ts";
import { type Alert, alertLink } from "./alerts.ts";
import { foldedLine, linkedLine } from "./lines.ts";

export interface EndedAlert extends Alert {
  readonly until: string;
  readonly ended: "resolved" | "dismissed" | "removed";
  /** The times of its readings, if they came late. */
  readonly dated_since?: string;
  readonly dated_until?: string;
}

const keyOf = ({ rule, topic, by, since, until }: EndedAlert) =>
  JSON.stringify([rule, topic, by, since, until]);

/** Returns the times of the alert's readings. The clock may have been set back while it fired. */
function spanOf({ since, until, dated_since, dated_until }: EndedAlert): number[] {
  return dated_since && dated_until
    ? [dated_since, dated_until].map(Date.parse)
    : [since, until].map(Date.parse).sort((a, b) => a - b);
}

export function endedAlertLink(alert: EndedAlert): string | undefined {
  const [from, to] = spanOf(alert);
  const margin = Math.max(HOUR_MS, to - from);
  return alertLink(alert, {
    from: String(Math.max(0, from - margin)),
    to: to + margin < state.me.now_ms ? String(to + margin) : undefined,
  });
}

function historyLine(alert: EndedAlert): Content {
  const [since, until] = [alert.since, alert.until].map(Date.parse);
  const [from, to] = spanOf(alert);
  const now = state.me.now_ms;
  return linkedLine(keyOf(alert), endedAlertLink(alert), {
    badge: badge(alert.ended, alert.ended === "resolved" && "good"),
    text: alert.text,
    details: [
      [
        `began ${dayAndTime(since, now)} · ${alert.ended} ${dayAndTime(until, now)}`,
        until >= since && ` · lasted ${duration((until - since) / 1_000)}`,
      ],
      alert.dated_since &&
      `Its readings are dated ${dayAndTime(from, now)} to ${dayAndTime(to, now)}.`,
    ],
  });
}

/** So many alerts of a rule that have ended in a row are one line, so that a storm hides nothing. */
const FEWEST_FOLDED = 5;
const MOST_LINES = 20;

function historyLines(rows: readonly EndedAlert[]): Content[] {
  const runs: EndedAlert[][] = [];
  for (const row of rows) {
    if (runs.at(-1)?.[0].rule === row.rule) runs.at(-1)!.push(row);
    else runs.push([row]);
  }
  const folded = (some: readonly EndedAlert[], text: string, inner: () => Content) => {
    const [from, to] = [some.at(-1)!, some[0]].map(({ until }) =>
      dayAndTime(Date.parse(until), state.me.now_ms)
    );
    const details = [`ended ${from}${from === to ? "" : ` to ${to}`}`];
    return foldedLine(
      `${some[0].rule} ${some[0].until}`,
      { badge: badge("ended"), text, details },
      inner,
    );
  };
  const lines = runs.flatMap((run): { rows: EndedAlert[]; line: Content }[] =>
    run.length < FEWEST_FOLDED || run.length === rows.length && run.length <= MOST_LINES
      ? run.map((row) => ({ rows: [row], line: historyLine(row) }))
      : [{
        rows: run,
        line: folded(
          run,
          `${run.length} alerts of ${ruleNameOf(run[0])}`,
          () => run.map(historyLine),
        ),
      }]
  );
  const older = lines.splice(MOST_LINES).flatMap(({ rows }) => rows);
  return [
    ...lines.map(({ line }) => line),
    older.length > 0 && folded(older, `${older.length} older`, () => older.map(historyLine)),
  ];
}

const HISTORY: List<EndedAlert> = {
  id: "alert-history",
  title: "History",
  route: "alerts/history",
  foldedRows: 250,
  key: keyOf,
  columns: [],
  empty: "No alert has ended yet.",
  body: (rows) => h("ul.lines", null, historyLines(rows)),
};

export function alertHistory(): Content {
  return listSection(HISTORY);
}
