// The view of one channel's records, newest first.
import { closedView, code, errorText, MESSAGES } from "../closed.ts";
import { type Facts, showDetails } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import {
  bytes,
  exact,
  fullTime,
  localTime,
  type Payload,
  payloadText,
  wholePayload,
} from "../figures.ts";
import { ONE_PAYLOAD, payloadView } from "../payload.ts";
import { type PositionChoice, positionFields, positionText } from "../position.ts";
import { feed, phone, place, type Query, setQuery, state, withQuery } from "../state.ts";
import { badge, plainTable, trail, waiting } from "../table.ts";
import { moveButton } from "./move_reader.ts";

interface ChannelRecord extends Payload {
  readonly offset: number;
  readonly id: string;
  readonly topic: string;
  readonly time?: number;
  /** Only dead letters have it. */
  readonly died_at?: number;
  readonly expires_at?: number;
  readonly qos: number;
  readonly retain: boolean;
  readonly publisher: string;
  readonly bytes: number;
  /** Only the answer for one record has them. */
  readonly properties?: { readonly user_properties?: readonly (readonly [string, string])[] };
}

interface ChannelPage {
  readonly channel: string;
  readonly type: string;
  readonly dead_letters_of?: string;
  readonly floor: number;
  readonly end: number;
  readonly rows: readonly ChannelRecord[];
  /** The record that a jump has led to. It is null if there is none from there on. */
  readonly found?: number | null;
  readonly older: number | null;
  readonly newer: number | null;
  readonly complete: boolean;
}

const ROWS = 20;
const LONGEST_IN_URL = 500;

const PROPERTY_NAMES: Readonly<Record<string, string>> = {
  content_type: "Content Type",
  response_topic: "Response Topic",
  correlation_data: "Correlation Data (base64)",
  payload_format_indicator: "Payload Format Indicator",
  message_expiry_interval: "Seconds until it expires",
};

export function recordsAddress(channel: string, at?: number): string {
  return withQuery("#channels", { channel, at });
}

function turn(to: Query): void {
  setQuery({ at: undefined, before: undefined, from: undefined, ...to });
}

function recordFacts(record: ChannelRecord): Facts {
  const { topic, time, expires_at: expiresAt, publisher, qos, retain, id, properties } = record;
  const { user_properties: _, ...standard } = properties ?? {};
  return [
    ["Topic", h("a", { href: withQuery("#topics", { topic }) }, topic)],
    ["Received", time && fullTime(time)],
    ["Died", record.died_at && fullTime(record.died_at)],
    ["Expires", expiresAt && fullTime(expiresAt)],
    ["Publisher", publisher],
    ["QoS", qos],
    ["Retain flag", retain ? "set" : "not set"],
    ["Size", bytes(record.bytes)],
    ["Id", id],
    ...Object.entries(standard).map(([name, value]) =>
      [PROPERTY_NAMES[name] ?? name, String(value)] as const
    ),
  ];
}

function showRecord({ channel, type }: ChannelPage, row: ChannelRecord): void {
  // Values are stored by topic, so the topic saves a search.
  const filter = type === "latest" && row.topic.length <= LONGEST_IN_URL ? row.topic : undefined;
  const route = withQuery("messages/channel", { channel, offset: row.offset, filter });
  showDetails(`Record ${exact(row.offset)} of ${channel}`, () => {
    const { body, error } = feed<ChannelPage>(route, route, ONE_PAYLOAD);
    const record = body?.rows[0] ?? row;
    const pairs = record.properties?.user_properties;
    return {
      facts: recordFacts(record),
      more: [
        error && h("p.failure", { role: "alert" }, errorText(error)),
        h("h3", null, "Payload"),
        payloadView(record, wholePayload, "payload"),
        body && record.payload_cut &&
        h("p.about", null, "This is only the start. ", code("saguin --export"), " writes it all."),
        pairs && [
          h("h3", null, "User Properties"),
          h("pre", null, pairs.map(([name, value]) => `${name}: ${value}`).join("\n")),
        ],
      ],
      buttons: type === "append" && moveButton(channel, undefined, row.offset),
    };
  });
}

let jump: PositionChoice | undefined;

