// The view of the bridges: their state, their parked topics, and the actions that resend records.
import { actionButton } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { duration, exact, some, waited } from "../figures.ts";
import { plotSection } from "../plots.ts";
import { feed, phone, place, setQuery, withQuery } from "../state.ts";
import {
  ago,
  badge,
  cursorPager,
  figure,
  type List,
  type ListPage,
  listSection,
  plainTable,
  words,
} from "../table.ts";
import { formerBridgesSection } from "./former_bridges.ts";

interface ParkedTopic {
  readonly topic: string;
  readonly reason: string;
  readonly records: number;
  readonly tries: number;
  readonly since: string;
  readonly next_try_seconds: number;
}

interface BridgeRow {
  readonly name: string;
  readonly peer: string;
  readonly state: string;
  readonly state_seconds: number;
  readonly connected: boolean;
  readonly held: boolean;
  readonly healing: boolean;
  readonly reason: string | null;
  readonly advice: string | null;
  readonly last_drop: string | null;
  readonly lag_records: number;
  readonly lag_seconds: number;
  readonly sent: number;
  readonly received: number;
  readonly retries: number;
  readonly unsent: Readonly<Record<string, number>>;
  readonly unstored: Readonly<Record<string, number>>;
  readonly parked_topics: number;
  readonly parked_records: number;
  readonly parked: readonly ParkedTopic[];
  readonly suspected_topic?: string;
  readonly rules: readonly {
    readonly direction: string;
    readonly filter: string;
    readonly lag_records: number;
    readonly reason: string | null;
  }[];
}

/**
 * Lists the messages that a bridge dropped, by cause. A value that was replaced by a newer one does
 * not count as lost.
 */
function bridgeDrops({ unsent, unstored }: BridgeRow): string {
  return [unsent, unstored].flatMap((counts) => Object.entries(counts))
    .filter(([cause, number]) => number > 0 && cause !== "superseded")
    .map(([cause, number]) => `${exact(number)} ${cause.replaceAll("_", " ")}`).join(", ");
}

function seekButton({ name, rules }: BridgeRow): Content {
  return rules.some(({ direction }) => direction !== "in") && actionButton({
    name: "seek-bridge",
    label: "Seek",
    body: { bridge: name, to: "1h" },
    fields: [{ name: "to", label: "Send again from" }],
    question: `Move bridge ${name} to another position?`,
    consequence: "The bridge sends its stored records again from that position. Write a duration " +
      "such as 12h, a time such as 2026-01-31T08:00:00Z, or 0 for the oldest record. " +
      "With -1, the bridge skips all records that it has not sent.",
    done: (count) => `Moved ${some(count, "position")} of ${name}.`,
  });
}

const BRIDGES: List<BridgeRow> = {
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
      show: (row) => row.reason ?? row.advice ?? row.last_drop ?? "–",
    }),
    figure("lag_records", "Waiting", { on: "phone" }),
    figure("lag_seconds", "Longest wait", { as: waited }),
    figure("sent", "Sent"),
    figure("received", "Received"),
    figure("retries", "Retries", { on: "details" }),
    words(undefined, "Comparing values", {
      on: "details",
      show: (row) => row.healing ? "yes" : "",
    }),
    words(undefined, "Dropped", { on: "details", show: bridgeDrops }),
    words(undefined, "Rules", {
      on: "details",
      show: ({ rules }) =>
        rules.map(({ direction, filter, lag_records: lag, reason }) =>
          h("div", null, `${direction} ${filter}: ${reason ?? `${exact(lag)} waiting`}`)
        ),
    }),
  ],
  actions: seekButton,
};

const PARKED_PAGE = 20;

function retryButton(bridge: string, topic?: string): Content {
  return actionButton({
    name: "retry-parked",
    label: topic === undefined ? "Retry all" : "Retry",
    body: { bridge, topic },
    question: `Try ${topic ?? `all parked topics of ${bridge}`} now?`,
    consequence: "If the peer refuses a record again, the topic stays parked and loses nothing.",
    done: (count) => `The bridge tries ${some(count, "topic")} now.`,
  });
}

function skipButton(bridge: string, topic: string, records = 1): Content {
  return actionButton({
    name: "skip-parked",
    label: "Skip",
    danger: true,
    body: { bridge, topic, all: false },
    fields: records > 1
      ? [{ name: "all", label: `Skip all ${exact(records)} waiting records` }]
      : [],
    question: `Skip the refused record of ${topic}?`,
    consequence: "The peer will not receive a skipped record.",
    done: (count) => `Skipped ${some(count, "record")}.`,
  });
}

function parkedSection({ name, connected, ...bridge }: BridgeRow): Content {
  const from = Number(place().query.get(`parked.${name}`) ?? 0);
  const parked = from === 0 ? bridge.parked : feed<{ parked: ParkedTopic[] }>(
    `parked ${name}`,
    withQuery("bridges", { parked: name, from }),
  ).body?.parked.slice(0, PARKED_PAGE) ?? [];
  const next = from + PARKED_PAGE < bridge.parked_topics ? from + PARKED_PAGE : null;
  const wide = !phone.matches;
  const turn = (to: string | number | undefined) => setQuery({ [`parked.${name}`]: to });
  return h(
    "section.list.parked",
    { key: `parked ${name}` },
    h(
      "div.title",
      null,
      h(
        "h2",
        null,
        `Parked topics of ${name}`,
        h("span.count", null, some(bridge.parked_records, "record")),
      ),
      connected && retryButton(name),
    ),
    h("p.about", null, "The peer refuses the next record of these topics. The other topics go on."),
    h(
      wide ? "div.panel.scrolls" : "div.panel",
      null,
      plainTable(parked, "This page is empty.", [
        ["Topic", "words", (row) => row.topic],
        ["Reason", "sentence", (row) => row.reason],
        wide && ["Records", "number", (row) => exact(row.records)],
        wide && ["Tries", "number", (row) => exact(row.tries)],
        wide && ["Parked since", "number", (row) => ago(row.since)],
        wide && [
          "Next try",
          "number",
          (row) => row.next_try_seconds ? `in ${duration(row.next_try_seconds)}` : "now",
        ],
        // The broker refuses to skip a record while the bridge is trying it.
        [
          "",
          "actions",
          (row) =>
            (row.next_try_seconds > 0 || !connected) &&
            [connected && retryButton(name, row.topic), skipButton(name, row.topic, row.records)],
        ],
      ]),
      cursorPager(from || undefined, next, turn, ["First", "Next"]),
    ),
  );
}

function suspectSection({ name, suspected_topic: topic }: BridgeRow): Content {
  return topic !== undefined && h(
    "section.list.suspect",
    { key: `suspect ${name}` },
    h("div.title", null, h("h2", null, `Held topic of ${name}`), skipButton(name, topic)),
    h(
      "p.about",
      null,
      `The receiver fails on the next record of ${topic}, and has accepted nothing since. ` +
        "Skip the record only if it is the cause. If the whole receiver is down, just wait.",
    ),
  );
}

export function bridgesView(): Content {
  const list = listSection(BRIDGES);
  const { body } = feed<ListPage<BridgeRow>>("parked", "overview/bridges?page_size=500");
  return [
    list,
    formerBridgesSection(),
    body?.rows.map(suspectSection),
    body?.rows.filter((row) => row.parked_topics > 0).map(parkedSection),
    plotSection(["bridge_lag", "bridge_up"]),
  ];
}
