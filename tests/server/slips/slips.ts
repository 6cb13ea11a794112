/** The configuration of a site, and the slips that an operator can make in it. */

/** No period is short enough to end while a test runs. The defaults are shorter than the data's age. */
export const configurationWith = (peerPort: number) => ({
  broker: "retained: {retention_period: 300d}",
  channels: `log: {type: append, filter: events/#, retention_period: 301d, retention_bytes: 2MiB}
state: {type: latest, filter: doors/#, retention_period: 302d}
jobs: {type: queue, filter: work/#, job_expires_after: 303d, dlq_retention_bytes: none}
failed: {type: queue, job_expires_after: 1d, dlq_retention_period: 304d, dlq_retention_bytes: 3MiB}
`,
  ingest: `routes:
  - {table: heat, filter: heat/+, columns: {degrees: REAL}, retention_period: 305d, ${ROLLUPS}}
  - {table: power, filter: power/+, retention_period: 307d}
`,
  more: `bridges:
  centre: {client_id: site, peer: "tcp://127.0.0.1:${peerPort}", keep: 4MiB, topics: [{direction: out, filter: heat/#, topic: heat/$#}, {direction: out, filter: events/#, topic: events/$#}]}
  hook: {peer: "http://127.0.0.1:${peerPort}/", keep: 5MiB, topics: [{direction: out, filter: power/#}]}
`,
});

const ROLLUPS = "rollups: [{table: hourly, every: 1h, values: [degrees], retention_period: 306d}]";

export interface Slip {
  readonly name: string;
  readonly from: string | RegExp;
  readonly to: string;
  /** True if the broker must not accept the file. */
  readonly isRefused?: boolean;
}

const typed = (from: string, to: string): Slip => ({ name: `"${to}" for "${from}"`, from, to });
const without = (text: string): Slip => ({ name: `no "${text}"`, from: `, ${text}`, to: "" });
const refused = (slip: Slip): Slip => ({ ...slip, isRefused: true });
const removed = (start: string): Slip => (
  { name: `no line "${start}"`, from: new RegExp(`.*${start}.*\n`), to: "" }
);
const added = (line: string, before = "log: {"): Slip => (
  { name: `a new "${line}"`, from: before, to: `${line}\n${before}` }
);

const LIMITS = Object.values(configurationWith(0)).join().match(/\w+: (30\dd|\dMiB)/g)!;

export const RETENTION_SLIPS: readonly Slip[] = [
  ...LIMITS.map((limit) => typed(limit, limit.replace(/d$/, "m").replace("MiB", "KiB"))),
  ...LIMITS.slice(1).map(without),
  added("settings_append: {type: append, filter: settings/#}"),
  added("settings_latest: {type: latest, filter: settings/#}"),
];

export const OTHER_SLIPS: readonly Slip[] = [
  refused(typed("301d", "10M")),
  refused(typed("301d", "301")),
  refused(typed("retention_period: 301d", "retention_peroid: 301d")),
  refused(typed("retention_period: 305d", "retension_period: 305d")),
  refused(typed("rollups:", "rolups:")),
  refused(typed("keep: 4MiB", "kep: 4MiB")),
  refused(without("columns: {degrees: REAL}")),
  ...["filter: events/#", "filter: doors/#", "filter: work/#", ROLLUPS].map(without),
  ...["log", "state", "jobs", "failed", "centre", "hook"].flatMap((name) => [
    typed(`${name}: {`, `${name}2: {`),
    removed(`${name}: {`),
  ]),
  refused(typed("table: heat", "table: heat2")),
  ...["power", "hourly"].map((name) => typed(`table: ${name}`, `table: ${name}2`)),
  removed("table: heat"),
  removed("table: power"),
  ...["events", "doors"].map((level) => typed(`${level}/#, r`, `"{${level},settings}/#", r`)),
  added("settings_queue: {type: queue, filter: settings/#}"),
  added("settings_kept: {type: latest, filter: settings/#, retention_period: none}"),
  added("doors_append: {type: append, filter: doors/1}"),
  added("events_latest: {type: latest, filter: events/1}"),
  added("commands_append: {type: append, filter: commands/#}"),
  added("commands_queue: {type: queue, filter: commands/#}"),
  added("heat_append: {type: append, filter: heat/#}"),
  added("  - {table: fresh, filter: settings/+}", "  - {table: power"),
  { name: "a copied bridge", from: / {2}hook(.*\n)/, to: "$&  copy$1" },
];
