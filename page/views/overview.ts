import { errorText } from "../closed.ts";
import { type Content, h } from "../dom.ts";
import { maySave } from "../edits.ts";
import { bytes, duration } from "../figures.ts";
import { pinnedPlots } from "../plot/pins.ts";
import { plotSection, type Problem, statusFeed } from "../plots.ts";
import { type Query, state, withQuery } from "../state.ts";
import { badge, figure, type List, listSection, words } from "../table.ts";
import { firingAlerts } from "./alerts.ts";
import { deleteNowButton } from "./delayed_deletion.ts";
import { memorySections } from "./memory.ts";
import { copyButtons } from "./missing_file.ts";
import { recentTopics } from "./topics.ts";

/**
 * Returns the view in which a problem can be fixed, and the query that selects the affected item.
 */
export function remedyOf({ kind, subject }: Problem): readonly [view: string, query?: Query] {
  const name = subject || undefined;
  // The tabs ask this before `me` has answered.
  const isSavedRule = state.me && maySave() && !state.me.alert_rules?.names.includes(subject);
  const remedies: Record<string, readonly [string, Query?]> = {
    misfit: ["tables", { table: name }],
    missed_birth: ["tables"],
    bridge: ["bridges"],
    bridge_loss: ["bridges"],
    falling_behind: ["bridges"],
    reader_passed: ["readers", { "readers.filter": name }],
    records_lost: ["readers", { "lost.filter": name }],
    group: ["readers", { "groups.filter": name }],
    dead_letters: ["queues", name ? { queue: name } : { "queues.sort": "-open_dead_letters" }],
    no_worker: ["queues", name ? { queue: name } : { "queues.sort": "-depth" }],
    no_consumer: ["queues", name ? { amqp: name } : { "amqp.sort": "-ready" }],
    missed: ["queues", { "amqp.sort": "-missed" }],
    suspended_binding: ["queues", { "suspended.filter": name }],
    control_character: ["topics", { topic: name }],
    former_channel: ["channels"],
    delayed_deletion: [/^(table|rollup):/.test(subject) ? "tables" : "channels"],
    former_bridge: ["bridges"],
    missing_channel_rule: ["refused"],
    restart_needed: ["overview"],
    users: ["users"],
    certificate: ["refused"],
    login_back_end: ["refused"],
    tokens: ["refused"],
    presence: ["clients"],
    client_id: ["clients", { "clients.filter": name }],
    duplicate_gateway: ["gateways"],
    gateways: ["gateways"],
    edits_file: ["saved"],
    reload: ["overview"],
    rule_unmatched: [isSavedRule ? "saved" : "tables"],
    rule_flapping: [isSavedRule ? "saved" : "tables"],
    slow: ["clients"],
    dropped: ["clients", { "clients.sort": "-waiting" }],
    subscriber_loss: ["clients", { "clients.sort": "-waiting" }],
    refused: ["refused", { "refused.filter": name }],
  };
  return remedies[kind] ?? ["storage"];
}

function problemLines(): Content {
  const { body, error } = statusFeed();
  if (state.gone) {
    return h(
      "li.empty",
      null,
      "What needs attention is not known while the broker does not answer.",
    );
  }
  if (error || !body) return h("li.empty", null, error ? errorText(error) : "Reading…");
  if (body.problems.length === 0) return h("li.well", null, "Nothing needs attention.");
  return body.problems.map((problem) => {
    const { kind, subject, severity, text } = problem;
    return h(
      "li",
      { key: kind + subject },
      h(
        "a",
        // The command in this text must be selectable, which a link's text is not.
        kind === "missing_database" ? null : { href: `#${withQuery(...remedyOf(problem))}` },
        badge(severity, severity === "critical" ? "bad" : "warn"),
        h("span", null, text),
      ),
      kind === "edits_file" && copyButtons(),
      kind === "delayed_deletion" && deleteNowButton(problem),
    );
  });
}

export function overviewView(): Content {
  const { alerts_by_rule: alerts, problems } = statusFeed().body ?? {};
  return [
    firingAlerts(),
    (state.gone || !alerts || problems?.length !== 0) && h(
      "section",
      { "aria-label": "Needs attention" },
      (state.gone || statusFeed().body?.problems.length !== 0) &&
        h("h2.title", null, "Needs attention"),
      h("ul.panel", { id: "problems" }, problemLines()),
    ),
    pinnedPlots(),
    recentTopics(),
    plotSection([
      "publishes",
      "deliveries",
      "connected",
      "refused",
      "queued",
      "dropped",
      "behind",
      "jobs",
      "bytes_in",
      "bytes_out",
      "memory",
      "disk_free",
    ]),
  ];
}

interface ProviderRow {
  readonly provider: string;
  readonly type: string;
  readonly bytes: number;
  readonly max_bytes: number;
  readonly disk_free: number;
  readonly commits: number;
  readonly waiting: number;
  readonly unflushed_seconds: number;
  readonly errors: number;
  readonly flush_failing: boolean;
  /** These are absent without scheduled backups. */
  readonly backup_file?: string | null;
  readonly backup_age_seconds?: number | null;
  readonly backup_failing?: boolean;
}

function lastBackup({ type, backup_file: file, backup_age_seconds: age }: ProviderRow): string {
  if (file === undefined) return type === "sqlite" ? "not set up" : "–";
  if (file === null) return "none yet";
  return typeof age === "number" ? `${duration(age)} ago` : "age unknown";
}

const PROVIDERS: List<ProviderRow> = {
  id: "storage",
  title: "Storage",
  route: "overview/providers",
  key: (row) => row.provider,
  columns: [
    words("provider", "Provider"),
    words("type", "Type", { width: "narrow" }),
    figure("bytes", "Size", {
      on: "phone",
      as: bytes,
      tone: (row) => row.max_bytes > 0 && row.bytes > 0.85 * row.max_bytes && "bad",
    }),
    figure(undefined, "Limit", { show: (row) => bytes(row.max_bytes || undefined) }),
    figure("disk_free", "Disk left", { on: "phone", as: bytes }),
    figure(undefined, "Last good backup", {
      show: lastBackup,
      tone: (row) => row.backup_failing === true && "bad",
    }),
    words(undefined, "Backup file", { on: "details", show: (row) => row.backup_file ?? "–" }),
    figure("commits", "Commits"),
    figure("waiting", "Waiting to be written"),
    figure("unflushed_seconds", "Not synced for", {
      as: (age) => age ? `${age.toFixed(2)} s` : "–",
      tone: (row) => row.flush_failing && "bad",
    }),
    figure("errors", "Errors", { tone: (row) => row.errors > 0 && "warn" }),
  ],
};

export function storageView(): Content {
  return [
    listSection(PROVIDERS),
    plotSection(["stored", "disk_free", "memory"]),
    memorySections(),
  ];
}
