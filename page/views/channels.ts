import { actionButton } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { bytes, count, exact, keptFor, rate, type Retention, waited } from "../figures.ts";
import { plotSection } from "../plots.ts";
import { withQuery } from "../state.ts";
import { ago, badge, figure, type List, listSection, words } from "../table.ts";

interface ChannelRow {
  readonly channel: string;
  readonly type: string;
  readonly filter: string;
  readonly provider: string;
  readonly per_second: number;
  readonly records: number;
  readonly bytes: number;
  readonly floor_offset: number;
  readonly next_offset: number;
  readonly consumers: number;
  readonly behind: number;
  readonly dead_letters: boolean;
  readonly losing: boolean;
  readonly retention: Retention | null;
}

const CHANNELS: List<ChannelRow> = {
  id: "channels",
  title: "Channels",
  route: "overview/channels",
  key: (row) => row.channel,
  empty:
    "No channel is configured, so every topic is plain MQTT. A channel replays messages to subscribers. For plots you need only a table: open a topic to get one.",
  columns: [
    words("channel", "Channel"),
    words("type", "Type", {
      width: "narrow",
      show: (row) => badge(row.dead_letters ? "dead letters" : row.type),
    }),
    words("filter", "Topics"),
    words(undefined, "Keeps data for", {
      kind: "sentence",
      width: "wide",
      show: (row) => keptFor(row.retention),
    }),
    words("provider", "Storage", { on: "details" }),
    figure("per_second", "Publishes per second", { on: "phone", as: rate }),
    figure("records", "Records", { on: "phone" }),
    figure("bytes", "Size", { as: bytes }),
    figure("floor_offset", "Offset of the oldest record", {
      on: "details",
      show: (row) => row.records > 0 ? exact(row.floor_offset) : "–",
    }),
    figure(undefined, "Offset of the newest record", {
      on: "details",
      show: (row) => row.records > 0 ? exact(row.next_offset - 1) : "–",
    }),
    figure("consumers", "Readers", {
      show: ({ channel, consumers }) =>
        consumers > 0
          ? h("a", { href: withQuery("#readers", { "readers.filter": channel }) }, count(consumers))
          : count(consumers),
    }),
    figure("behind", "Most records unread", { tone: (row) => row.losing && "bad" }),
  ],
  more: ({ retention }) => retention && h("p.about", null, `The channel ${retention.says}.`),
};

export function channelsView(): Content {
  return [listSection(CHANNELS)];
}

function forgetButton(channel: string, reader: string): Content {
  return actionButton({
    name: "forget-reader",
    label: "Forget",
    danger: true,
    body: { channel, reader },
    question: `Forget ${reader} in ${channel}?`,
    consequence:
      "Its position is deleted, and the records stay. If it returns, it begins where a new reader does.",
    done: () => `${reader} was forgotten in ${channel}.`,
  });
}

interface ReaderRow {
  readonly reader: string;
  readonly channel: string;
  readonly position: number;
  readonly behind: number;
  readonly missed: number;
  readonly forgettable: boolean;
  readonly connected: boolean | null;
}

const READERS: List<ReaderRow> = {
  id: "readers",
  title: "Readers",
  route: "consumers/list",
  key: (row) => `${row.channel} ${row.reader}`,
  empty: "No append channel has a reader.",
  columns: [
    words("reader", "Reader"),
    words("channel", "Channel"),
    words("connected", "State", {
      width: "narrow",
      show: ({ connected }) =>
        connected === null ? "" : connected ? badge("reading", "good") : badge("offline"),
    }),
    figure("position", "Next offset", { as: exact }),
    figure("behind", "Records behind", { on: "phone" }),
    figure("missed", "Lost to retention", { on: "phone", tone: (row) => row.missed > 0 && "bad" }),
  ],
  actions: ({ channel, reader, forgettable }) => forgettable && forgetButton(channel, reader),
};

interface GroupRow {
  readonly group: string;
  readonly filter: string;
  readonly channel: string;
  readonly connected: number;
  readonly members: number;
  readonly inflight: number;
  readonly lag_records: number;
  readonly lag_seconds: number;
}

const GROUPS: List<GroupRow> = {
  id: "groups",
  title: "Consumer groups",
  route: "overview/groups",
  key: (row) => `${row.channel} ${row.group}/${row.filter}`,
  empty: "No client has a $share subscription.",
  columns: [
    words("group", "Group"),
    words("filter", "Topics"),
    words("channel", "Channel"),
    figure("connected", "Members connected", {
      show: (row) => `${count(row.connected)} of ${count(row.members)}`,
    }),
    figure("inflight", "In progress"),
    figure("lag_records", "Records behind", { on: "phone" }),
    figure("lag_seconds", "Longest wait", {
      on: "phone",
      as: waited,
      tone: (row) => row.lag_seconds > 300 && "warn",
    }),
  ],
  actions: ({ channel, group, filter, members }) =>
    members === 0 && channel && forgetButton(channel, `group:${group}/${filter}`),
};

interface LossRow {
  readonly reader: string;
  readonly channel: string;
  readonly last_seen: string;
  readonly records_missed: number;
  readonly count: number;
  readonly reported: boolean;
}

const LOST: List<LossRow> = {
  id: "lost",
  title: "Records lost to retention or damage",
  route: "position-lost/list",
  key: (row) => `${row.channel} ${row.reader}`,
  empty: "No returning reader has lost records since the broker started.",
  columns: [
    words("reader", "Reader"),
    words("channel", "Channel"),
    figure("records_missed", "Records lost", { on: "phone" }),
    figure("count", "Times"),
    figure("reported", "Notified", { as: (told) => told ? "yes" : "no" }),
    figure("last_seen", "Last time", { on: "phone", as: ago }),
  ],
};

export function readersView(): Content {
  return [
    listSection(READERS),
    listSection(GROUPS),
    listSection(LOST),
    plotSection(["behind", "group_lag"]),
  ];
}
