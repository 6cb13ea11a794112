import { actionButton } from "../dialogs.js";
import { duration, some } from "../figures.js";
import { plotSection } from "../plots.js";
import { state } from "../state.js";
import { ago, badge, figure, listSection, words } from "../table.js";

const CLIENTS = {
  id: "clients",
  title: "MQTT clients",
  route: "sessions/list",
  key: (row) => row.client_id,
  empty: "No client is connected, and no session is kept.",
  hint: "Name, user, address, slow, away",
  columns: [
    words("client_id", "Client", { width: "wide" }),
    words("state", "State", {
      on: "phone",
      width: "narrow",
      show: (row) => badge(row.state, { slow: "warn", connected: "good" }[row.state]),
    }),
    words("user", "User"),
    words("remote", "Address"),
    figure("away_since_ms", "Left", { as: ago }),
    figure("waiting", "Waiting messages"),
    figure("behind", "Records behind"),
    figure("unacknowledged", "Unacknowledged", { on: "details" }),
    figure("subscriptions", "Subscriptions", { on: "details" }),
    words("listener", "Listener", { on: "details" }),
    words(undefined, "Protocol", {
      on: "details",
      show: (row) => ({ 4: "MQTT 3", 5: "MQTT 5" }[row.protocol]),
    }),
    figure("expires_after", "Session is kept", { on: "details", as: duration }),
  ],
  actions: ({ client_id, state, waiting }) => [
    state !== "away" && actionButton({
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
      question: `Forget the session of ${client_id}?`,
      consequence: `Its connection ends. Its subscriptions, its positions in channels and ${
        some(waiting, "waiting message")
      } are deleted for good.`,
      done: () => `The session of ${client_id} was forgotten.`,
    }),
  ],
};

const AMQP_CLIENTS = {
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

export function clientsView() {
  return [
    listSection(CLIENTS),
    state.me.amqp && listSection(AMQP_CLIENTS),
    plotSection(["connected", "away", "queued", "dropped"]),
  ];
}

const REFUSED = {
  id: "refused",
  title: "Refused",
  about: "The last hundred refusals. Repeats are counted in one row.",
  route: "refused/list",
  key: (row) => JSON.stringify([row.client_id, row.user, row.what, row.topic, row.reason]),
  empty: "No client was refused since the start.",
  columns: [
    words("client_id", "Client"),
    words("user", "User", { width: "narrow" }),
    words("what", "What", { width: "narrow" }),
    words("topic", "Topic"),
    words("detail", "Why", { on: "phone", kind: "sentence", width: "wide" }),
    words("reason", "Counted as", { on: "details" }),
    figure("count", "Times"),
    figure("last_seen", "Last", { as: ago }),
  ],
};

export function refusedView() {
  return [listSection(REFUSED), plotSection(["refused"])];
}
