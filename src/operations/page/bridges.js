import { byId, count, duration, visible } from "./figures.js";
import { Table } from "./table.js";

/** A value that a newer one replaced is no loss. */
function bridgeDrops({ unsent, unstored }) {
  return [...Object.entries(unsent), ...Object.entries(unstored)]
    .filter(([cause, number]) => number > 0 && cause !== "superseded")
    .map(([cause, number]) => `${count(number)} ${cause.replaceAll("_", " ")}`).join(", ");
}

const bridgesTable = new Table(byId("bridges-table"), [
  { label: "Bridge", show: ({ name }) => name },
  { label: "Peer", className: "wordy", show: ({ peer }) => visible(peer) },
  {
    label: "State",
    show: ({ state, state_seconds, reason }) => ({
      text: `${state} for ${duration(state_seconds)}`,
      className: reason === null ? "" : "warn-text",
    }),
  },
  { label: "Waiting", number: true, show: ({ lag_records }) => count(lag_records) },
  {
    label: "Oldest",
    number: true,
    show: ({ lag_seconds }) => lag_seconds < 1 ? "–" : duration(Math.round(lag_seconds)),
  },
  { label: "Sent", number: true, show: ({ sent }) => count(sent) },
  { label: "Received", number: true, show: ({ received }) => count(received) },
  { label: "Retries", number: true, show: ({ retries }) => count(retries) },
  { label: "Dropped", className: "wordy", show: (bridge) => bridgeDrops(bridge) || "–" },
  {
    label: "Reason",
    className: "wordy",
    show: ({ reason, last_drop }) => visible(reason ?? last_drop ?? "–"),
  },
]);

export function showBridges({ bridges }) {
  byId("bridges").hidden = byId("bridges-link").hidden = bridges === undefined;
  bridgesTable.show(bridges ?? [], ({ name }) => name, "No bridges.");
}

/** Rows of the list of problems. */
export function bridgeProblems(bridges = []) {
  return bridges.flatMap((bridge) => {
    const { name, state, connected, reason } = bridge;
    const drops = bridgeDrops(bridge);
    return [
      reason && ["bad", `Bridge ${name} is ${connected ? "held" : state}: ${visible(reason)}`],
      drops && ["warn", `Bridge ${name} has dropped records since the start: ${drops}`],
    ].filter(Boolean).map((problem) => [...problem, "#bridges"]);
  });
}
