/** Implements `--route`, which shows where the configuration sends a topic. */
import { BridgeRoutes, type Crossing } from "../bridge/describe.ts";
import type { ChannelConfiguration, Configuration } from "../config/configuration.ts";
import { hidingOutput } from "../platform/text/secret_values.ts";
import { loadConfiguration } from "../config/load.ts";
import { filterFault, isAlert, isPresence, isSystem } from "../topics/filter.ts";
import { holdersOf, type TopicHolders } from "../topics/holder.ts";
import { SubscriptionTree } from "../topics/tree.ts";
import { LineTooLong } from "./input.ts";
import { visible, visibleJson } from "../platform/text/visible.ts";
import type { LoadingStreams } from "./streams.ts";

export interface RouteCommand {
  readonly kind: "route";
  readonly file: string;
  /** If undefined, topics and filters are read from standard input, one per line. */
  readonly subject: string | undefined;
  readonly json: boolean;
}

/**
 * One output line of `--route`.
 * - `subject`: the topic or filter that was looked up.
 * - `channel`: a channel that matches it, or null if none does.
 * - `why`: for a topic, the channel's filter that matched. For a filter, what a subscriber gets,
 *   such as `replayed`. Null if no channel matches.
 */
interface RouteLine {
  readonly subject: string;
  readonly channel: string | null;
  readonly type: string;
  readonly why: string | null;
}

const DONE = 0;
const REFUSED = 1;

/** Uses the same matching code as the running broker, so the results agree. */
class RouteTable {
  readonly bridges: BridgeRoutes;
  readonly #holders: TopicHolders<ChannelConfiguration>;
  readonly #ingest = new SubscriptionTree<string>();

  constructor(private readonly configuration: Configuration) {
    for (const { filter, table } of configuration.ingest?.routes ?? []) {
      this.#ingest.add(filter, table, table);
    }
    this.bridges = new BridgeRoutes(configuration);
    this.#holders = holdersOf(configuration.channels);
  }

  /** Returns true if the broker stores what it publishes on these topics below `$SYS`. */
  stores(subject: string): boolean {
    return this.configuration.presence !== undefined && isPresence(subject) || isAlert(subject);
  }

