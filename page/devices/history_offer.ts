// The dialog of Keep history, which saves the tables, names and usual alerts of devices at once.
import type {
  HistoryOffer,
  OfferedAlert,
  OfferedTable,
} from "../../src/operations/devices/history/answers.ts";
import { closedButton, code, SAVING } from "../closed.ts";
import { notify, showDetails } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { maySave, Saving, showEditForm } from "../edits.ts";
import { roughBytes, some } from "../figures.ts";
import { feed, type Query, withQuery } from "../state.ts";
import { waiting } from "../table.ts";
import { alertReceivers } from "../views/alert_receivers.ts";
import { foldedIfLong } from "../views/entries.ts";
import { omissions } from "./omissions.ts";
import { usualAlerts } from "./usual_alerts.ts";

function headline({ chosen, unsaved, tables, bytes, changes }: HistoryOffer): Content {
  if (changes.length === 0) {
    return chosen === 0 ? "No such device is listed." : "There is no more history to save.";
  }
  const devices = h("strong", null, some(unsaved, "device"));
  return tables.length === 0 ? ["This saves the names and units of ", devices, "."] : [
    "This saves the history, names and units of ",
    devices,
    bytes > 0 && [", in ", h("strong", null, roughBytes(bytes)), " of disk"],
    ".",
  ];
}

function tableItem({ table, is_new: isNew, filters, columns }: OfferedTable): Content {
  const list = filters.map((filter) => [code(filter), " "]);
  return [
    h("dt", null, table, !isNew && " (exists)"),
    h(
      "dd",
      null,
      foldedIfLong(filters.length, "filter", list),
      !isNew && columns.length > 0 &&
        h("div", null, `Gets ${some(columns.length, "column")}: ${columns.join(", ")}`),
    ),
  ];
}

function tableList({ tables, row_days, rollup_days, wait_seconds }: HistoryOffer): Content {
  return tables.length > 0 && [
    h("h3", null, "Tables and their topics"),
    h("dl", { id: "offered-tables" }, tables.map(tableItem)),
    h(
      "p.about",
      null,
      tables.some(({ is_new }) => is_new) &&
        `A new table keeps each message for ${row_days} days, and each hour's figures for ${rollup_days} days. `,
      `A crash or power cut loses up to ${wait_seconds} seconds of QoS 0 readings.`,
    ),
  ];
}

function offerFields(offer: HistoryOffer, ticked: Set<string>): Content {
  return h(
    "div",
    { key: "offer", id: "history-offer" },
    h("div", null, h("p", null, headline(offer)), tableList(offer)),
    offer.left_out.length > 0 &&
      h("div", { id: "left-out" }, h("h3", null, "Left out"), omissions(offer.left_out)),
    usualAlerts(offer.alerts, ticked),
  );
}

/** On a phone, the alerts may lie below the screen's edge while Save is in view. */
function summaryOf({ refusal, alerts }: HistoryOffer, ticked: readonly OfferedAlert[]): Content {
  if (refusal) return h("p.failure", null, `This cannot be saved: ${refusal.replace(/\.$/, "")}.`);
  const offered = alerts.filter(({ changes }) => changes.length > 0).length;
  return h(
    "p.quiet",
    { id: "ticked-alerts" },
    offered > 0 && `${ticked.length} of ${some(offered, "alert")} ticked`,
  );
}

function showSaved({ changes, unsaved }: HistoryOffer, alerts: readonly OfferedAlert[]): void {
  const history = changes.length > 0 &&
    `The history of ${some(unsaved, "device")} is kept from now on.`;
  if (alerts.length === 0) return notify(`${history} You can change it under Settings.`);
  const rule = alerts.flatMap(({ changes }) => changes).find((each) => each.change === "add-rule");
  showDetails(alerts.length > 1 ? "The alerts are saved" : "The alert is saved", () => ({
    more: [
      history && h("p", null, history),
      h(
        "p",
        null,
        "The overview shows an alert while it fires. You can change or remove it under ",
        h("a", { href: "#alerts" }, "Alerts"),
        ".",
      ),
      alertReceivers(rule?.name),
    ],
  }));
}

function keepHistory(whose: string, choice: Query): void {
  const saving = new Saving();
  const ticked = new Set<string>();
  let held: HistoryOffer | undefined;
  let wasRefused = false;
  showEditForm(`Keep the history of ${whose}`, () => {
    // Save must post what the user has read, so only a refusal brings another offer.
    if (saving.wasRefused && !wasRefused) held = undefined;
    wasRefused = saving.wasRefused;
    const answer = held
      ? {}
      : feed<HistoryOffer>("history offer", withQuery("devices/history", choice));
    const offer = held ??= answer.body;
    const alerts =
      offer?.alerts.filter(({ kind, changes }) => ticked.has(kind) && changes.length > 0) ?? [];
    const changes = offer ? [offer, ...alerts].flatMap(({ changes }) => changes) : [];
    return {
      edit: { change: "several", changes },
      fields: offer ? offerFields(offer, ticked) : waiting(answer),
      summary: offer && summaryOf(offer, alerts),
      isIncomplete: changes.length === 0 || !!offer?.refusal,
      done: () => showSaved(offer!, alerts),
    };
  }, saving);
}

/**
 * @param choice the parameters of the route that select the devices
 * @param isUrged makes it the view's main button
 */
export function historyButton(whose: string, choice: Query, isUrged = false): Content {
  const onclick = () => keepHistory(whose, choice);
  const attributes = { key: "history", id: "keep-devices", class: isUrged && "primary", onclick };
  return maySave() ? h("button", attributes, "Keep history") : closedButton("Keep history", SAVING);
}
