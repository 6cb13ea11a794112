// Lists the alert rules, with what each watches now.
import type { AlertsStatus, RulePreview } from "../../src/operations/alerts/answers.ts";
import { code } from "../closed.ts";
import { notify } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { maySave, savedFeed, type SavedRule, showEditForm } from "../edits.ts";
import { exact, some } from "../figures.ts";
import { type TableRow, tablesQuery } from "../open_table.ts";
import { statusFeed } from "../plots.ts";
import { askInTime, computed, feed, state } from "../state.ts";
import { ago, badge, section, waiting } from "../table.ts";
import { alertsStatusFeed } from "./alert_receivers.ts";
import { entryButton, entryLine, itemList, tableLink } from "./entries.ts";
import { alertTopic, changeRule, namedSubject } from "./rule_form.ts";
import { previewRoute } from "./rule_preview.ts";
import { conditionsText } from "./rule_sentence.ts";

/** Many sensors report only once a day. */
const STALE_MS = 25 * 3_600_000;

const MOST_PREVIEWED = 50;

const HOW_TO_ADD = "Press Add an alert below the plot of a topic that has a table.";

function removeRule(name: string): void {
  showEditForm(`Remove the alert ${name}?`, () => ({
    fields: h("p", null, "If it is firing, it is resolved. The history stays."),
    edit: { change: "remove-rule", name },
    done: () => notify(`The alert ${name} is removed.`),
  }));
}

/** The overview sends the user here for the problems of a rule. */
function problemsOf(rule: string): Content {
  return statusFeed().body?.problems
    .filter(({ kind, subject }) => kind.startsWith("rule_") && subject === rule)
    .map(({ text }) => h("p.warn", null, text));
}

function activityOf({ name, rule }: SavedRule): Content {
  const status = alertsStatusFeed().body?.rules.find((each) => each.name === name);
  if (!status || status.devices === null) return h("p.quiet", null, "Counting its devices…");
  const { devices, firing, muted, last_reading: last, is_received, listed } = status;
  // A state is often sent only when it changes.
  const isStale = (last: string | null) =>
    last === null || (rule.equals ?? rule.not_equals) === undefined &&
      state.me.now_ms - Date.parse(last) > STALE_MS;
  return h(
    "p.activity",
    null,
    badge(`watches ${some(devices, "device")}`, devices === 0 && "warn"),
    badge(`${exact(firing)} firing`, firing > 0 && "bad"),
    !!muted && badge(`${exact(muted)} muted`),
    h(
      "span.badge",
      { class: isStale(last) && "warn" },
      last ? ["last reading ", ago(last)] : "no reading yet",
    ),
    listed?.map(({ by, last_reading: last }) =>
      h(
        "span.badge.heard",
        { class: isStale(last) && "warn" },
        h("bdi", null, by),
        last ? [" heard ", ago(last)] : " not heard yet",
      )
    ),
    !is_received && badge("nobody receives it", "warn"),
  );
}

/** A rule may have been saved before its table had rows. The previews are read once, one by one. */
function previewWarnings(rules: readonly SavedRule[]): ReadonlyMap<string, string> | undefined {
  const newest = rules.slice(-MOST_PREVIEWED);
  return computed("previews", JSON.stringify(newest), async () => {
    const warnings = new Map<string, string>();
    for (const { name, rule } of newest) {
      const warning = await askInTime<RulePreview>(previewRoute(rule)).then(
        ({ fields }) =>
          fields.some(({ splits }) => splits) &&
          "Several devices may share one alert. Press Change to see why.",
        ({ message }) => `Its devices could not be checked: ${message}`,
      );
      if (warning) warnings.set(name, warning);
    }
    return { warnings, restMs: Infinity };
  }).body?.warnings;
}

function ruleItem(saved: SavedRule, warning?: string, buttons?: Content): Content {
  const { name, rule } = saved;
  const subject = namedSubject(rule, tableOf(saved));
  return h(
    "li",
    { key: name },
    h("h3", null, rule.title ?? name),
    activityOf(saved),
    warning && h("p.warn", null, warning),
    problemsOf(name),
    entryLine(
      "rule",
      [
        h("p", null, `When ${subject} ${conditionsText(rule)}`, rule.for && ` for ${rule.for}`),
        h(
          "p.quiet",
          null,
          [
            "Watches ",
            rule.topic ? code(rule.topic) : "every topic",
            " in ",
            tableLink(rule.table!),
          ],
          [", and arrives on ", code(alertTopic(saved))],
          rule.keep_firing_for &&
            `. It keeps firing for ${rule.keep_firing_for} after all is well.`,
        ),
      ],
      buttons,
    ),
  );
}

function tablesFeed() {
  return feed<{ rows: TableRow[] }>("saved tables", tablesQuery(), { everyMs: 15_000 });
}

function tableOf({ rule }: SavedRule): TableRow | undefined {
  const mayRead = !state.me.lacks.includes("/v1/operations/ingest");
  return mayRead ? tablesFeed().body?.rows.find(({ table }) => table === rule.table) : undefined;
}

/** The operator must have the right to save. */
export function savedRules(): Content {
  const [answer, known] = [savedFeed(), tablesFeed()];
  if (!answer.body || !known.body && !known.error) {
    return section("saved-rules", "Saved alerts", undefined, waiting(answer));
  }
  const warnings = previewWarnings(answer.body.rules);
  const items = answer.body.rules.map((saved) =>
    ruleItem(saved, warnings?.get(saved.name), [
      entryButton("Change", `the alert ${saved.name}`, () => changeRule(saved, tableOf(saved))),
      entryButton("Remove", `the alert ${saved.name}`, () => removeRule(saved.name)),
    ])
  );
  return itemList("saved-rules", "Saved alerts", items, `No alert is saved. ${HOW_TO_ADD}`);
}

/** Lists the rules that this operator cannot change here. */
export function otherRules(): Content {
  const answer = feed<AlertsStatus>("rules", "alerts/status?keys=true", { everyMs: 5_000 });
  const own = maySave() ? state.me.alert_rules?.names ?? [] : undefined;
  const items = answer.body?.rules.filter(({ name }) => own?.includes(name) ?? true)
    .flatMap(({ name, keys }) => keys ? [ruleItem({ name, rule: keys })] : []);
  if (own) {
    return !!items?.length && itemList("own-rules", "Alerts of the configuration file", items, "");
  }
  return items
    ? itemList(
      "own-rules",
      "Rules",
      items,
      `No rule watches a table that you may read. ${HOW_TO_ADD}`,
    )
    : section("own-rules", "Rules", undefined, waiting(answer));
}
