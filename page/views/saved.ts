// The view of the routes and alert rules that the page has saved.
import type { RulePreview } from "../../src/operations/alerts/answers.ts";
import { closedView, code, DELETING } from "../closed.ts";
import { notify } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import {
  howToGetSave,
  isSavedTable,
  maySave,
  savedFeed,
  type SavedRetention,
  type SavedRule,
  type SavedTable,
  showEditForm,
  textField,
} from "../edits.ts";
import { bytes, exact, some } from "../figures.ts";
import { type TableRow, tablesQuery } from "../open_table.ts";
import { statusFeed } from "../plots.ts";
import { askInTime, computed, feed, state, withQuery } from "../state.ts";
import { ago, badge, section, waiting } from "../table.ts";
import { alertReceivers, alertsStatusFeed } from "./alert_receivers.ts";
import { missingFile } from "./missing_file.ts";
import { alertTopic, changeRule, subjectOf } from "./rule_form.ts";
import { previewRoute } from "./rule_preview.ts";
import { CONDITIONS, conditionsOf } from "./rule_sentence.ts";

/** Many sensors report only once a day. */
const STALE_MS = 25 * 3_600_000;

const MOST_PREVIEWED = 50;

const UNTIL_RESTART = "goes on storing until the broker restarts";

function changeRetention({ table, retention_period }: SavedRetention): void {
  let period = retention_period;
  showEditForm(`Change the retention of ${table}`, () => ({
    fields: [
      textField("retention_period", "Keep rows for", period, (text) => period = text),
      h("p.about", null, "Write a period such as 12h or 90d, or none for no limit of age."),
    ],
    edit: { change: "set-retention", table, retention_period: period.trim() },
    done: () => notify(`The retention of ${table} is changed.`),
  }));
}

function afterLastRoute(table: string): string[] {
  return [
    `This is the last route of the table ${table}, which ${UNTIL_RESTART}.`,
    "Then its rows stay in the database, and no retention deletes them. Saved lists the table " +
    "with its size, and can delete it for good.",
    "To get it back, open one of its topics. The page suggests this table with its rows again.",
  ];
}

function removeRoute({ table, filters }: SavedTable, filter: string): void {
  const consequences = filters.length > 1
    ? [`The table ${table} keeps its rows, columns, rollups, retention and other routes.`]
    : afterLastRoute(table);
  showEditForm(`Remove the route for ${filter}?`, () => ({
    fields: consequences.map((text) => h("p", null, text)),
    edit: { change: "remove-route", table, filter },
    done: ({ removed_at_restart: waiting }) =>
      notify(
        `The route is removed.${waiting.includes(table) ? ` The table ${UNTIL_RESTART}.` : ""}`,
      ),
  }));
}

function removeRule(name: string): void {
  showEditForm(`Remove the alert ${name}?`, () => ({
    fields: h("p", null, "If it is firing, it is resolved. The history stays."),
    edit: { change: "remove-rule", name },
    done: () => notify(`The alert ${name} is removed.`),
  }));
}

function button(label: "Change" | "Remove" | "Delete", what: string, onclick: () => void): Content {
  return h("button", {
    class: label !== "Change" && "danger",
    "aria-label": `${label} ${what}`,
    onclick,
  }, label);
}

function line(key: string, text: Content, ...buttons: Content[]): Content {
  return h("div.entry", { key }, h("div", null, text), h("div.buttons", null, buttons));
}

function retentionLine(subject: Content, kept: SavedRetention): Content {
  const { table, retention_period: period } = kept;
  const howLong = period === "none" ? "of any age" : `for ${period}`;
  return line(
    `retention ${table}`,
    [subject, ` rows ${howLong}`],
    button("Change", `the retention of ${table}`, () => changeRetention(kept)),
  );
}

function tableLink(table: string): Content {
  return h("a", { href: withQuery("#tables", { table }) }, table);
}

function tableItem(saved: SavedTable): Content {
  const { table, filters, rollups } = saved;
  return h(
    "li",
    { key: table },
    h("h3", null, tableLink(table)),
    filters.map((filter) =>
      line(
        `route ${filter}`,
        ["Stores ", code(filter)],
        button("Remove", `the route for ${filter}`, () => removeRoute(saved, filter)),
      )
    ),
    retentionLine("Keeps", saved),
    rollups.map((rollup) => retentionLine(`Its rollup ${rollup.table} keeps`, rollup)),
  );
}

function removedItem(table: string): Content {
  return h(
    "li",
    { key: table },
    h("h3", null, tableLink(table), " ", badge("waits for a restart", "warn")),
    h("p", null, `Its last route is removed, but it ${UNTIL_RESTART}.`),
  );
}

/** The overview sends the user here for the problems of a saved rule. */
function problemsOf(rule: string): Content {
  return statusFeed().body?.problems
    .filter(({ kind, subject }) => kind.startsWith("rule_") && subject === rule)
    .map(({ text }) => h("p.warn", null, text));
}

