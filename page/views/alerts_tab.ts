// The view of alerts: what fires, what has ended, the rules and the receivers.
import { type Content, h } from "../dom.ts";
import { maySave } from "../edits.ts";
import { statusFeed } from "../plots.ts";
import { state } from "../state.ts";
import { waiting } from "../table.ts";
import { alertHistory } from "./alert_history.ts";
import { receiversSection } from "./alert_receivers.ts";
import { otherRules, savedRules } from "./alert_rules.ts";
import { alertsFeed, byRule, firingSection } from "./alerts.ts";
import { missingFile } from "./missing_file.ts";

function firing(): Content {
  // An operator who may read only a table has no status, but sees the alerts of that table.
  const list = state.me.lacks.includes("/v1/operations/overview") ? alertsFeed() : undefined;
  const answer = list ?? statusFeed();
  const rules = list ? byRule(list.body?.alerts ?? []) : statusFeed().body?.alerts_by_rule ?? [];
  const instead = state.gone
    ? h("p.empty", null, "What fires is not known while the broker does not answer.")
    : answer.error || !answer.body
    ? waiting(answer)
    : rules.length === 0 && h("p.well", null, "No alert is firing.");
  return instead ? h("div.panel", { key: "none", id: "no-alerts" }, instead) : firingSection(rules);
}

export function alertsView(): Content {
  return [
    missingFile(),
    firing(),
    alertHistory(),
    maySave() && savedRules(),
    otherRules(),
    receiversSection(),
  ];
}
