/**
 * Finds the problems that the broker's web page lists under "Needs attention". A user who may read
 * the overview may lack permission to see clients, so a text names one only with `namesClients`.
 */
import { ageOf, type Nanoseconds, toMilliseconds } from "../platform/time/clock.ts";
import type { Dashboard } from "./dashboard.ts";
import { FAR_BEHIND, isClogged } from "./v1/clients/lists.ts";
import { visitAll } from "./v1/listing.ts";
import { type BrokerStats } from "./stats.ts";
import type { LossCount } from "./losses.ts";
import { LATELY_MS } from "./recent_counts.ts";
import type { AmqpView, BridgeRow } from "./views.ts";
import type { Problem } from "../platform/problem.ts";
import { visible } from "../platform/text/visible.ts";
import { memory } from "../platform/memory/account.ts";
import { isLosing } from "./channel_figures.ts";
import type { OperationsCore } from "./core.ts";

/** These two thresholds match the Prometheus alerts in `fixtures/prometheus`. */
const NEARLY_FULL = 0.85;
const GROUP_LATE_SECONDS = 300;

/** A disk counts as low on space when its free space is below both of these limits. */
const LOW_DISK = { share: 0.1, bytes: 5 * 1024 ** 3 };

/** Further problems of one kind are summarized in one line. */
const MOST_OF_A_KIND = 3;

function critical(kind: string, subject: string, text: string): Problem {
  return { kind, severity: "critical", subject, text };
}

function warning(kind: string, subject: string, text: string): Problem {
  return { kind, severity: "warning", subject, text };
}

function some(count: number, one: string, many = `${one}s`): string {
  return `${String(count).replace(/\B(?=(\d{3})+$)/g, ",")} ${count === 1 ? one : many}`;
}

export async function problems(dashboard: Dashboard, namesClients = false): Promise<Problem[]> {
  const { broker, amqp, bridges } = dashboard.deps;
  const stats = await dashboard.stats();
  const all = [
    ...ofStorage(dashboard),
    ...ofMemory(),
    ...dashboard.deps.problems?.() ?? [],
    ...ofBridges(bridges?.() ?? []),
    ...ofStats(stats),
    ...amqp ? ofAmqp(amqp) : [],
    ...await ofSlowClients(broker),
    ...dashboard.recentLosses(stats).map((loss) => ofLoss(loss, amqp)),
    ...ofTheLastHour(broker),
    ...ofControlCharacters(broker, namesClients),
  ].sort((a, b) => Number(b.severity === "critical") - Number(a.severity === "critical"));
  return [...Map.groupBy(all, ({ kind, severity }) => kind + severity).values()].flatMap((same) => {
    if (same.length <= MOST_OF_A_KIND + 1) return same;
    const text = `… and ${some(same.length - MOST_OF_A_KIND, "other")} like these`;
    return [...same.slice(0, MOST_OF_A_KIND), { ...same[0], subject: "", text }];
  });
}

function* ofStorage(dashboard: Dashboard): Iterable<Problem> {
  for (const { name, unconfirmed } of dashboard.deps.broker.providers.values()) {
    if (unconfirmed) {
      yield critical("storage", name, `The database of storage ${name} does not answer`);
    }
  }
  for (const row of dashboard.providers()) {
    const {
      provider: name,
      bytes,
      max_bytes: most,
      disk_free: free = 0,
      disk_size: size = 0,
    } = row;
    if (row.flush_failing) {
      yield critical("storage", name, `Storage ${name} cannot be flushed to its disk`);
    }
    yield* ofSpace(name, bytes, most, free, size);
  }
}

export function* ofSpace(name: string, bytes: number, most: number, free: number, size: number) {
  if (most > 0 && bytes > NEARLY_FULL * most) {
    yield critical("storage", name, `Storage ${name} is ${Math.floor(100 * bytes / most)}% full`);
  }
  if (free < Math.min(LOW_DISK.bytes, LOW_DISK.share * size)) {
    yield critical(
      "disk",
      name,
      `The disk of storage ${name} has ${Math.floor(100 * free / size)}% left`,
    );
  }
}

export function* ofMemory(): Iterable<Problem> {
  const state = memory.status()?.state;
  if (state !== "slowing" && state !== "refusing" && state !== "full") return;
  const effect = {
    slowing: "publishers are slowed",
    refusing: "its largest users are refused",
    full: "all new work is refused",
  }[state];
  const largest = memory.holdings().holders.at(0)?.name.replaceAll("_", " ");
  const cause = largest === undefined ? "" : `. The largest use is: ${largest}`;
  const text = `Memory is near its limit, so ${effect}${cause}`;
  yield (state === "slowing" ? warning : critical)("memory", "", text);
}

function* ofBridges(bridges: readonly BridgeRow[]): Iterable<Problem> {
  for (const { name, state, connected, reason, ...more } of bridges) {
    if (more.advice) yield warning("bridge", name, `Bridge ${name} is slow: ${more.advice}`);
    if (connected && more.parked_topics > 0) {
      const topics = some(more.parked_topics, "topic");
      yield critical("bridge", name, `Bridge ${name} has parked ${topics}: ${reason}`);
    } else if (reason) {
      yield critical("bridge", name, `Bridge ${name} is ${connected ? "held" : state}: ${reason}`);
    }
  }
}

