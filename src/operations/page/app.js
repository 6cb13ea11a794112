// Draws the page's header and the current view, and starts the refresh loop.
import { closeDialog } from "./dialogs.js";
import { h, patch } from "./dom.js";
import { clockTime, duration } from "./figures.js";
import { statusFeed } from "./plots.js";
import {
  change,
  dropUndrawn,
  feed,
  phone,
  place,
  readAllAgain,
  readWhatIsDue,
  state,
} from "./state.js";
import { channelsView, readersView } from "./views/channels.js";
import { clientsView, refusedView } from "./views/clients.js";
import { bridgesView, overviewView, remedyOf, storageView } from "./views/overview.js";
import { queuesView } from "./views/queues.js";
import { topicsView } from "./views/topics.js";

const VIEWS = new Map(Object.entries({
  overview: overviewView,
  topics: topicsView,
  clients: clientsView,
  refused: refusedView,
  channels: channelsView,
  readers: readersView,
  queues: queuesView,
  bridges: bridgesView,
  storage: storageView,
}));

/** After this time without a response, the page shows the broker as unreachable. */
const GONE_AFTER_MS = 8_000;

function tab(name, current, problems = []) {
  const worst = problems.find((problem) => remedyOf(problem)[0] === name);
  return (name !== "bridges" || state.me?.bridges) &&
    h(
      "a",
      { href: `#${name}`, "aria-current": name === current && "page" },
      name[0].toUpperCase() + name.slice(1),
      worst &&
        h("span.dot", {
          class: worst.severity === "critical" ? "bad" : "warn",
          role: "img",
          "aria-label": "needs attention",
        }),
    );
}

function header(view, status) {
  const { me, gone, paused } = state;
  const [word, tone] = gone
    ? ["no answer", "bad"]
    : paused
    ? ["paused"]
    : me
    ? ["live", "good"]
    : ["connecting"];
  const about = [
    status && `saguin ${status.version}`,
    status && !gone && `up ${duration(status.uptime_ms / 1_000)}`,
    me?.name,
    me?.actions.length === 0 && "read-only",
  ];
  return h(
    "header",
    null,
    h(
      "div.bar",
      null,
      h(
        "svg",
        { viewBox: "0 0 16 16", "aria-hidden": "true" },
        h("path", { d: "M2 11c3 0 3-6 6-6s3 6 6 6" }),
      ),
      h("h1", { id: "broker" }, status?.id ?? "saguin"),
      h("span.quiet", { id: "about" }, about.filter(Boolean).join(" · ")),
      h("span.dot", { class: tone }),
      h("span", { id: "updated", role: "status" }, word),
      h(
        "button",
        { id: "pause", onclick: () => change({ paused: !paused }) },
        paused ? "Resume" : "Pause",
      ),
    ),
    h(
      "nav",
      { "aria-label": "Views" },
      [...VIEWS.keys()].map((name) => tab(name, view, gone ? [] : status?.problems)),
    ),
  );
}

function draw() {
  const { body: me, error: gone, heardAt } = feed("me", "me", { patienceMs: GONE_AFTER_MS });
  if (state.gone && !gone) readAllAgain();
  Object.assign(state, { me, gone });
  const status = statusFeed().body;
  const view = VIEWS.has(place().view) ? place().view : "overview";
  const mark = gone
    ? "(no answer) "
    : status?.problems.length > 0
    ? `(${status.problems.length}) `
    : "";
  document.title = `${mark}${status ? `${status.id} – ` : ""}saguin`;
  const asking = me && state.dialog;
  patch(document.getElementById("page"), [
    header(view, status),
    gone &&
    h(
      "p",
      { id: "gone", role: "alert" },
      h("strong", null, `${gone.message}. `),
      me && `The data below is from ${clockTime(heardAt)}. `,
      "The page keeps trying.",
    ),
    h("main", { key: view, class: gone && "stale" }, me && VIEWS.get(view)()),
    h("dialog", { "aria-labelledby": "dialog-title", oncancel: closeDialog }, asking?.()),
    h("div", { id: "notice", role: "status" }, state.notice),
  ]);
  const dialog = document.querySelector("dialog");
  if (asking && !dialog.open) dialog.showModal();
  if (!asking && dialog.open) dialog.close();
  dropUndrawn();
  readWhatIsDue();
}

addEventListener("hashchange", () => {
  change({ dialog: undefined, pointedAt: undefined });
  scrollTo(0, 0);
});
phone.addEventListener("change", draw);
setInterval(readWhatIsDue, 250);
change({ draw });
