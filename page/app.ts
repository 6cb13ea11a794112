// Draws the page's header and the current view, and starts the refresh loop.
/// <reference lib="dom" />
/// <reference lib="dom.iterable" />
import { arrive, arriveIfDrawn } from "./arrival.ts";
import { dropRemovedCharts } from "./chart.ts";
import { deviceView } from "./devices/device.ts";
import { closeDialog } from "./dialogs.ts";
import { type Content, h, patch } from "./dom.ts";
import { clockTime, duration } from "./figures.ts";
import { type Status, statusFeed } from "./plots.ts";
import {
  change,
  dropUndrawn,
  feed,
  type Me,
  phone,
  place,
  readAllAgain,
  readWhatIsDue,
  type RouteError,
  state,
  takeToken,
} from "./state.ts";
import { tabs, viewsOfTab } from "./tabs.ts";
import { channelsView, readersView } from "./views/channels.ts";
import { clientsView, refusedView } from "./views/clients.ts";
import { alertsView } from "./views/alerts_tab.ts";
import { bridgesView } from "./views/bridges.ts";
import { brokerView } from "./views/broker.ts";
import { exchangesView } from "./views/exchanges.ts";
import { gatewaysView } from "./views/gateways.ts";
import { tablesView } from "./views/tables.ts";
import { overviewView } from "./views/overview.ts";
import { attentionCount } from "./views/problems.ts";
import { queuesView } from "./views/queues.ts";
import { savedView } from "./views/saved.ts";
import { storageView } from "./views/storage.ts";
import { topicsView } from "./views/topics.ts";
import { usersView } from "./views/users.ts";

const VIEWS = new Map<string, () => Content>(Object.entries({
  overview: overviewView,
  device: deviceView,
  alerts: alertsView,
  topics: topicsView,
  tables: tablesView,
  saved: savedView,
  broker: brokerView,
  clients: clientsView,
  gateways: gatewaysView,
  users: usersView,
  refused: refusedView,
  channels: channelsView,
  readers: readersView,
  queues: queuesView,
  exchanges: exchangesView,
  bridges: bridgesView,
  storage: storageView,
}));

/** After this time without a response, the page shows the broker as unreachable. */
const GONE_AFTER_MS = 8_000;

function wordFor({ status }: RouteError): string {
  return status === 403 ? "closed" : "no answer";
}

function header(view: string, status: Status | undefined): Content {
  const { me, gone, paused } = state;
  const [word, tone] = gone
    ? [wordFor(gone), "bad"]
    : paused
    ? ["paused"]
    : me
    ? ["live", "good"]
    : ["connecting"];
  const about = [
    status && `saguin ${status.version}`,
    status && !gone && `up ${duration(status.uptime_ms / 1_000)}`,
    me?.name !== "link:start" && me?.name,
    me?.actions.length === 0 && me.users !== "change" && "read-only",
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
      h("h1", null, status?.id ?? "saguin"),
      tabs(view),
      h("span.quiet", { id: "about" }, about.filter(Boolean).join(" · ")),
      h("span.dot", { class: tone }),
      h("span", { id: "updated", role: "status" }, word),
      h(
        "button",
        { id: "pause", onclick: () => change({ paused: !paused }) },
        paused ? "Resume" : "Pause",
      ),
    ),
    viewsOfTab(view),
  );
}

function draw(): void {
  const { body: me, error: gone, heardAt } = feed<Me>("me", "me", { timeoutMs: GONE_AFTER_MS });
  if (state.gone && !gone) readAllAgain();
  Object.assign(state, { me, gone });
  const status = statusFeed().body;
  const view = VIEWS.has(place().view) ? place().view : "overview";
  const count = attentionCount();
  const mark = gone ? `(${wordFor(gone)}) ` : count ? `(${count}) ` : "";
  document.title = `${mark}${status ? `${status.id} – ` : ""}saguin`;
  const asking = me && state.dialog;
  patch(document.getElementById("page")!, [
    header(view, status),
    // The broker's refusal says how to get in.
    gone?.status === 403 ? h("pre", { id: "closed-page", role: "alert" }, gone.message) : gone &&
      h(
        "p",
        { id: "gone", role: "alert" },
        h("strong", null, `${gone.message}. `),
        me && `The data below is from ${clockTime(heardAt!)}. `,
        "The page keeps trying.",
      ),
    h("main", { key: view, class: gone && "stale" }, me && VIEWS.get(view)!()),
    h("dialog", { "aria-labelledby": "dialog-title", oncancel: closeDialog }, asking?.()),
    h("div", { id: "notice", role: "status" }, state.notice),
  ]);
  const dialog = document.querySelector("dialog")!;
  if (asking && !dialog.open) dialog.showModal();
  if (!asking && dialog.open) dialog.close();
  arriveIfDrawn();
  dropRemovedCharts();
  dropUndrawn();
  readWhatIsDue();
}

addEventListener("hashchange", () => {
  takeToken();
  change({ dialog: undefined, pointedAt: undefined });
  arrive();
});
phone.addEventListener("change", draw);
setInterval(readWhatIsDue, 250);
takeToken();
change({ draw });
