/**
 * Completes the list of problems with the warnings that are found only when somebody looks. A user
 * who may read the overview may lack permission to see clients, so a text names one only with
 * `namesClients`.
 */
import type { Dashboard } from "./dashboard.ts";
import { isClogged } from "./v1/clients/lists.ts";
import { visitAll } from "./v1/listing.ts";
import { type BrokerStats } from "./stats.ts";
import { fleetWarnings } from "./fleet/states.ts";
import { lacksConsumer, lacksWorker, type LossCount, readerLosses } from "./losses.ts";
import { isLately } from "./recent_counts.ts";
import type { AmqpView } from "./views.ts";
import { DEAD_LETTERS, deadLettersWarning } from "../broker/channels/queue/new_dead_letters.ts";
import { ownTopicOf } from "../broker/topic_level.ts";
import {
  alertNameOf,
  becomesAlert,
  type Problem,
  type ProblemWarning,
  warning,
} from "../platform/problem.ts";
import { some } from "../platform/text/some.ts";
import { visible } from "../platform/text/visible.ts";
import type { OperationsCore } from "./core.ts";
import { type Behind, FAR_BEHIND, type RecordsBehind } from "./records/behind.ts";

/** This matches the Prometheus alert in `fixtures/prometheus`. */
const GROUP_LATE_SECONDS = 300;

/** Further problems of one kind are summarized in one line. */
const MOST_OF_A_KIND = 3;

export async function allProblems(
  dashboard: Dashboard,
  stats: BrokerStats,
  namesClients = false,
): Promise<Problem[]> {
  const { broker, amqp, problems } = dashboard.deps;
  const listed = problems.read().filter((each) => each.severity !== "unknown");
  // Alerts do not see these, so none may be critical.
  const warnings: ProblemWarning[] = [
    ...ofStats(stats, listed),
    ...fleetWarnings(stats.gateways),
    ...amqp ? ofAmqp(amqp) : [],
    ...await ofSlowClients(broker, dashboard.behind),
    ...dashboard.recentLosses(stats).map((loss) => ofLoss(loss, amqp)),
    ...ofTheLastHour(broker),
    ...ofControlCharacters(broker, namesClients),
    ...ofTakeovers(broker, namesClients),
  ];
  return [...listed, ...warnings];
}

/** Returns the lines of the page's "Needs attention". */
export async function needsAttention(
  dashboard: Dashboard,
  namesClients: boolean,
  showsAcl: boolean,
) {
  const all = (await allProblems(dashboard, await dashboard.stats(), namesClients))
    .map((problem) => {
      const { kind, severity, subject, text, namingText, aclText, isFirstLimit } = problem;
      return {
        ...{ kind, severity, subject },
        text: showsAcl && aclText || namesClients && namingText || text,
        is_first_limit: isFirstLimit,
        alert_topics: becomesAlert(problem) ? [ownTopicOf(alertNameOf(problem))] : undefined,
      };
    })
    .sort((a, b) => Number(b.severity === "critical") - Number(a.severity === "critical"));
  return [...Map.groupBy(all, ({ kind, severity }) => kind + severity).values()].flatMap((same) => {
    // No other list has the delayed deletions, and a mistake could hide among the intended ones.
    if (same.length <= MOST_OF_A_KIND + 1 || same[0].kind === "delayed_deletion") return same;
    const text = `… and ${some(same.length - MOST_OF_A_KIND, "other")} like these`;
    const others = { ...same[0], subject: "", text, alert_topics: undefined };
    return [...same.slice(0, MOST_OF_A_KIND), others];
  });
}

function* ofTakeovers(
  { context }: OperationsCore,
  namesClients: boolean,
): Iterable<ProblemWarning> {
  for (const id of context.counters.takeovers.contested(context.clock.monotonic())) {
    const which = namesClients ? `the client id “${visible(id)}”` : "one client id";
    const text = `Clients keep taking ${which} from each other. Give each its own id`;
    yield warning("client_id", namesClients ? id : "", text);
  }
}

