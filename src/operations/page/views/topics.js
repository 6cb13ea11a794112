import { h } from "../dom.js";
import { bytes, count, payloadText, rate, some } from "../figures.js";
import { feed, state, withQuery } from "../state.js";
import {
  ago,
  detailsButton,
  figure,
  listSection,
  pager,
  settingsOf,
  shownColumns,
  tableRow,
  words,
} from "../table.js";
import { whyNoPayloads } from "./queues.js";

/** The expanded branches of the topic tree, with the page number that each shows. */
const openBranches = new Map();

/** The maximum indentation level. More would leave no space for the topic names. */
const DEEPEST_INDENT = 8;

const TOPICS = {
  id: "topics",
  title: "Topics",
  route: "topics",
  key: (row) => `topic ${row.topic}`,
  empty: "Nothing has been published yet.",
  hint: "Words, or a filter: plant/+/state",
  rows: (rows) => settingsOf("topics").filter?.trim() ? undefined : branchRows(rows, 0),
  more: (row) =>
    "payload" in row && [h("h3", null, "Latest value"), h("pre", null, payloadText(row))],
  columns: [
    words("topic", "Topic"),
    words(undefined, "Latest value", {
      on: "phone",
      kind: "payload",
      show: (row) => payloadText(row) || h("span.quiet", null, some(row.below, "topic")),
    }),
    words(undefined, "Channel", { width: "narrow", show: (row) => row.channel ?? "" }),
    figure(undefined, "Size", { on: "details", show: (row) => bytes(row.bytes) }),
    figure("per_minute", "Messages per minute", { as: rate }),
    figure("messages", "Since the start", { as: count }),
    figure("at", "Last", { as: ago }),
  ],
};

function turnBranch(topic, page) {
  if (page === undefined) openBranches.delete(topic);
  else openBranches.set(topic, page);
  state.draw();
}

function branchRows(rows, depth) {
  return rows.map((row) => {
    const { topic, below } = row;
    const open = below > 0 && openBranches.has(topic);
    const level = topic.slice(topic.lastIndexOf("/") + 1) || "(empty level)";
    const toggle = () => turnBranch(topic, open ? undefined : 1);
    const name = h(
      "div.branch",
      null,
      Array.from({ length: Math.min(depth, DEEPEST_INDENT) }, () => h("span.indent")),
      below === 0 ? h("span.twig") : h("button.plain.twig", {
        "aria-expanded": String(open),
        "aria-label": `Below ${topic}`,
        onclick: toggle,
      }),
      "payload" in row
        ? detailsButton(TOPICS, row, level)
        : h("span.name.folder", { title: topic, onclick: toggle }, level),
    );
    return [tableRow(TOPICS, row, name), open && rowsBelow(topic, depth + 1)];
  });
}

function rowsBelow(topic, depth) {
  const route = withQuery("topics", {
    ...settingsOf("topics"),
    below: topic,
    page: openBranches.get(topic),
  });
  const { body, error } = feed(`below ${topic}`, route);
  const end = body
    ? pager(body, (page) => turnBranch(topic, page))
    : h("p.empty", null, error?.message ?? "Reading…");
  return [
    body && branchRows(body.rows, depth),
    end &&
    h("tr", { key: `end ${topic}` }, h("td.whole", { colspan: shownColumns(TOPICS).length }, end)),
  ];
}

export function topicsView() {
  return state.me.payloads ? [listSection(TOPICS)] : [
    h(
      "section.panel.empty",
      null,
      "The tree of topics shows their latest payloads. ",
      whyNoPayloads(),
    ),
  ];
}
