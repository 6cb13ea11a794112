import { actionButton } from "../dialogs.js";
import { h } from "../dom.js";
import { bytes, count, exact, rate } from "../figures.js";
import { plotSection } from "../plots.js";
import { withQuery } from "../state.js";
import { ago, badge, figure, listSection, words } from "../table.js";
import { waited } from "./overview.js";

const CHANNELS = {
  id: "channels",
  title: "Channels",
  route: "overview/channels",
  key: (row) => row.channel,
  empty: "No channel is configured, so every topic is plain MQTT.",
  columns: [
    words("channel", "Channel"),
    words("type", "Type", {
      width: "narrow",
      show: (row) => badge(row.dead_letters ? "dead letters" : row.type),
    }),
    words("filter", "Topics"),
    words("provider", "Storage", { on: "details" }),
    figure("per_second", "Publishes per second", { on: "phone", as: rate }),
    figure("records", "Records", { on: "phone" }),
    figure("bytes", "Size", { as: bytes }),
    figure("floor_offset", "Oldest record", {
      show: (row) => row.records > 0 ? exact(row.floor_offset) : "–",
    }),
    figure(undefined, "Newest record", {
      on: "details",
      show: (row) => row.records > 0 ? exact(row.next_offset - 1) : "–",
    }),
    figure("consumers", "Readers", {
      show: ({ channel, consumers }) =>
        consumers > 0
          ? h("a", { href: withQuery("#readers", { "readers.filter": channel }) }, count(consumers))
          : count(consumers),
    }),
    figure("behind", "Largest reader lag", { tone: (row) => row.losing && "bad" }),
  ],
};

export function channelsView() {
  return [listSection(CHANNELS)];
}

function forgetButton(channel, reader) {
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

const READERS = {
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
        connected === null ? "" : connected ? badge("reading", "good") : badge("away"),
    }),
    figure("position", "Next record", { as: exact }),
    figure("behind", "Records behind", { on: "phone" }),
    figure("missed", "Lost to retention", { on: "phone", tone: (row) => row.missed > 0 && "bad" }),
  ],
  actions: ({ channel, reader, connected }) => !connected && forgetButton(channel, reader),
};

const GROUPS = {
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
    figure("inflight", "With a member"),
    figure("lag_records", "Records behind", { on: "phone" }),
    figure("lag_seconds", "Oldest", {
      on: "phone",
      as: waited,
      tone: (row) => row.lag_seconds > 300 && "warn",
    }),
  ],
  actions: ({ channel, group, filter, members }) =>
    members === 0 && channel && forgetButton(channel, `group:${group}/${filter}`),
};

const LOST = {
  id: "lost",
  title: "Records lost to retention",
  route: "position-lost/list",
  key: (row) => `${row.channel} ${row.reader}`,
  empty: "No returning reader has lost records since the start.",
  columns: [
    words("reader", "Reader"),
    words("channel", "Channel"),
    figure("records_missed", "Records lost", { on: "phone" }),
    figure("count", "Times"),
    figure("reported", "Notified", { as: (told) => told ? "yes" : "no" }),
    figure("last_seen", "Last", { on: "phone", as: ago }),
  ],
};

export function readersView() {
  return [[READERS, GROUPS, LOST].map(listSection), plotSection(["behind", "group_lag"])];
}
