import { type Content, h } from "../dom.ts";
import { actionButton, type Facts } from "../dialogs.ts";
import { bytes, duration, exact, fullTime, some } from "../figures.ts";
import { plotSection } from "../plots.ts";
import { feed, state, withQuery } from "../state.ts";
import { ago, badge, figure, type List, listSection, recordCount, words } from "../table.ts";

interface ClientRow {
  readonly client_id: string;
  readonly state: string;
  readonly online: boolean;
  readonly has_session: boolean;
  readonly disconnect_reason?: string;
  readonly user: string;
  readonly remote: string;
  readonly listener: string;
  readonly away_since_ms: number;
  readonly waiting: number;
  readonly behind: number;
  readonly at_most?: boolean;
  readonly unacknowledged: number;
  readonly subscriptions: number;
  readonly protocol: number;
  readonly expires_after: number;
}

interface ClientDetails {
  readonly connection: {
    readonly since: string;
    readonly keep_alive: number;
    readonly publishes: number;
    readonly bytes_received: number;
    readonly bytes_sent: number;
  } | null;
  readonly subscriptions: number;
  readonly filters: readonly { readonly filter: string; readonly qos: number }[] | null;
}

interface Traces {
  readonly traces: readonly { readonly client?: string; readonly seconds_left: number }[];
  readonly packets: readonly Readonly<Record<string, string | number | boolean>>[];
}

/** The broker refuses to start a trace while this many are running. */
const MOST_TRACES = 16;

const DISCONNECT_REASONS: Readonly<Record<string, string>> = {
  normal: "It disconnected",
  tcp_closed: "Its connection closed",
  keepalive_timeout: "It was silent for too long",
  kicked: "An operator or a stop of the broker ended its connection",
  not_authorized: "It lost or lacked a permission",
  internal_error: "Its connection ended with an error",
};

function detailsOf({ client_id, has_session }: ClientRow): ClientDetails | undefined {
  if (!has_session) return undefined;
  return feed<ClientDetails>(`client ${client_id}`, withQuery("sessions/client", { client_id }))
    .body;
}

function connectionFacts(row: ClientRow): Facts {
  const connection = detailsOf(row)?.connection;
  if (!connection) return [];
  const { since, keep_alive: keepAlive, publishes, bytes_received, bytes_sent } = connection;
  return [
    ["Connected since", [fullTime(since), h("span.quiet", null, " · ", ago(since))]],
    ["Keep Alive", keepAlive === 0 ? "off" : `${exact(keepAlive)} s`],
    ["From the client", `${bytes(bytes_received)}, ${some(publishes, "message")}`],
    ["To the client", bytes(bytes_sent)],
  ];
}

function filtersOf(row: ClientRow): Content {
  const { filters, subscriptions = 0 } = detailsOf(row) ?? {};
  if (!filters?.length) return undefined;
  const lines = filters.map(({ filter, qos }) => `QoS ${qos}  ${filter}`);
  if (subscriptions > filters.length) {
    lines.push(`… and ${exact(subscriptions - filters.length)} more`);
  }
  return [
    h("h3", { key: "filters title" }, "Filters"),
    h("pre", { key: "filters" }, lines.join("\n")),
  ];
}

function packetLine({ time, client: _, direction, type, ...fields }: Traces["packets"][number]) {
  const rest = Object.entries(fields).map(([name, value]) => `${name}=${value}`).join(" ");
  const clock = new Date(String(time)).toLocaleTimeString("en", { hourCycle: "h23" });
  return `${clock} ${String(direction).padEnd(3)} ${type ?? ""} ${rest}`;
}

/** Draws the traced packets of a client, newest first, and the button that starts or stops that. */
function traceOf(client: string): Content {
  const { body } = feed<Traces>("traces", "sessions/traces", { everyMs: 1_000 });
  if (body === undefined) return undefined;
  const running = body.traces.find((trace) => trace.client === client);
  const lines = body.packets.filter((packet) => packet.client === client).map(packetLine).reverse();
  const button = running
    ? actionButton({
      name: "stop-trace",
      label: "Stop trace",
      body: { client },
      question: `Stop the trace of ${client}?`,
      consequence: "The packets that were traced stay in the log.",
      done: () => "The trace has ended.",
    })
    : body.traces.length < MOST_TRACES && actionButton({
      name: "trace",
      label: "Start trace",
      body: { client },
      question: `Trace the packets of ${client}?`,
      consequence: "For five minutes, its packets appear here and in the log, without payloads.",
      done: () => "The trace is running.",
    });
  const left = running && h("span.count", null, `${duration(running.seconds_left)} left`);
  return [
    h("div.title", { key: "trace title" }, h("h2", null, "Trace", left), button),
    (running || lines.length > 0) &&
    h("pre", { key: "trace", id: "trace" }, lines.join("\n") || "No packet yet."),
  ];
}

