// The view of one topic: its last message, its plot and its stored records.
import { type Curve, curveFor } from "../chart.ts";
import {
  actionButton,
  exportButton,
  factList,
  type Facts,
  showDetails,
  snippet,
} from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import {
  bytes,
  exact,
  fullTime,
  measured,
  type Payload,
  payloadText,
  wholePayload,
} from "../figures.ts";
import { feed, phone, place, setQuery, state, withQuery } from "../state.ts";
import { ago, badge, cursorPager, plainTable, trail, waiting } from "../table.ts";
import { chosenRange, fieldChoice, rangeControls, shownRange, timePlot } from "../time_plot.ts";

interface TopicMessage extends Payload {
  readonly at: string;
  readonly bytes: number;
  readonly qos: number;
  readonly retain: boolean;
  readonly publisher: string;
}

interface Topic {
  readonly topic: string;
  readonly channel: string | null;
  readonly channel_type: string | null;
  readonly publishable: boolean;
  readonly has_retained: boolean;
  readonly messages: number;
  readonly message: TopicMessage | null;
  readonly numbers: readonly [name: string, value: number][];
  readonly first_to_plot: string | null;
}

interface Series {
  readonly field: string | null;
  readonly fields: readonly string[];
  readonly records: number;
  readonly count: number;
  readonly min?: number;
  readonly max?: number;
  readonly avg?: number;
  readonly thinned: boolean;
  readonly complete: boolean;
  readonly times: readonly number[];
  readonly values: readonly number[];
}

type TopicRecord = TopicMessage & { readonly offset: number };

export function publishButton(topic: string, payload = ""): Content {
  return actionButton({
    name: "publish",
    label: "Publish",
    body: { topic, payload, qos: 1, retain: false },
    fields: [
      { name: "topic", label: "Topic" },
      { name: "payload", label: "Payload", lines: 5 },
      { name: "qos", label: "QoS", choices: [0, 1, 2] },
      { name: "retain", label: "Retain" },
    ],
    question: "Publish a message",
    consequence: "Subscribers and channels receive it like a message from a device.",
    done: () => "The message was published.",
  });
}

function messageFacts({ at, publisher, qos, retain, bytes: size }: TopicMessage): Facts {
  return [
    ["Received", [fullTime(at), h("span.quiet", null, " · ", ago(at))]],
    ["Publisher", publisher || "not an MQTT client"],
    ["QoS", qos],
    ["Retain flag", retain ? "set" : "not set"],
    ["Size", bytes(size)],
  ];
}

function lastMessage({ message }: Topic): Content {
  return h(
    "section",
    { key: "message", id: "message", "aria-label": "Last message" },
    h("div.title", null, h("h2", null, "Last message")),
    message === null ? h("p.panel.empty", null, "The topic has no message yet.") : h(
      "div.panel.message",
      null,
      h("pre", null, wholePayload(message)),
      factList(messageFacts(message)),
    ),
    message?.payload_cut &&
      h(
        "p.about",
        null,
        "The broker kept only the start of this payload. The next one appears whole.",
      ),
  );
}

function storedPlot({ topic, first_to_plot: first }: Topic): Content {
  const field = place().query.get("field") ?? first ?? undefined;
  const asked = withQuery("messages/series", { topic, field, ...chosenRange() });
  const answer = feed<Series>(`series ${topic}`, asked);
  const { body } = answer;
  const note = body?.complete === false
    ? "Time ran out, so the end of this range is missing. Choose a shorter range."
    : body?.thinned
    ? "The plot is thinned and keeps every peak. Drag over the plot to zoom in."
    : "Drag over the plot to zoom in.";
  const nothing = body?.records === 0
    ? "The channel has no record of this topic in this range."
    : "The records in this range have no number to plot.";
  return [
    h("div.title", null, fieldChoice(body?.fields ?? [], body?.field), rangeControls()),
    h(
      "div.panel.large",
      null,
      !body ? waiting(answer) : body.count === 0 ? h("p.empty", null, nothing) : timePlot({
        field: body.field!,
        curve: curveFor(body, () => ({ ...body, ...shownRange(body.times) })),
        figures: [
          ["min", measured(body.min)],
          ["mean", measured(body.avg)],
          ["max", measured(body.max)],
          ["values", exact(body.count)],
        ],
        zooms: true,
      }),
    ),
    !!body?.count && h("p.about", null, note),
  ];
}

/** The largest number of messages that the plot of a topic without history keeps. */
const MOST_LIVE_POINTS = 3_600;

/** The messages that the page has seen of the open topic, if no channel stores the topic. */
let live = { topic: "", messages: -1, points: [] as [time: number, Map<string, number>][] };
let liveCurve: { key: string; curve: Curve } | undefined;

function livePlot({ topic, messages, message, numbers, first_to_plot: first }: Topic): Content {
  if (live.topic !== topic) live = { topic, messages: -1, points: [] };
  if (message && live.messages !== messages && numbers.length > 0) {
    const time = Math.max(Date.parse(message.at), (live.points.at(-1)?.[0] ?? 0) + 1);
    live.points = [...live.points.slice(-MOST_LIVE_POINTS), [time, new Map(numbers)]];
  }
  live.messages = messages;
  const fields = [...new Set(live.points.flatMap(([, each]) => [...each.keys()]))];
  const field = fields.find((name) => name === (place().query.get("field") ?? first)) ?? fields[0];
  if (field === undefined) return undefined;
  const key = JSON.stringify([topic, field, messages]);
  if (liveCurve?.key !== key) {
    const points = live.points.filter(([, each]) => each.has(field));
    const times = points.map(([time]) => time);
    const values = points.map(([, each]) => each.get(field)!);
    liveCurve = { key, curve: { times, values, ...shownRange(times) } };
  }
  return [
    h(
      "div.title",
      null,
      fieldChoice(fields, field),
      h("span.quiet", null, "Live, since you opened this topic"),
    ),
    h(
      "div.panel.large.live",
      null,
      timePlot({ field, curve: liveCurve.curve, figures: [], zooms: false }),
    ),
  ];
}

