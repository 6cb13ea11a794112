// The view of alerts: what fires, what has ended, the rules and the receivers.
import { type Content, h } from "../dom.ts";
import { maySave } from "../edits.ts";
import { statusFeed } from "../plots.ts";
import { state } from "../state.ts";
import { waiting } from "../table.ts";
import { alertHistory } from "./alert_history.ts";
import { alertsStatusFeed, receiversSection } from "./alert_receivers.ts";
import { otherRules, savedRules } from "./alert_rules.ts";
import { alertsFeed, byRule, type FiringRule, firingSection } from "./alerts.ts";
import { missingFile } from "./missing_file.ts";

/** An operator who may read only tables has no status. The list lacks the alerts that are only counted. */
function withoutStatus(): readonly FiringRule[] {
  const counts = alertsStatusFeed().body?.rules;
  return byRule(alertsFeed().body?.alerts ?? []).map((each) => {
    const { firing = 0, muted } = counts?.find(({ name }) => name === each.rule) ?? {};
    return each.first.topic === "" && firing > 0 ? { ...each, firing, muted } : each;
  });
}

function firing(): Content {
  const [answer, rules] = state.me.lacks.includes("/v1/operations/overview")
    ? [alertsFeed(), withoutStatus()]
    : [statusFeed(), statusFeed().body?.alerts_by_rule ?? []];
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
