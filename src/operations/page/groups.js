import { byId, count, duration, visible, write } from "./figures.js";
import { Table } from "./table.js";

/** As in the alert SaguinGroupLags. */
const GROUP_LATE_SECONDS = 300;

const groupsTable = new Table(byId("groups-table"), [
  { label: "Group", className: "text", show: ({ group }) => visible(group) },
  { label: "Filter", className: "text", show: ({ filter }) => visible(filter) },
  { label: "Channel", show: ({ channel }) => channel ?? "–" },
  {
    label: "Connected",
    number: true,
    show: ({ connected, members }) => `${count(connected)} of ${count(members)}`,
  },
  { label: "Behind", number: true, show: (row) => count(row.lag_records) },
  {
    label: "Oldest",
    number: true,
    show: ({ lag_seconds: seconds }) => ({
      text: seconds < 1 ? "–" : duration(Math.round(seconds)),
      className: seconds > GROUP_LATE_SECONDS ? "warn-text" : "",
    }),
  },
  {
    label: "With a member",
    number: true,
    show: ({ inflight }) => inflight === null ? "" : count(inflight),
  },
]);

export function showGroups({ groups = [], groups_total: total = 0 }) {
  byId("groups").hidden = byId("groups-link").hidden = total === 0;
  write(
    byId("groups-count"),
    total > groups.length ? `${count(groups.length)} of ${count(total)}` : count(total),
  );
  groupsTable.show(groups, (row) => `${row.channel} ${row.group}/${row.filter}`, "No groups.");
}

/** Rows of the list of problems. */
export function groupProblems(groups = []) {
  return groups.filter((row) => row.lag_seconds > GROUP_LATE_SECONDS).slice(0, 5).map((row) => [
    "warn",
    `Group ${visible(row.group)} is ${duration(Math.round(row.lag_seconds))} behind` +
    (row.connected === 0 ? ", and no member is connected" : ""),
    "#groups",
  ]);
}