const CLIENTS: List<ClientRow> = {
  id: "clients",
  title: "MQTT clients",
  route: "sessions/list",
  query: { offline: "true" },
  key: (row) => row.client_id,
  empty: "No client is connected, and no session is kept.",
  hint: "Name, user, address, slow, offline",
  columns: [
    words("client_id", "Client", { width: "wide" }),
    words("state", "State", {
      on: "phone",
      width: "narrow",
      show: (row) =>
        badge(row.state, row.state === "slow" ? "warn" : row.state === "connected" && "good"),
    }),
    words("user", "User"),
    words("remote", "Address"),
    figure("away_since_ms", "Went offline", { as: ago }),
    words(undefined, "Why", {
      on: "details",
      show: ({ disconnect_reason: reason = "" }) => DISCONNECT_REASONS[reason] ?? reason,
    }),
    figure("waiting", "Waiting messages"),
    figure("behind", "Records behind", { show: (row) => recordCount(row.behind, row.at_most) }),
    figure("unacknowledged", "Unacknowledged", { on: "details" }),
    figure("subscriptions", "Subscriptions", { on: "details" }),
    words("listener", "Listener", { on: "details" }),
    words(undefined, "Protocol", {
      on: "details",
      show: (row) => ({ 4: "MQTT 3.1.1", 5: "MQTT 5" }[row.protocol]),
    }),
    figure("expires_after", "Session is kept", {
      on: "details",
      show: (row) => row.has_session ? duration(row.expires_after) : "no",
    }),
  ],
  facts: connectionFacts,
  more: (row) => [filtersOf(row), traceOf(row.client_id)],
  actions: ({ client_id, online, has_session, waiting }) => [
    online && actionButton({
      name: "disconnect",
      label: "Disconnect",
      body: { client_id },
      question: `Disconnect ${client_id}?`,
      consequence:
        "It may connect again at once. Its session and its Will are treated as after a lost connection.",
      done: () => `${client_id} was disconnected.`,
    }),
    actionButton({
      name: "forget-session",
      label: "Forget",
      danger: true,
      body: { client_id },
      question: `Forget ${has_session ? "the session of " : ""}${client_id}?`,
      consequence: has_session
        ? `Its connection ends. Its subscriptions, its positions in channels and ${
          some(waiting, "waiting message")
        } are deleted for good.`
        : "It has no session. It leaves this list, and its state of presence is deleted.",
      done: () => `${has_session ? "The session of " : ""}${client_id} was forgotten.`,
    }),
  ],
};

interface ConnectionRow {
  readonly connection: string;
  readonly user: string;
  readonly client: string;
  readonly channels: number;
  readonly blocked: boolean;
}

const AMQP_CLIENTS: List<ConnectionRow> = {
  id: "connections",
  title: "AMQP connections",
  route: "sessions/amqp",
  key: (row) => row.connection,
  empty: "No AMQP client is connected.",
  columns: [
    words("connection", "Connection", { width: "wide" }),
    words("blocked", "State", {
      on: "phone",
      width: "narrow",
      show: (row) => row.blocked ? badge("blocked", "warn") : badge("connected", "good"),
    }),
    words("user", "User"),
    words("client", "Client"),
    figure("channels", "Channels"),
  ],
  more: ({ connection }) => traceOf(connection),
  actions: ({ connection }) =>
    actionButton({
      name: "disconnect-amqp",
      label: "Disconnect",
      body: { connection },
      question: `Disconnect ${connection}?`,
      consequence:
        "Its unacknowledged messages return to their queues. Its exclusive queues are deleted.",
      done: () => `${connection} was disconnected.`,
    }),
};

export function clientsView(): Content {
  return [
    listSection(CLIENTS),
    state.me.amqp && listSection(AMQP_CLIENTS),
    plotSection(["connected", "away", "queued", "dropped"]),
  ];
}

interface RefusalRow {
  readonly client_id: string;
  readonly user: string;
  readonly address: string;
  readonly what: string;
  readonly topic: string;
  readonly detail: string;
  readonly reason: string;
  readonly last_seen: string;
  readonly count: number;
}

const REFUSED: List<RefusalRow> = {
  id: "refused",
  title: "Refused",
  about: "The last hundred refusals. Repeats are counted in one row.",
  route: "refused/list",
  key: (row) =>
    JSON.stringify([row.client_id || row.address, row.user, row.what, row.topic, row.reason]),
  empty: "No client was refused since the broker started.",
  columns: [
    words("client_id", "Client", {
      show: (row) => row.client_id || row.address.replace(/:\d+$/, ""),
    }),
    words("address", "Address"),
    words("user", "User", { width: "narrow" }),
    words("what", "What", { width: "narrow" }),
    words("topic", "Topic"),
    words("detail", "Why", { on: "phone", kind: "sentence", width: "wide" }),
    words("reason", "Counted as", { on: "details" }),
    figure("count", "Times"),
    figure("last_seen", "Last time", { as: ago }),
  ],
};

export function refusedView(): Content {
  return [listSection(REFUSED), plotSection(["refused"])];
}