function* ofStats(
  { channels, groups }: BrokerStats,
  listed: readonly Problem[],
): Iterable<ProblemWarning> {
  for (const channel of channels) {
    const { name } = channel;
    if (channel.type !== "queue") continue;
    const isListed = listed.some(({ kind, subject }) => kind === DEAD_LETTERS && subject === name);
    if (channel.unresolvedDeadLetters > 0 && !isListed) {
      yield deadLettersWarning(name, channel.unresolvedDeadLetters);
    }
    if (lacksWorker(channel)) {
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

function ofLoss(
  { kind, subject, count, lacksRows }: LossCount,
  amqp: AmqpView | undefined,
): ProblemWarning {
  const text = {
    storage: () => `Storage ${subject} has had ${some(count, "error")}`,
    bridge: () => `Bridge ${subject} has dropped ${some(count, "record")}`,
    dropped: () => `${some(count, "delivery was", "deliveries were")} dropped`,
    missed: () => `AMQP queue ${amqpName(amqp!, subject)} has missed ${some(count, "message")}`,
    misfit: () => `${some(count, "value")} did not fit table ${subject}`,
  }[kind]();
  const cause = lacksRows ? ". AMQP messages above limits.max_message_size get no row there" : "";
  return warning(kind, subject, `${text} in the last hour${cause}`);
}

function amqpName(amqp: AmqpView, unique: string): string {
  const [vhost, name] = amqp.splitName(unique);
  return vhost === "" ? `“${name}”` : `“${name}” of virtual host “${vhost}”`;
}

function* ofAmqp(amqp: AmqpView): Iterable<ProblemWarning> {
  const named = (unique: string) => amqpName(amqp, unique);
  for (const { exchange, destination, destination_type: type } of amqp.suspendedBindings()) {
    yield warning(
      "suspended_binding",
      destination,
      `The binding of AMQP ${type} ${named(destination)} to “${amqp.splitName(exchange)[1]}” ` +
        "is suspended: its user lacks the permission",
    );
  }
  for (const row of amqp.queues()) {
    if (!lacksConsumer(amqp, row)) continue;
    const { queue, ready } = row;
    yield warning(
      "no_consumer",
      queue,
      `AMQP queue ${named(queue)} has ${some(ready, "message")} and no consumer`,
    );
  }
}

async function ofSlowClients(
  broker: OperationsCore,
  counts: RecordsBehind,
): Promise<ProblemWarning[]> {
  const { sessions, channels, context: { clock } } = broker;
  const slow = new Set<object>();
  await visitAll(sessions.values(), clock, (session) => {
    if (isClogged(session, broker)) slow.add(session);
  });
  const suspects = new Map<Behind, object>();
  for (const channel of channels) {
    if (channel.kind !== "append") continue;
    await visitAll(channel.consumers.values(), clock, ({ session, position, paused }) => {
      if (session.link !== undefined && !paused && channel.end - position > FAR_BEHIND) {
        suspects.set(counts.ofSession(channel, session, position), session);
      }
    });
  }
  await counts.count(suspects.keys());
  for (const [{ records }, session] of suspects) if (records > FAR_BEHIND) slow.add(session);
  const text = `${some(slow.size, "client is", "clients are")} slow, and far behind`;
  return slow.size === 0 ? [] : [warning("slow", "", text)];
}

function* ofTheLastHour(
  { context, context: { clock, counters } }: OperationsCore,
): Iterable<ProblemWarning> {
  const recent = counters.recentRefusals.newestFirst();
  const kinds = [
    ["publish", "Publishes", counters.refusedPublishers.values()],
    ["connection", "Connections", counters.refusedClients.values()],
    ["subscription", "Subscriptions", []],
  ] as const;
  for (const [what, word, counted] of kinds) {
    const rows = [...recent.filter((row) => row.what === what), ...counted]
      .filter((row) => isLately(row, clock));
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
  for (const [name, ofChannel] of Map.groupBy(readerLosses(context), ({ channel }) => channel)) {
    const causes = [...new Set(ofChannel.map(({ cause }) => cause))].join(" and ");
    yield warning(
      "records_lost",
      name,
      `A reader lost records of ${name} to ${causes} in the last hour`,
    );
  }
}

function* ofControlCharacters(
  { context }: OperationsCore,
  namesClients: boolean,
): Iterable<ProblemWarning> {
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