function* ofStats({ channels, groups }: BrokerStats): Iterable<Problem> {
  for (const channel of channels) {
    const { name } = channel;
    if (isLosing(channel)) {
      yield critical(
        "reader_passed",
        name,
        `Retention of ${name} is deleting records that a reader has not read`,
      );
    }
    if (channel.type !== "queue") continue;
    if (channel.unresolvedDeadLetters > 0) {
      yield warning(
        "dead_letters",
        name,
        `Queue ${name} has ${some(channel.unresolvedDeadLetters, "dead letter")}`,
      );
    }
    if (channel.depth > 0 && !channel.served) {
      yield warning(
        "no_worker",
        name,
        `Queue ${name} has ${some(channel.depth, "job")} and no worker`,
      );
    }
  }
  for (const { group, lag_seconds: seconds, connected } of groups.groups) {
    if (seconds <= GROUP_LATE_SECONDS) continue;
    const alone = connected === 0 ? ", and no member is connected" : "";
    yield warning(
      "group",
      group,
      `Group ${group} is ${some(Math.round(seconds / 60), "minute")} behind${alone}`,
    );
  }
}

function ofLoss({ kind, subject, count }: LossCount, amqp: AmqpView | undefined): Problem {
  const text = {
    storage: () => `Storage ${subject} has had ${some(count, "error")}`,
    bridge: () => `Bridge ${subject} has dropped ${some(count, "record")}`,
    dropped: () => `${some(count, "delivery was", "deliveries were")} dropped`,
    missed: () => `AMQP queue ${amqpName(amqp!, subject)} has missed ${some(count, "message")}`,
    misfit: () => `${some(count, "value")} did not fit table ${subject}`,
  }[kind]();
  return warning(kind, subject, `${text} in the last hour`);
}

function amqpName(amqp: AmqpView, unique: string): string {
  const [vhost, name] = amqp.splitName(unique);
  return vhost === "" ? `“${name}”` : `“${name}” of virtual host “${vhost}”`;
}

function* ofAmqp(amqp: AmqpView): Iterable<Problem> {
  const named = (unique: string) => amqpName(amqp, unique);
  const alarm = amqp.alarm();
  if (alarm !== undefined) yield critical("storage", "", `AMQP publishers are blocked: ${alarm}`);
  for (const { exchange, destination, destination_type: type } of amqp.suspendedBindings()) {
    yield warning(
      "suspended_binding",
      destination,
      `The binding of AMQP ${type} ${named(destination)} to “${amqp.splitName(exchange)[1]}” ` +
        "is suspended: its user lacks the permission",
    );
  }
  for (const { queue, ready, consumers } of amqp.queues()) {
    if (ready === 0 || consumers > 0 || amqp.delays(queue)) continue;
    yield warning(
      "no_consumer",
      queue,
      `AMQP queue ${named(queue)} has ${some(ready, "message")} and no consumer`,
    );
  }
}

async function ofSlowClients(
  broker: OperationsCore,
): Promise<Problem[]> {
  const { sessions, channels, context: { clock } } = broker;
  const slow = new Set<object>();
  await visitAll(sessions.values(), clock, (session) => {
    if (isClogged(session, broker)) slow.add(session);
  });
  const consumers = channels.values().flatMap((each) =>
    each.kind === "append" ? each.consumers.values() : []
  );
  await visitAll(consumers, clock, ({ session, channel, position, paused }) => {
    if (session.link !== undefined && !paused && channel.end - position > FAR_BEHIND) {
      slow.add(session);
    }
  });
  const text = `${some(slow.size, "client is", "clients are")} slow, and far behind`;
  return slow.size === 0 ? [] : [warning("slow", "", text)];
}

function* ofTheLastHour({ context: { clock, counters } }: OperationsCore): Iterable<Problem> {
  const now = clock.wall();
  const lately = ({ lastSeen }: { lastSeen: Nanoseconds }) =>
    toMilliseconds(ageOf(lastSeen, now)) < LATELY_MS;
  const recent = counters.recentRefusals.newestFirst();
  const kinds = [
    ["publish", "Publishes", counters.refusedPublishers.values()],
    ["connection", "Connections", counters.refusedClients.values()],
    ["subscription", "Subscriptions", []],
  ] as const;
  for (const [what, word, counted] of kinds) {
    const rows = [...recent.filter((row) => row.what === what), ...counted].filter(lately);
    if (rows.length === 0) continue;
    const clients = some(new Set(rows.map(({ clientId }) => clientId)).size, "client");
    const reasons = [...new Set(rows.map(({ reason }) => reason))].slice(0, MOST_OF_A_KIND).join(
      ", ",
    );
    yield warning(
      "refused",
      what,
      `${word} of ${clients} were refused in the last hour: ${reasons}`,
    );
  }
  for (
    const name of new Set(
      [...counters.positionLosses.values()].filter(lately).map(({ channel }) => channel),
    )
  ) {
    yield warning(
      "records_lost",
      name,
      `A reader lost records of ${name} to retention in the last hour`,
    );
  }
}

function* ofControlCharacters(
  { context }: OperationsCore,
  namesClients: boolean,
): Iterable<Problem> {
  const advice = context.refusesControlCharacters
    ? "Delete the stored value"
    : "Set broker.mqtt.control_characters: refuse, and delete the value if it is retained";
  for (const seen of context.counters.controlCharacters.recent(context.clock.wall())) {
    const publisher = seen.clientId || seen.user;
    const from = publisher === "" ? "" : ` from “${visible(publisher)}”`;
    const which = namesClients ? `${from} on “${visible(seen.topic)}”` : "";
    yield warning(
      "control_character",
      namesClients ? seen.topic : "",
      `A message${which} has a control character in ${
        seen.part === "topic" ? "its topic" : "a property"
      }, on which many clients disconnect. ${advice}`,
    );
  }
}