/** Says how to make the broker use the configuration lines that follow. */
function howToApply(): Content {
  const code = (text: string) => h("code", null, text);
  return state.me.config_file
    ? ["Merge these lines into the configuration file, and send the broker ", code("SIGHUP"), "."]
    : [
      "Save these lines as ",
      code("saguin.yaml"),
      ", and start again with ",
      code("saguin -c saguin.yaml"),
      ".",
    ];
}

/** Explains how to store the history of a topic that no channel holds. */
function keepHistory({ topic }: Topic): Content {
  const filter = topic.includes("/") ? `${topic.split("/")[0]}/#` : topic;
  const yaml = `channels:\n  history:\n    type: append\n    filter: ${JSON.stringify(filter)}\n` +
    "    retention_period: 30d\n";
  return h(
    "section.panel.advice",
    { key: "advice", id: "keep-history" },
    h("h2", null, "Keep the history of this topic"),
    h(
      "p",
      null,
      "No channel stores this topic yet. With a channel, this page plots last week and exports it. ",
      howToApply(),
    ),
    snippet(yaml),
  );
}

function showRecord(topic: string, row: TopicRecord): void {
  showDetails(`Record ${exact(row.offset)}`, () => {
    const asked = withQuery("messages/records", { topic, offset: row.offset });
    const { body } = feed<{ rows: TopicRecord[] }>(asked, asked, { everyMs: Infinity });
    return { facts: messageFacts(row), more: h("pre", null, wholePayload(body?.rows[0] ?? row)) };
  });
}

function storedRecords({ topic }: Topic): Content {
  const before = place().query.get("before") ?? undefined;
  const answer = feed<{ rows: TopicRecord[]; next: number | null }>(
    `records ${topic}`,
    withQuery("messages/records", { topic, ...chosenRange(), before, limit: 10 }),
  );
  const { body } = answer;
  const wide = !phone.matches;
  return h(
    "section.list",
    { key: "records", id: "records-list", "aria-label": "Stored records" },
    h(
      "div.title",
      null,
      h("h2", null, "Stored records"),
      !!body?.rows.length &&
        exportButton(withQuery("messages/csv", { topic, ...chosenRange() }), topic),
    ),
    h(
      "div.panel",
      null,
      !body ? waiting(answer) : plainTable(body.rows, "There is no record in this range.", [
        [
          "Received",
          "time",
          (row) =>
            h("button.plain.name", { onclick: () => showRecord(topic, row) }, fullTime(row.at)),
        ],
        ["Payload", "payload", payloadText],
        wide && ["Publisher", "time", (row) => row.publisher],
        wide && ["QoS", "number", (row) => row.qos],
        wide && ["Offset", "number", (row) => exact(row.offset)],
      ]),
      body && cursorPager(before, body.next, (to) => setQuery({ before: to })),
    ),
  );
}

function showSuggestion(topic: string): void {
  showDetails("Copy this topic into a table", () => {
    const asked = withQuery("messages/suggestion", { topic });
    const answer = feed<{ yaml: string; left_out: string[] }>(asked, asked, { everyMs: Infinity });
    const { body } = answer;
    return {
      more: !body ? waiting(answer) : [
        h(
          "p",
          null,
          "This ingest route fits the topic's recent payloads. ",
          howToApply(),
          " To include other devices, put + in place of the device's name.",
        ),
        snippet(body.yaml),
        body.yaml.includes("time_zone: UTC") &&
        h(
          "p.about",
          null,
          "The device sends times without a zone. Replace UTC by the device's zone.",
        ),
        body.left_out.length > 0 &&
        h(
          "p.about",
          null,
          `These fields get no column, and stay in the column doc: ${body.left_out.join(", ")}`,
        ),
      ],
    };
  });
}

function buttons({ topic, message, publishable, has_retained: hasRetained, channel_type }: Topic) {
  const isText = message?.payload_encoding === "text" && !message.payload_cut;
  return [
    message && h("button", { onclick: () => showSuggestion(topic) }, "Suggest a table"),
    publishable && publishButton(topic, isText ? message.payload : ""),
    publishable && hasRetained && actionButton({
      name: "delete-retained",
      label: channel_type === "latest" ? "Delete value" : "Delete retained",
      danger: true,
      body: { topic },
      question: `Delete the retained value of ${topic}?`,
      consequence:
        "The broker publishes an empty retained message. Current subscribers receive it.",
      done: () => "The retained value was deleted.",
    }),
  ];
}

export function topicView(topic: string): Content {
  const answer = feed<Topic>(`topic ${topic}`, withQuery("messages/last", { topic }), {
    everyMs: 1_000,
  });
  const { body } = answer;
  const stored = body?.channel_type === "append";
  const plot = body && (stored ? storedPlot(body) : livePlot(body));
  return [
    trail("Topics", topic, [
      body?.channel && badge(`${body.channel_type} channel ${body.channel}`, "good"),
      body?.has_retained && badge("retained", "good"),
    ], body && buttons(body)),
    !body && waiting(answer),
    plot && h("section", { key: "plot", id: "plot", "aria-label": "Plot" }, plot),
    body?.channel === null && body.publishable && keepHistory(body),
    body && lastMessage(body),
    stored && storedRecords(body),
  ];
}