function controls(filter: string): Content {
  const choice = jump ??= { kind: "time", time: localTime(state.me.now_ms), offset: "" };
  const at = positionText(choice);
  const onsubmit = (event: Event) => {
    event.preventDefault();
    if (at !== undefined) turn({ at });
  };
  return h(
    "div.finder",
    null,
    h("input", {
      type: "search",
      name: "filter",
      value: filter,
      placeholder: "A topic, or a filter: plant/+/state",
      "aria-label": "Topic filter",
      autocapitalize: "off",
      spellcheck: "false",
      oninput: ({ target }: FieldEvent) =>
        turn({ filter: target.value || undefined, at: place().query.get("at") ?? undefined }),
    }),
    h(
      "form.position",
      { onsubmit },
      h("span.quiet", null, "Jump to"),
      positionFields(choice, ["time", "offset"]),
      h("button", { disabled: at === undefined }, "Go"),
    ),
  );
}

/** Says why the page does not show what was asked for. */
function remark({ type, found, floor, complete }: ChannelPage, at = ""): Content {
  if (!complete) {
    return type === "latest"
      ? "The channel has too many values to read at once, so some are missing. Give a narrower filter."
      : "The search stopped, because it took too long. Older and Newer go on from where it stopped.";
  }
  if (found === null) return at !== "-1" && "No record is at that position or after it.";
  if (!/^[1-9]\d*$/.test(at) || found === undefined || found === Number(at)) return undefined;
  return Number(at) < floor
    ? `The records below offset ${exact(floor)} have been deleted.`
    : `Record ${exact(Number(at))} is gone or does not match. The next one is marked.`;
}

function recordTable(page: ChannelPage, filtered: boolean): Content {
  const wide = !phone.matches;
  const open = (row: ChannelRecord) =>
    h("button.plain.name", {
      "aria-current": row.offset === page.found && "location",
      onclick: () => showRecord(page, row),
    }, exact(row.offset));
  const when = ({ time, died_at: at = time }: ChannelRecord) => at ? fullTime(at) : "–";
  const topic = (row: ChannelRecord) => h("div", { title: row.topic }, row.topic);
  const empty = filtered
    ? "No record here matches. A filter is a whole topic, in which + stands for one level and # for the rest."
    : "There is no record here.";
  return plainTable(page.rows, empty, [
    ["Offset", "offset", open],
    wide && [page.dead_letters_of ? "Died" : "Received", "time", when],
    wide && ["Topic", "words", topic],
    wide && ["Payload", "payload", payloadText],
    wide && ["Size", "number", (row) => bytes(row.bytes)],
    !wide && ["Record", "stacked", (row) => [
      h("div.quiet", null, page.dead_letters_of ? `Died ${when(row)}` : when(row)),
      topic(row),
      h("div.payload", null, payloadText(row)),
    ]],
  ]);
}

function recordPager({ older, newer }: ChannelPage, isNewest: boolean): Content {
  const button = (label: string, enabled: boolean, to: Query) =>
    h("button", { disabled: !enabled, onclick: () => turn(to) }, label);
  return h(
    "div.pager",
    null,
    button("Newest", !isNewest, {}),
    button("Newer", newer !== null, { from: newer! }),
    button("Older", older !== null, { before: older! }),
    button("Oldest", older !== null, { from: 1 }),
  );
}

export function recordsView(channel: string): Content {
  if (!state.me.messages) {
    return [trail("Channels", channel), closedView("The records are closed to you", MESSAGES)];
  }
  const { filter, at, before, from } = Object.fromEntries(place().query);
  const route = withQuery("messages/channel", { channel, filter, at, before, from, limit: ROWS });
  const answer = feed<ChannelPage>(`records ${channel}`, route);
  const { body, error } = answer;
  const queue = body?.type === "queue" ? channel : body?.dead_letters_of;
  // Until the new answer arrives, the old one stays, and a remark on it could be wrong.
  const note = body && answer.answered === route && remark(body, at);
  return [
    trail("Channels", channel, [
      body && badge(body.dead_letters_of ? "dead letters" : body.type, "good"),
      queue && h("a.badge.good", { href: withQuery("#queues", { queue }) }, `queue ${queue} ›`),
      body?.type === "append" &&
      h(
        "a.badge.good",
        { href: withQuery("#readers", { "readers.filter": channel }) },
        "readers ›",
      ),
    ]),
    h(
      "section.list",
      { key: "records", id: "channel-records", "aria-label": "Records" },
      controls(filter ?? ""),
      note && h("p.about", { key: "note", role: "status" }, note),
      h(
        "div.panel",
        { key: "rows", "aria-busy": String(answer.answered !== route && !error) },
        (!body || error?.status) && waiting(answer),
        body && [recordTable(body, !!filter), recordPager(body, !(at || before || from))],
      ),
    ),
  ];
}
