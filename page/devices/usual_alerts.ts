// The alerts that Keep history offers, each with what it would watch.
import type { JudgedDevice, OfferedAlert } from "../../src/operations/devices/history/answers.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { exact, some } from "../figures.ts";
import { state } from "../state.ts";
import { badge } from "../table.ts";
import { omissions } from "./omissions.ts";

/** The others that meet the condition are only counted, until the list is unfolded. */
const MOST_NAMED = 3;

function watchedLine({ name, shown, meets }: JudgedDevice): Content {
  return h(
    "li",
    null,
    h("bdi", null, name),
    meets && badge("would fire", "bad"),
    h("bdi.quiet", null, shown ?? "not heard yet"),
  );
}

function verdict(devices: readonly JudgedDevice[]): Content {
  const meeting = devices.filter(({ meets }) => meets);
  const names = meeting.map(({ name }) => name);
  if (names.length === 0) return "None would fire now.";
  const more = names.length - MOST_NAMED;
  return h(
    "span.warn",
    null,
    "It would fire for ",
    h("bdi", null, names.slice(0, MOST_NAMED).join(", ")),
    more > 0 && ` and ${exact(more)} more`,
    meeting.some(({ waits }) => waits) &&
      ", but for a value that is not retained only when it comes again",
    ".",
  );
}

function preview({ devices, watched_already: already, unwatched }: OfferedAlert): Content {
  return h(
    "div.preview",
    null,
    devices.length > 0 && h(
      "details.fold",
      null,
      h("summary", null, `Watches ${some(devices.length, "device")}. `, verdict(devices)),
      h("ul", null, devices.map(watchedLine)),
    ),
    already > 0 &&
      h("p.quiet", null, `${some(already, "device has", "devices have")} this alert already.`),
    omissions(unwatched, "Not watched: "),
  );
}

function alertChoice(alert: OfferedAlert, ticked: Set<string>): Content {
  const { kind, title, when, changes, watched_already: already } = alert;
  const onchange = ({ target }: FieldEvent) => {
    if (target.checked) ticked.add(kind);
    else ticked.delete(kind);
    state.draw();
  };
  const disabled = changes.length === 0;
  const checked = disabled ? already > 0 : ticked.has(kind);
  return h(
    "div",
    { key: kind, id: `usual-${kind}` },
    h(
      "label",
      null,
      h("input", { type: "checkbox", name: kind, checked, disabled, onchange }),
      h("span", null, h("strong", null, title), `, when ${when}`),
    ),
    preview(alert),
  );
}

/** @param ticked the kinds of the chosen alerts, which this changes */
export function usualAlerts(alerts: readonly OfferedAlert[], ticked: Set<string>): Content {
  return alerts.length > 0 && h(
    "div",
    { key: "alerts", id: "usual-alerts", role: "group", "aria-labelledby": "usual-title" },
    h("h3", { id: "usual-title" }, "Also alert me"),
    h("div.choices", null, alerts.map((alert) => alertChoice(alert, ticked))),
    h(
      "p.about",
      null,
      "An alert judges the retained messages, and those that come from now on. To leave a device out, hide it first.",
    ),
  );
}
