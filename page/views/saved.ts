// The view of the routes and alert rules that the page has saved.
import { closedView, code, DELETING } from "../closed.ts";
import { notify } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import {
  type Edit,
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
import { bytes, some } from "../figures.ts";
import { feed, state } from "../state.ts";
import { badge, section, waiting } from "../table.ts";
import { savedRules } from "./alert_rules.ts";
import { entryButton, entryLine, foldedIfLong, itemList, tableLink } from "./entries.ts";
import { missingFile } from "./missing_file.ts";
import { savedDevices } from "./saved_devices.ts";
import { savedValues } from "./saved_values.ts";

const UNTIL_RESTART = "goes on storing until the broker restarts";

function changeRetention({ table, retention_period }: SavedRetention): void {
  let period = retention_period ?? "";
  showEditForm(`Change the retention of ${table}`, () => ({
    fields: [
      textField("retention_period", "Keep rows for", period, (text) => period = text),
      h("p.about", null, "Write a period such as 12h or 90d, or none for no limit of age."),
    ],
    edit: { change: "set-retention", table, retention_period: period.trim() },
    done: () => notify(`The retention of ${table} is changed.`),
  }));
}

const ROWS_STAY = "Then its rows stay in the database, and no retention deletes them. " +
  "Saved lists the table with its size, and can delete it for good.";

function afterLastRoute(table: string): string[] {
  return [
    `This is the last route of the table ${table}, which ${UNTIL_RESTART}.`,
    ROWS_STAY,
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

function rulesOn(table: string): SavedRule[] {
  return savedFeed().body?.rules.filter(({ rule }) => rule.table === table) ?? [];
}

function removeRoutes({ table, filters }: SavedTable): void {
  const rules = rulesOn(table);
  const changes = [
    ...rules.map(({ name }): Edit => ({ change: "remove-rule", name })),
    ...filters.map((filter): Edit => ({ change: "remove-route", table, filter })),
  ];
  const names = rules.map(({ name, rule }) => rule.title ? `${rule.title} (${name})` : name);
  showEditForm(`Remove all routes of ${table}?`, () => ({
    fields: [
      rules.length > 0 &&
      h(
        "p.warn",
        null,
        `This also removes its ${some(rules.length, "alert")}: ${names.join(", ")}.`,
      ),
      h("p", null, `The table ${UNTIL_RESTART}. ${ROWS_STAY}`),
    ],
    edit: { change: "several", changes },
    done: () => notify(`The routes are removed. The table ${UNTIL_RESTART}.`),
  }));
}

function retentionLine(subject: Content, kept: SavedRetention): Content {
  const { table, retention_period: period } = kept;
  const written = period === "none" ? "of any age" : `for ${period}`;
  const howLong = period === null ? "until their room is needed" : written;
  return entryLine(
    `retention ${table}`,
    [subject, ` rows ${howLong}`],
    entryButton("Change", `the retention of ${table}`, () => changeRetention(kept)),
  );
}

function tableItem(saved: SavedTable): Content {
  const { table, filters, rollups } = saved;
  const heading = h("h3", null, tableLink(table));
  const routes = filters.map((filter) =>
    entryLine(
      `route ${filter}`,
      ["Stores ", code(filter)],
      entryButton("Remove", `the route for ${filter}`, () => removeRoute(saved, filter)),
    )
  );
  return h(
    "li",
    { key: table },
    filters.length + rulesOn(table).length > 1
      ? entryLine(
        "table",
        heading,
        entryButton("Remove all", `routes of ${table}`, () => removeRoutes(saved)),
      )
      : heading,
    foldedIfLong(routes.length, "route", routes),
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
    const deletion = !reason &&
      entryButton("Delete", `the table ${table}`, () => deleteTable(removed));
    return h("li", { key: table }, h("h3", null, table), entryLine("size", text, deletion));
  });
  if (answer.error) return section("removed-tables", "Removed tables", undefined, waiting(answer));
  return !!items?.length && itemList("removed-tables", "Removed tables", items, "");
}

export function savedView(): Content {
  if (!state.me.edits_file) return howToGetSave();
  if (!maySave()) return closedView("Saved tables and alerts", DELETING);
  const answer = savedFeed();
  if (!answer.body) return waiting(answer);
  const { file, tables, removed_at_restart } = answer.body;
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
    savedRules(),
    savedValues(),
    savedDevices(),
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
