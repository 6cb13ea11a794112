import { actionButton } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { bytes, count, exact, keptFor, rate, type Retention, waited } from "../figures.ts";
import { plotSection } from "../plots.ts";
import { phone, place, withQuery } from "../state.ts";
import { ago, badge, figure, type List, listSection, recordCount, words } from "../table.ts";
import { formerSection } from "./former_channels.ts";
import { memberList } from "./members.ts";
import { moveButton } from "./move_reader.ts";
import { recordsAddress, recordsView } from "./records.ts";

interface ChannelRow {
  readonly channel: string;
  readonly type: string;
  readonly filter: string;
  readonly provider: string;
  readonly per_second: number;
  readonly records: number;
  /** The `records` without the deleted keys of a `latest` channel, or null until those are counted. */
  readonly values: number | null;
  readonly bytes: number;
  readonly floor_offset: number;
  readonly next_offset: number;
  readonly consumers: number;
  readonly behind: number;
  readonly dead_letters: boolean;
  readonly losing: boolean;
  readonly retention: Retention | null;
}

export const CHANNELS: List<ChannelRow> = {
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
    figure("values", "Records", {
      on: "phone",
      show: ({ channel, records, values }) =>
        h("a", { href: recordsAddress(channel) }, recordCount(values ?? records, values === null)),
    }),
    figure(undefined, "Deleted keys", {
      on: "details",
      show: ({ type, records, values }) =>
        type === "latest" && values !== null ? count(records - values) : "–",
    }),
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
    figure("behind", "Unread, at most", { tone: (row) => row.losing && "bad" }),
  ],
  more: ({ retention }) => retention && h("p.about", null, `The channel ${retention.says}.`),
  // The row has no room for a button, so its number of records is the link.
  changeable: () => false,
  actions: ({ channel }) =>
    h("button", { onclick: () => location.hash = recordsAddress(channel) }, "Show records"),
};

export function channelsView(): Content {
  const channel = place().query.get("channel");
  if (channel !== null) return recordsView(channel);
  return [listSection(CHANNELS), formerSection()];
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

/** The fields that say whether a session or a group is being served. */
interface ReaderState {
  readonly channel: string;
  /** Null for a bridge or a group, but the number of connected members in the list of groups. */
  readonly connected: boolean | number | null;
  readonly waits_for_right_at?: number | null;
  readonly at_most?: boolean;
}

function stateBadge({ connected, waits_for_right_at: waitsAt }: ReaderState): Content {
  if (waitsAt) return badge("waits for a right", "warn");
  return connected === null ? "" : connected ? badge("reading", "good") : badge("offline");
}

/** The offset after the record that the reader may not read, if it waits for a right. */
function pastWait(
  { waits_for_right_at: offset }: Omit<ReaderState, "channel">,
): number | undefined {
  return offset ? offset + 1 : undefined;
}

function waitNote({ channel, waits_for_right_at: offset }: ReaderState): Content {
  return !!offset && h(
    "p.warn",
    null,
    "It has no permission to read ",
    h("a", { href: recordsAddress(channel, offset) }, `record ${exact(offset)}`),
    ", or its login back end has not answered. It goes on when it gets the right, or when you move it past the record.",
  );
}

/** A phone has no column for the state, so a wait stands beside the lag. */
function lagCell(records: number, row: ReaderState): Content {
  return [
    recordCount(records, row.at_most),
    phone.matches && !!row.waits_for_right_at && h("div.wait.warn", null, "waits for a right"),
  ];
}

interface ReaderRow extends ReaderState {
  readonly reader: string;
  readonly position: number;
  readonly behind: number;
  readonly missed: number;
  readonly forgettable: boolean;
  readonly movable: boolean;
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
    words("connected", "State", { width: "narrow", show: stateBadge }),
    figure("position", "Next offset", { as: exact }),
    figure("behind", "Records behind", { on: "phone", show: (row) => lagCell(row.behind, row) }),
    figure("missed", "Lost to retention", { on: "phone", tone: (row) => row.missed > 0 && "bad" }),
  ],
  more: (row) => [
    waitNote(row),
    row.movable && row.reader.startsWith("group:") && memberList(row.reader.slice("group:".length)),
  ],
  actions: ({ channel, reader, movable, forgettable, ...row }) => [
    movable && moveButton(channel, reader, pastWait(row)),
    forgettable && forgetButton(channel, reader),
  ],
};

interface GroupRow extends ReaderState {
  readonly group: string;
  readonly filter: string;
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
    words(undefined, "State", { width: "narrow", show: stateBadge }),
    figure("connected", "Members connected", {
      show: (row) => `${count(row.connected)} of ${count(row.members)}`,
    }),
    figure("inflight", "In progress"),
    figure("lag_records", "Records behind", {
      on: "phone",
      show: (row) => lagCell(row.lag_records, row),
    }),
    figure("lag_seconds", "Longest wait", {
      on: "phone",
      as: waited,
      tone: (row) => row.lag_seconds > 300 && "warn",
    }),
  ],
  more: (row) => [waitNote(row), memberList(`${row.group}/${row.filter}`)],
  actions: ({ channel, group, filter, members, ...row }) =>
    channel && [
      moveButton(channel, `group:${group}/${filter}`, pastWait(row)),
      members === 0 && forgetButton(channel, `group:${group}/${filter}`),
    ],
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