function activityOf({ name, rule }: SavedRule): Content {
  const status = alertsStatusFeed().body?.rules.find((each) => each.name === name);
  if (!status || status.devices === null) return h("p.quiet", null, "Counting its devices…");
  const { devices, firing, last_reading: last, is_received, listed } = status;
  // A state is often sent only when it changes.
  const isStale = (last: string | null) =>
    last === null || (rule.equals ?? rule.not_equals) === undefined &&
      state.me.now_ms - Date.parse(last) > STALE_MS;
  return h(
    "p.activity",
    null,
    badge(`watches ${some(devices, "device")}`, devices === 0 && "warn"),
    badge(`${exact(firing)} firing`, firing > 0 && "bad"),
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

function ruleItem(saved: SavedRule, table: TableRow | undefined, warning?: string): Content {
  const { name, rule } = saved;
  const subject = subjectOf(rule, table);
  const conditions = conditionsOf(rule).map((key) => `${CONDITIONS[key]} ${rule[key]}`);
  return h(
    "li",
    { key: name },
    h("h3", null, rule.title ?? name),
    activityOf(saved),
    warning && h("p.warn", null, warning),
    problemsOf(name),
    line(
      "rule",
      [
        h("p", null, `When ${subject} ${conditions.join(" or ")}`, rule.for && ` for ${rule.for}`),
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
      button("Change", `the alert ${name}`, () => changeRule(saved, table)),
      button("Remove", `the alert ${name}`, () => removeRule(name)),
    ),
  );
}

function itemList(id: string, title: string, items: Content[], empty: string): Content {
  const list = items.length > 0
    ? h("ul.panel.saved", null, items)
    : h("p.panel.empty", null, empty);
  return section(id, title, undefined, list);
}

interface RemovedTable {
  readonly table: string;
  readonly rollups: readonly string[];
  readonly rows: number;
  readonly bytes: number;
  readonly kept_because: string | null;
}

function deleteTable({ table, rollups, rows }: RemovedTable): void {
  const figures = rollups.length > 0 ? `, and the figures in ${rollups.join(" and ")}` : "";
  showEditForm(`Delete the table ${table} for good?`, () => ({
    fields: h(
      "p",
      null,
      `This deletes about ${
        some(rows, "row")
      }${figures}. Other tables and channels stay as they are.`,
    ),
    edit: { change: "delete-table", table, delete_rows: true },
    done: () => notify(`The table ${table} is deleted.`),
  }));
}

function removedTables(): Content {
  const asked = "edits?removed=true";
  const answer = feed<{ removed: RemovedTable[] }>(asked, asked, { everyMs: 60_000 });
  const items = answer.body?.removed.map((removed) => {
    const { table, rows, kept_because: reason } = removed;
    const text = `About ${some(rows, "row")} in ${bytes(removed.bytes)}. ` +
      (reason
        ? `It cannot be deleted, because ${reason}.`
        : "Save one of its topics to get it back.");
    const deletion = !reason && button("Delete", `the table ${table}`, () => deleteTable(removed));
    return h("li", { key: table }, h("h3", null, table), line("size", text, deletion));
  });
  if (answer.error) return section("removed-tables", "Removed tables", undefined, waiting(answer));
  return !!items?.length && itemList("removed-tables", "Removed tables", items, "");
}

function ownRules(): Content {
  const names = state.me.alert_rules?.names ?? [];
  const items = alertsStatusFeed().body?.rules.filter(({ name }) => names.includes(name))
    .map(({ name }) =>
      h("li", { key: name }, h("h3", null, name), activityOf({ name, rule: {} }), problemsOf(name))
    );
  return !!items?.length && itemList("own-rules", "Alerts of the configuration file", items, "");
}

export function savedView(): Content {
  const receivers = h("div.panel.receivers", null, alertReceivers());
  return [
    savedLists(),
    ownRules(),
    section("receivers", "Receivers of alerts", undefined, receivers),
  ];
}

function savedLists(): Content {
  if (!state.me.edits_file) return howToGetSave();
  if (!maySave()) return closedView("Saved tables and alerts", DELETING);
  const answer = savedFeed();
  const known = feed<{ rows: TableRow[] }>("saved tables", tablesQuery(), { everyMs: 15_000 });
  if (!answer.body || !known.body && !known.error) return waiting(answer);
  const { file, tables, rules, removed_at_restart } = answer.body;
  const warnings = previewWarnings(rules);
  const byName = new Map(known.body?.rows.map((row) => [row.table, row]));
  return [
    missingFile(),
    itemList(
      "saved-tables",
      "Saved tables",
      [
        ...tables.map(tableItem),
        ...removed_at_restart.map(removedItem),
      ],
      "No table is saved. Open a topic, and press Save to keep its history.",
    ),
    itemList(
      "saved-rules",
      "Saved alerts",
      rules.map((saved) =>
        ruleItem(saved, byName.get(saved.rule.table!), warnings?.get(saved.name))
      ),
      "No alert is saved. Press Add an alert below the plot of a topic that has a table.",
    ),
    removedTables(),
    h(
      "p.about",
      null,
      "The page keeps these in ",
      code(file),
      ".",
    ),
  ];
}

/** Continues a sentence on a table's retention, if the page has saved or removed the table. */
export function savedTableNote(table: string): Content {
  if (savedFeed().body?.removed_at_restart.includes(table)) {
    return ` It is removed, but ${UNTIL_RESTART}.`;
  }
  return isSavedTable(table) && [" Change that under ", h("a", { href: "#saved" }, "Saved"), "."];
}

/** Names the file in which to change a table's columns, if that is not the configuration file. */
export function whereToFix(table: string): Content {
  return isSavedTable(table) &&
    h(
      "p.about",
      null,
      "The page has saved this table. To change its columns, edit ",
      code(savedFeed().body!.file),
      " and reload the broker.",
    );
}