  /** A topic gives one row. A filter gives one row for each matching channel, sorted by name. */
  rows(subject: string): RouteLine[] {
    if (/[+#]/.test(subject)) return this.#filterRows(subject);
    const claim = this.#holders.claim(subject);
    if (claim === undefined) return [{ subject, channel: null, type: "broadcast", why: null }];
    return [{ subject, channel: claim.value.name, type: claim.value.type, why: claim.filter }];
  }

  #filterRows(subject: string): RouteLine[] {
    const served = { append: "replayed", latest: "current", queue: "excluded" } as const;
    const touched = [...this.#holders.touched(subject)].sort((a, b) => a.name < b.name ? -1 : 1);
    const rows = touched.map((channel) => ({
      subject,
      channel: channel.name,
      type: channel.type,
      why: served[channel.type],
    }));
    return rows.length > 0 ? rows : [{ subject, channel: null, type: "broadcast", why: null }];
  }

  /** Messages of work queues and their dead-letter channels are never copied. */
  tables(topic: string): readonly string[] {
    if (this.#ingest.isEmpty || /[+#]/.test(topic)) return [];
    const holder = this.#holders.claim(topic)?.value;
    if (holder?.type === "queue") return [];
    if (holder?.type === "append" && holder.deadLetterOf !== undefined) return [];
    const tables = new Set<string>();
    this.#ingest.match(topic, (table) => tables.add(table));
    return [...tables].sort();
  }

  /** A filter such as `a/{b,c}` is expanded into `a/b` and `a/c`. */
  routes(): { channel: string; type: string; filters: readonly string[] }[] {
    return this.configuration.channels.map(({ name, type, filters }) => ({
      channel: name,
      type,
      filters,
    }));
  }
}

export async function routeCommand(command: RouteCommand, given: LoadingStreams): Promise<number> {
  const loading = loadConfiguration(command.file, given.options);
  if ("findings" in loading) {
    given.stderr(loading.findings);
    return REFUSED;
  }
  const on = hidingOutput(given, loading.settings.secrets);
  const table = new RouteTable(loading.configuration);
  if (command.subject === undefined) return await answerLines(table, command.json, on);
  const fault = subjectFault(command.subject, table);
  if (fault !== undefined) {
    on.stderr(`saguin: ${visible(command.subject)}: ${fault}\n`);
    return REFUSED;
  }
  const { subject } = command;
  const rows = table.rows(subject);
  const tables = loading.configuration.ingest && { tables: table.tables(subject) };
  const bridges = loading.configuration.bridges.length === 0
    ? undefined
    : table.bridges.crossings(subject);
  on.stdout(
    command.json
      ? `${visibleJson({ subject, answers: rows, ...tables, bridges, routes: table.routes() })}\n`
      : readable(subject, rows, table),
  );
  return DONE;
}

function subjectFault(subject: string, table: RouteTable): string | undefined {
  if (isSystem(subject) && !table.stores(subject)) {
    return "there is no $SYS tree; broker.mqtt.sys_interval serves a few such topics, outside every channel";
  }
  switch (subject.split("/", 1)[0]) {
    case "$saguin":
      return "topics under $saguin are the broker's own, and no channel holds them";
    case "$share":
      return "a shared subscription has no route of its own; ask for the filter inside it";
  }
  return filterFault(subject);
}

async function answerLines(table: RouteTable, json: boolean, on: LoadingStreams): Promise<number> {
  if (!json) on.stdout("# topic-or-filter\tchannel\ttype\twhy\n");
  let code = DONE;
  try {
    for await (const line of on.input.lines()) {
      const subject = line.trim();
      // A line with only "#" is not a comment but the filter that matches all topics.
      if (subject === "" || (subject.startsWith("#") && subject !== "#")) continue;
      const fault = subjectFault(subject, table);
      if (fault !== undefined) {
        on.stderr(`saguin: ${visible(subject)}: ${fault}\n`);
        code = REFUSED;
        continue;
      }
      const bridged = table.bridges.crossings(subject).map(({ bridge, direction, topic }) => ({
        subject,
        channel: bridge,
        type: `bridge-${direction}`,
        why: topic,
      }));
      for (const row of [...table.rows(subject), ...bridged]) {
        on.stdout(json ? jsonLine(row) : tabLine(row));
      }
    }
  } catch (error) {
    if (!(error instanceof LineTooLong)) throw error;
    on.stderr(`saguin: ${error.message}\n`);
    return REFUSED;
  }
  return code;
}

function jsonLine({ subject, channel, type, why }: RouteLine): string {
  return `${visibleJson({ subject, channel, type, why })}\n`;
}

function tabLine({ subject, channel, type, why }: RouteLine): string {
  return `${[subject, channel ?? "-", type, why ?? "-"].map(visible).join("\t")}\n`;
}

function readable(subject: string, rows: readonly RouteLine[], table: RouteTable): string {
  let answers = rows.map((row) => `${sentence(subject, row)}\n`).join("");
  for (const name of table.tables(subject)) {
    answers += `${visible(subject)}: a row of ingest table ${name}\n`;
  }
  for (const crossing of table.bridges.crossings(subject)) {
    answers += `${visible(`${subject}: ${crossed(crossing, table)}`)}\n`;
  }
  const routes = table.routes().flatMap(({ channel, type, filters }) =>
    filters.map((filter) => `  ${visible(filter)}  ${visible(channel)} (${type})\n`)
  );
  return `${answers}\nchannels:\n${routes.join("")}`;
}

function crossed({ bridge, direction, filter, topic }: Crossing, table: RouteTable): string {
  const rule = `bridge "${bridge}", ${direction} "${filter}"`;
  if (topic === null) return `${rule}, makes no topic of it and drops it`;
  if (direction === "out") return `${rule}, sends it to the peer as ${topic}`;
  const places = table.rows(topic).map(({ channel, type }) => channel ?? type).join(", ");
  return `${rule}, brings it from the peer as ${topic}, into ${places}`;
}

function sentence(subject: string, { channel, type, why }: RouteLine): string {
  if (channel === null) return `${visible(subject)}: no channel; it is broadcast`;
  const name = `${visible(channel)} (${type})`;
  switch (why) {
    case "replayed":
      return `${visible(subject)}: ${name}, replayed and then live`;
    case "current":
      return `${visible(subject)}: ${name}, current values and then changes`;
    case "excluded":
      return `${visible(subject)}: ${name}, never served to a filter`;
    default:
      return `${visible(subject)}: ${name}, claimed by ${visible(why ?? "")}`;
  }
}
