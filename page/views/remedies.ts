// Says where each of the broker's problems can be fixed.
import type { Problem } from "../plots.ts";
import { type Query, withQuery } from "../state.ts";

type ProblemName = Pick<Problem, "kind" | "subject">;
type Remedy = readonly [view: string, query?: Query];

/** @param subject names what a deletion is about, as in `table:climate` or `sessions` */
function placeOfData(subject: string): Remedy {
  const [kind, table] = subject.split(":");
  const places: Record<string, Remedy> = {
    table: ["tables", { table }],
    rollup: ["tables"],
    buffer: ["bridges"],
    sessions: ["clients"],
  };
  return subject === "retained" ? ["topics"] : places[kind] ?? ["channels"];
}

/**
 * Returns the view in which a problem can be fixed, and the query that selects the affected item.
 */
export function remedyOf({ kind, subject }: ProblemName): Remedy {
  const name = subject || undefined;
  const remedies: Record<string, Remedy> = {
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
    lost_jobs: ["queues", { queue: name }],
    outdated_values: ["channels"],
    delayed_deletion: placeOfData(subject),
    early_deletion: placeOfData(subject),
    room_needed: placeOfData(subject),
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
    rule_unmatched: ["alerts"],
    rule_flapping: ["alerts"],
    slow: ["clients"],
    dropped: ["clients", { "clients.sort": "-waiting" }],
    subscriber_loss: ["clients", { "clients.sort": "-waiting" }],
    refused: ["refused", { "refused.filter": name }],
  };
  return remedies[kind] ?? ["storage"];
}

export function remedyLink(problem: ProblemName): string {
  return `#${withQuery(...remedyOf(problem))}`;
}

/** Reads the `topic` of one of the broker's own alerts. A very long subject has become a hash. */
export function problemOfAlert(topic: string): ProblemName {
  const [kind, level = ""] = topic.split("/");
  const isNamed = level !== "process" && !level.startsWith("%sha256-");
  return { kind, subject: isNamed ? decodeURIComponent(level) : "" };
}
