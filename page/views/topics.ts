import { Rank, rankOf } from "../../src/operations/devices/ranking.ts";
import { isHazard } from "../../src/operations/devices/signs.ts";
import { isLabel, measuredFirst } from "../../src/operations/topics/measurements.ts";
import { beforeNul } from "../../src/operations/topics/values.ts";
import { closedNote, closedView, MESSAGES, PAYLOADS } from "../closed.ts";
import { type Content, h } from "../dom.ts";
import { count, inHeadline, type Payload, payloadText, rate, some } from "../figures.ts";
import { payloadView } from "../payload.ts";
import { feed, place, state, withQuery } from "../state.ts";
import {
  ago,
  detailsButton,
  figure,
  type List,
  type ListPage,
  listSection,
  pager,
  settingsOf,
  shownColumns,
  tableRow,
  words,
} from "../table.ts";
import { publishButton, topicView } from "./topic.ts";

/** The expanded branches of the topic tree, with the page number that each shows. */
const openBranches = new Map<string, number>();

/** The maximum indentation level. More would leave no space for the topic names. */
const DEEPEST_INDENT = 8;

interface TopicRow extends Payload {
  readonly channel?: string | null;
  readonly topic: string;
  readonly at: string;
  readonly below: number;
  readonly per_minute: number;
  readonly messages: number;
}

/** Links to the view of a topic. An operator who may not open that view gets the row's dialog. */
function topicLink(row: TopicRow, text = row.topic): Content {
  const { topic } = row;
  return state.me.messages
    ? h("a.name", { href: withQuery("#topics", { topic }), title: topic }, text)
    : detailsButton(TOPICS, row, text);
}

const TOPICS: List<TopicRow> = {
  id: "topics",
  title: "Topics",
  route: "topics",
  key: (row) => `topic ${row.topic}`,
  empty: "Nothing has been published yet. Point a device at the broker, or publish a test message.",
  hint: "Words, or a filter: plant/+/state",
  rows: (rows) => settingsOf("topics").filter?.trim() ? undefined : branchRows(rows, 0),
  link: (row) => topicLink(row),
  more: (
    row,
  ) => [
    payloadView(row, payloadText),
    h("p.about", null, closedNote("The whole payload and the plot are hidden", MESSAGES)),
  ],
  buttons: () => publishButton("test/hello", '{"celsius": 21.5}'),
  columns: [
    words("topic", "Topic"),
    words(undefined, "Latest value", {
      on: "phone",
      kind: "payload",
      show: (row) => payloadText(row) || h("span.quiet", null, some(row.below, "topic")),
    }),
    words(undefined, "Channel", { width: "narrow", show: (row) => row.channel ?? "" }),
    figure("per_minute", "Messages per minute", { as: rate }),
    figure("messages", "Messages since the broker started", { as: count }),
    figure("at", "Last message", { as: ago }),
  ],
};

function turnBranch(topic: string, page: number | undefined): void {
  if (page === undefined) openBranches.delete(topic);
  else openBranches.set(topic, page);
  state.draw();
}

function branchRows(rows: readonly TopicRow[], depth: number): Content {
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
        ? topicLink(row, level)
        : h("span.name.folder", { title: topic, onclick: toggle }, level),
    );
    return [tableRow(TOPICS, row, name), open && rowsBelow(topic, depth + 1)];
  });
}

function rowsBelow(topic: string, depth: number): Content {
  const route = withQuery("topics", {
    ...settingsOf("topics"),
    below: topic,
    page: openBranches.get(topic),
  });
  const { body, error } = feed<ListPage<TopicRow>>(`below ${topic}`, route);
  const end = body
    ? pager(body, (page) => turnBranch(topic, page))
    : h("p.empty", null, error?.message ?? "Reading…");
  return [
    body && branchRows(body.rows, depth),
    end &&
    h("tr", { key: `end ${topic}` }, h("td.whole", { colspan: shownColumns(TOPICS).length }, end)),
  ];
}

/** Returns the measured values of a JSON object and its main state, because its start rarely has them. */
function gistOf(row: TopicRow): string {
  const numbers: [name: string, value: number][] = [];
  let doc: unknown;
  try {
    doc = JSON.parse(beforeNul(payloadText(row)), (name, value) => {
      if (typeof value === "number" && /^\D/.test(name) && !isLabel(name)) {
        numbers.push([name, value]);
      }
      return value;
    });
  } catch {
    return payloadText(row);
  }
  if (numbers.length === 0) return payloadText(row);
  const measured = numbers.sort(([a], [b]) => measuredFirst(a, b)).slice(0, 2)
    .map(([name, value]) => `${name} ${inHeadline(value)}`);
  // A state further down, such as that of an update, is seldom the device's own.
  const states = Object.entries(doc!).flatMap(([field, value]) =>
    typeof value === "boolean" || typeof value === "string" && value !== ""
      ? { field, value, atMs: 0 }
      : []
  );
  const firstOf = (rank: number) => states.find((each) => rankOf(each.field, each) === rank);
  const detected = states.find((each) => isHazard(each.field, each)) ?? firstOf(Rank.Detected);
  const main = detected ?? firstOf(Rank.State);
  const told = main ? [`${main.field} ${main.value}`] : [];
  return (detected ? [...told, ...measured] : [...measured, ...told]).join(" · ");
}

/** Draws a card for each of the topics that had a message last. One click opens a topic's plot. */
function recentTopics(): Content {
  if (!state.me.messages) return undefined;
  const { body } = feed<ListPage<TopicRow>>("recent", "topics?filter=%23&sort=-at&page_size=4");
  // The cards are in the order of their names, so that a new message does not move them.
  const rows = body?.rows.toSorted((a, b) => a.topic < b.topic ? -1 : 1) ?? [];
  return rows.length > 0 && h(
    "section",
    { key: "recent", "aria-label": "Latest messages" },
    h("div.title", null, h("h2", null, "Latest messages")),
    h(
      "div.recent",
      null,
      rows.map((row) =>
        h(
          "a.panel",
          { key: row.topic, href: withQuery("#topics", { topic: row.topic }), title: row.topic },
          h("span.name", null, h("bdi", null, row.topic)),
          h("code", null, gistOf(row)),
          h("span.quiet", null, ago(row.at), row.channel && ` · ${row.channel}`),
        )
      ),
    ),
  );
}

/** Offers to open the topic in the filter field, because the tree can lack a stored topic. */
function typedTopic(): Content {
  const topic = settingsOf("topics").filter?.trim();
  return state.me.messages && !!topic && !/[+#]/.test(topic) &&
    h(
      "p.about",
      { key: "typed" },
      "A topic that has been silent since the broker started may be missing here. ",
      h("a", { href: withQuery("#topics", { topic }) }, `Open the topic ${topic}`),
    );
}

export function topicsView(): Content {
  const topic = place().query.get("topic");
  if (topic !== null) {
    return state.me.messages
      ? topicView(topic)
      : closedView("This topic is closed to you", MESSAGES);
  }
  return state.me.payloads
    ? [recentTopics(), listSection(TOPICS), typedTopic()]
    : closedView("Topics are closed to you", PAYLOADS);
}
