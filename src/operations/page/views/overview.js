import { h } from "../dom.js";
import { bytes, duration, exact } from "../figures.js";
import { plotSection, statusFeed } from "../plots.js";
import { state, withQuery } from "../state.js";
import { badge, figure, listSection, words } from "../table.js";
import { memorySections } from "./memory.js";

/**
 * Returns the view in which a problem can be fixed, and the query that selects the affected item.
 */
export function remedyOf({ kind, subject }) {
  const name = subject || undefined;
  return {
    bridge: ["bridges"],
    reader_passed: ["readers", { "readers.filter": name }],
    records_lost: ["readers", { "lost.filter": name }],
    group: ["readers", { "groups.filter": name }],
    dead_letters: ["queues", name ? { queue: name } : { "queues.sort": "-open_dead_letters" }],
    no_worker: ["queues", name ? { queue: name } : { "queues.sort": "-depth" }],
    no_consumer: ["queues", name ? { amqp: name } : { "amqp.sort": "-ready" }],
    missed: ["queues", { "amqp.sort": "-missed" }],
    suspended_binding: ["queues", { "suspended.filter": name }],
    certificate: ["refused"],
    slow: ["clients"],
    dropped: ["clients", { "clients.sort": "-waiting" }],
    refused: ["refused", { "refused.filter": name }],
  }[kind] ?? ["storage"];
}

function problemLines() {
  const { body, error } = statusFeed();
  if (state.gone) {
    return h(
      "li.empty",
      null,
      "What needs attention is not known while the broker does not answer.",
    );
  }
  if (error || !body) return h("li.empty", null, error?.message ?? "Reading…");
  if (body.problems.length === 0) return h("li.well", null, "Nothing needs attention.");
  return body.problems.map((problem) => {
    const { kind, subject, severity, text } = problem;
    return h(
      "li",
      { key: kind + subject },
      h(
        "a",
        { href: `#${withQuery(...remedyOf(problem))}` },
        badge(severity, severity === "critical" ? "bad" : "warn"),
        h("span", null, text),
      ),
    );
  });
}

export function overviewView() {
  return [
    h(
      "section",
      { "aria-label": "Needs attention" },
      (state.gone || statusFeed().body?.problems.length !== 0) &&
        h("h2.title", null, "Needs attention"),
      h("ul.panel", { id: "problems" }, problemLines()),
    ),
    plotSection([
      "publishes",
      "deliveries",
      "connected",
      "refused",
      "queued",
      "dropped",
      "behind",
      "jobs",
      "bytes_in",
      "bytes_out",
      "memory",
      "disk_free",
    ]),
  ];
}

const PROVIDERS = {
  id: "storage",
  title: "Storage",
  route: "overview/providers",
  key: (row) => row.provider,
  columns: [
    words("provider", "Provider"),
    words("type", "Type", { width: "narrow" }),
    figure("bytes", "Holds", {
      on: "phone",
      as: bytes,
      tone: (row) => row.max_bytes > 0 && row.bytes > 0.85 * row.max_bytes && "bad",
    }),
    figure(undefined, "Limit", { show: (row) => bytes(row.max_bytes || undefined) }),
    figure("disk_free", "Disk left", { on: "phone", as: bytes }),
    figure("commits", "Commits"),
    figure("waiting", "Waiting to be written"),
    figure("unflushed_seconds", "Unflushed for", {
      as: (age) => age ? `${age.toFixed(2)} s` : "–",
      tone: (row) => row.flush_failing && "bad",
    }),
    figure("errors", "Errors", { tone: (row) => row.errors > 0 && "warn" }),
  ],
};

export function storageView() {
  return [
    listSection(PROVIDERS),
    plotSection(["stored", "disk_free", "memory"]),
    ...memorySections(),
  ];
}

export function waited(seconds) {
  return seconds < 1 ? "–" : duration(seconds);
}

/**
 * Lists the messages that a bridge dropped, by cause. A value that was replaced by a newer one does
 * not count as lost.
 */
function bridgeDrops({ unsent, unstored }) {
  return [unsent, unstored].flatMap(Object.entries)
    .filter(([cause, number]) => number > 0 && cause !== "superseded")
    .map(([cause, number]) => `${exact(number)} ${cause.replaceAll("_", " ")}`).join(", ");
}

const BRIDGES = {
  id: "bridges",
  title: "Bridges",
  route: "overview/bridges",
  key: (row) => row.name,
  empty: "No bridge is configured.",
  columns: [
    words("name", "Bridge"),
    words("peer", "Peer", { kind: "sentence" }),
    words("state", "State", {
      on: "phone",
      width: "narrow",
      show: (row) =>
        badge(
          row.connected && row.held ? "held" : row.state,
          row.reason ? "bad" : row.connected && "good",
        ),
    }),
    figure(undefined, "In this state for", {
      on: "details",
      show: (row) => duration(row.state_seconds),
    }),
    words("reason", "Reason", {
      kind: "sentence",
      width: "wide",
      show: (row) => row.reason ?? row.last_drop ?? "–",
    }),
    figure("lag_records", "Waiting", { on: "phone" }),
    figure("lag_seconds", "Oldest", { as: waited }),
    figure("sent", "Sent"),
    figure("received", "Received"),
    figure("retries", "Retries", { on: "details" }),
    words(undefined, "Dropped", { on: "details", show: bridgeDrops }),
    words(undefined, "Rules", {
      on: "details",
      show: ({ rules }) =>
        rules.map(({ direction, filter, lag_records: lag, reason }) =>
          h("div", null, `${direction} ${filter}: ${reason ?? `${exact(lag)} waiting`}`)
        ),
    }),
  ],
};

export function bridgesView() {
  return [listSection(BRIDGES), plotSection(["bridge_lag", "bridge_up"])];
}
