/**
 * The handlers of the routes from which the web page loads its data, by path. These routes use the
 * same permissions as the public API. A permission covers all paths below it. The routes under
 * `messages/` are an exception: the password file must grant exactly the path `MESSAGES`.
 */
import { hasOwnAlerts } from "../../config/resolve/alerts.ts";
import { resolve } from "node:path/posix";
import {
  ACTION_NAMES,
  ACTIONS,
  ALL,
  MESSAGES,
  SCOPED_ROUTES,
  scopesAllow,
  USERS,
} from "../../auth/scopes.ts";
import { servesClients } from "../../auth/credentials.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import { type Caller, maySave, seesBridgeTopics, seesClients } from "../access.ts";
import type { Actions } from "../actions.ts";
import { needsAttention } from "../attention.ts";
import type { Dashboard } from "../dashboard.ts";
import { HttpError, type HttpRequest, jsonResponse } from "../../listeners/http/message.ts";
import type { HttpRoute, OperationsCall } from "../router.ts";
import { amqpQueueNamed, queueNamed } from "./actions.ts";
import { alertsByRule, alertsFor } from "./alerts.ts";
import { formerRows } from "./channels/former.ts";
import { listedGroups, memberRows } from "./channels/groups.ts";
import { previewSeek } from "./channels/seek_reader.ts";
import { lossRow } from "./channels/position_lost.ts";
import { clientListeners } from "./client_listeners.ts";
import { listGateways } from "./clients/gateways.ts";
import { refusalRows } from "./clients/refused.ts";
import type { AmqpView } from "../views.ts";
import { readerRows, sessionDetails, sessionRows } from "./clients/lists.ts";
import { list, type Shape, wholeNumber } from "./listing.ts";
import { deadLettersOf, jobsOf, listMessages } from "./channels/messages.ts";
import { holderRows } from "../memory_use.ts";
import { retentionFields, tableRows } from "../tables/list.ts";
import { MESSAGE_ROUTES } from "../topics/route.ts";
import { NO_FILE } from "../../config/defaults/overrides.ts";
import { editsFileOf, isSaved } from "../../config/edits/saved.ts";
import type { Settings } from "../../config/settings.ts";
import { ENVIRONMENT_LOGIN } from "../../config/table/key.ts";
import { memory } from "../../platform/memory/account.ts";
import { fromStartFolder } from "../../platform/start_folder.ts";

type PageHandlers = Record<string, HttpRoute["answer"]>;

const ALERTS_SHOWN = 50;

/** The scopes that open a view or a button of the page. */
const SCOPES = [...SCOPED_ROUTES, ...ACTION_NAMES.map((name) => `${ACTIONS}/${name}`)];

/**
 * The keys are the paths after `/v1/operations/`.
 * @param startedAt the monotonic start time of the process, in milliseconds
 */
export function pageAnswers(
  dashboard: Dashboard,
  gate: Actions,
  version: string,
  startedAt: number,
  settings: () => Settings,
): PageHandlers {
  const { broker, configuration, amqp, bridges, ingest } = dashboard.deps;
  const { clock } = broker.context;
  const topicsFor = (request: HttpRequest, caller: Caller | undefined, scope?: string) => {
    if (gate.lookAtTopics(request, caller, scope)) return dashboard.topics!;
    throw new HttpError(
      403,
      "topics and their values need broker.operations.actions: true and a password",
    );
  };
  const usersFor = (caller: Caller | undefined) => {
    if (caller === undefined || !scopesAllow(caller.scopes, USERS)) return "none";
    return gate.isOnFor(caller.name) ? "change" : "read";
  };
  const passwordFiles = new Set(
    configuration.operations?.listeners.flatMap(({ passwordFile }) => passwordFile ?? []),
  );
  passwordFiles.delete(ENVIRONMENT_LOGIN);
  return {
    ...lists(dashboard, settings),
    ...Object.fromEntries(MESSAGE_ROUTES.map((name): [string, HttpRoute["answer"]] => [
      `messages/${name}`,
      ({ request, caller }) =>
        topicsFor(request, caller, MESSAGES)
          .about(name, request, settings(), configuration.storage, caller?.reads),
    ])),
    "messages/channel": async ({ request, caller }) => {
      topicsFor(request, caller, MESSAGES);
      const { channelRecords } = await import("../records/channel_records.ts");
      return await channelRecords(broker, request.query, caller?.reads);
    },
    "consumers/seek": ({ request: { query } }) => previewSeek(broker, query),
    "ingest": ({ request: { query } }) =>
      list(
        query,
        { texts: ["table"], figures: ["rows", "misfits"], order: ["table"] },
        clock,
        () => tableRows(ingest?.(), settings(), query.get("_plotted")),
      ),
    "sessions/client": ({ request: { query }, caller }) =>
      jsonResponse(
        200,
        sessionDetails(broker, query.get("client_id") ?? "", gate.showsPayloads(caller)),
      ),
    "me": ({ operator, caller }) =>
      jsonResponse(200, {
        name: caller?.name ?? null,
        actions_on: gate.isOnFor(caller?.name),
        actions: ACTION_NAMES.filter((name) =>
          caller && gate.isOnFor(caller.name) && scopesAllow(caller.scopes, `${ACTIONS}/${name}`)
        ),
        payloads: gate.showsTopics(caller),
        messages: gate.showsTopics(caller, MESSAGES),
        amqp: amqp !== undefined,
        alert_rules: scopesAllow(caller?.scopes, "/v1/operations/config")
          ? alertRules(settings())
          : undefined,
        bridges: bridges?.() !== undefined,
        gateways: broker.peers.gateways.size > 0 || undefined,
        tables: ingest?.() !== undefined,
        users: configuration.auth?.users && usersFor(caller),
        link: dashboard.deps.token !== undefined,
        config_file: configuration.file !== NO_FILE,
        edits_file: editsFileOf(settings()) !== undefined,
        queue_payloads: gate.showsPayloads(caller),
        deletes: operator !== undefined && gate.isOnFor(operator),
        scopes: caller?.scopes ?? null,
        lacks: [
          ...SCOPES.filter((scope) => !scopesAllow(caller?.scopes, scope)),
          ...maySave(caller) ? [] : [ALL],
        ],
        of_environment: caller?.ofEnvironment === true,
        files: scopesAllow(caller?.scopes, "/v1/operations/config")
          ? {
            configuration: resolve(
              fromStartFolder(configuration.file === NO_FILE ? "saguin.yaml" : configuration.file),
            ),
            operators: passwordFiles.size === 1 ? [...passwordFiles][0] : null,
            shared: passwordFiles.values().some((file) => servesClients(configuration, file)) ||
              undefined,
          }
          : undefined,
        listeners: scopesAllow(caller?.scopes, "/v1/operations/config")
          ? clientListeners(configuration)
          : undefined,
        pid: Deno.pid,
        now_ms: toMilliseconds(clock.wall()),
      }),
    "overview/status": async ({ caller }) => {
      const began = clock.monotonic();
      const { takenAt, counters, gauges } = await dashboard.reading();
      const all = dashboard.deps.alerts?.();
      const alerts = alertsFor(all, caller);
      const byRule = all && alertsByRule(all, alerts);
      return jsonResponse(200, {
        id: configuration.brokerId,
        version,
        uptime_ms: Math.round(takenAt - startedAt),
        problems: await needsAttention(
          dashboard,
          seesClients(caller),
          scopesAllow(caller?.scopes, "/v1/operations/acl"),
        ),
        ...alerts.length > 0 &&
          {
            alerts: alerts.slice(0, ALERTS_SHOWN),
            alerts_total: alerts.length,
            alerts_by_rule: byRule,
          },
        counters,
        gauges,
        memory: memoryUse(),
        took_ms: Math.round(clock.monotonic() - began),
      });
    },
    "overview/history": async ({ request: { query } }) => {
      const kinds = query.get("series")?.split(",");
      const wanted = (name: string) => kinds?.includes(name.split(":", 1)[0]) ?? true;
      return jsonResponse(
        200,
        await dashboard.history.body(wholeNumber(query, "hours", 24) ?? 24, wanted),
      );
    },
    "topics": ({ request, caller }) =>
      topicsFor(request, caller).answer(request.query, caller?.reads),
    "amqp-messages": ({ request, caller }) => {
      const messages = amqpQueueNamed(dashboard.deps, request.query.get("queue") ?? "");
      return listMessages(messages, request.query, gate.look(request, caller), clock);
    },
  };
}

export function queueList(
  { deps }: Dashboard,
  gate: Actions,
  name: string,
  { request, caller }: OperationsCall,
) {
  const { clock } = deps.broker.context;
  const queue = queueNamed(deps, name);
  const which = request.query.get("list");
  if (which !== "jobs" && which !== "dead-letters") {
    throw new HttpError(400, "list is jobs or dead-letters");
  }
  const messages = which === "jobs" ? jobsOf(queue, clock) : deadLettersOf(queue);
  return listMessages(messages, request.query, gate.look(request, caller), clock);
}

function amqpQueueRows(amqp: AmqpView): Iterable<object> {
  return Iterator.from(amqp.queues()).map((row) => {
    const [vhost, name] = amqp.splitName(row.queue);
    return { ...row, vhost, name };
  });
}

/** Client addresses are shown only to a user who may see those of sessions. */
function refusalsFor(caller: Caller | undefined, rows: readonly object[]): readonly object[] {
  if (scopesAllow(caller?.scopes, "/v1/operations/sessions")) return rows;
  return rows.map((row) => ({ ...row, address: "" }));
}

/** Tells the page where a new rule belongs. Undefined if the main file has no `alerts`. */
function alertRules(settings: Settings) {
  if (!hasOwnAlerts(settings)) return undefined;
  const rules = settings.block("alerts").list("rules").filter((rule) => !isSaved(settings, rule));
  return { names: rules.map(({ name }) => name), column: rules.at(0)?.place.column };
}

function memoryUse() {
  const status = memory.status();
  return status && { state: status.state, resident: status.resident, limit: status.limit };
}

function lists(dashboard: Dashboard, settings: () => Settings): PageHandlers {
  const { broker, amqp, bridges } = dashboard.deps;
  const { clock, counters } = broker.context;
  const of =
    (rows: Parameters<typeof list>[3], shape: Shape): HttpRoute["answer"] =>
    ({ request: { query } }) => list(query, shape, clock, rows);
  const channels = async (onlyQueues: boolean) => {
    const retention = retentionFields(settings());
    return (await dashboard.channels(onlyQueues)).map((row) => (
      { ...row, retention: retention("channel", row.channel) }
    ));
  };
  // One column of the page shows and sorts the values or the records of every channel.
  const withValues = (row: { readonly records?: unknown }) => ({ values: row.records, ...row });
  return {
    "overview/channels": of(async () => (await channels(false)).map(withValues), {
      texts: ["channel", "filter", "type", "provider"],
      figures: ["per_second", "records", "values", "bytes", "floor_offset", "consumers", "behind"],
      order: ["channel"],
    }),
    "overview/former-channels": of(() => formerRows(broker), {
      texts: ["channel", "type", "provider"],
      figures: ["records"],
      order: ["channel", "provider"],
    }),
    "overview/former-bridges": of(() => dashboard.deps.formerBridges?.rows() ?? [], {
      texts: ["bridge", "provider"],
      figures: ["messages"],
      order: ["bridge"],
    }),
    "overview/queues": of(() => channels(true), {
      texts: ["channel", "filter", "provider"],
      figures: [
        "per_second",
        "depth",
        "inflight",
        "workers",
        "acknowledged",
        "returned",
        "redelivered",
        "open_dead_letters",
      ],
      order: ["channel"],
    }),
    "overview/amqp-queues": of(() => amqp ? amqpQueueRows(amqp) : [], {
      texts: ["queue", "vhost", "name"],
      figures: ["ready", "unacked", "consumers", "dropped", "missed"],
      order: ["queue"],
    }),
    "overview/amqp-suspended-bindings": of(() => amqp?.suspendedBindings() ?? [], {
      texts: ["exchange", "destination", "destination_type", "routing_key"],
      figures: [],
      order: ["exchange", "destination", "routing_key"],
    }),
    "overview/groups": of(() => listedGroups(broker, dashboard.behind), {
      texts: ["group", "filter", "channel"],
      figures: ["connected", "lag_records", "lag_seconds", "inflight"],
      order: ["-lag_records", "group"],
    }),
    "overview/bridges": (call) =>
      of(() => bridges?.(seesBridgeTopics(call.caller)) ?? [], {
        texts: ["name", "peer", "state", "reason"],
        figures: ["lag_records", "lag_seconds", "sent", "received", "retries"],
        order: ["name"],
      })(call),
    "overview/providers": of(() => dashboard.providers(), {
      texts: ["provider", "type"],
      figures: ["bytes", "disk_free", "commits", "waiting", "unflushed_seconds", "errors"],
      order: ["provider"],
    }),
    "overview/memory": of(() => holderRows(), {
      texts: ["holder"],
      figures: ["bytes", "refused"],
      order: ["-bytes", "holder"],
    }),
    "memory/owners": of(() => memory.holdings().owners.map((owner) => ({ ...owner })), {
      texts: ["name", "kind", "holder"],
      figures: ["bytes"],
      order: ["-bytes", "name"],
    }),
    "sessions/list": ({ request: { query }, caller }) => {
      let offline = 0;
      return list(
        query,
        {
          texts: ["client_id", "user", "state", "remote", "listener"],
          figures: [
            "subscriptions",
            "unacknowledged",
            "waiting",
            "behind",
            "away_since_ms",
            "expires_after",
          ],
          order: ["-online", "-state", "client_id"],
        },
        clock,
        async () => {
          const rows = await sessionRows(
            broker,
            dashboard.behind,
            query.get("offline") === "true",
            caller?.reads ?? (() => !caller?.ofEnvironment),
          );
          return Iterator.from(rows).map((row) => {
            if (!row.online) offline++;
            return row;
          });
        },
        () => ({ offline }),
      );
    },
    "sessions/members": ({ request: { query } }) =>
      list(
        query,
        {
          texts: ["client_id", "user"],
          figures: ["connected", "qos", "unacknowledged"],
          order: ["-connected", "client_id"],
        },
        clock,
        () => memberRows(broker, query.get("group") ?? ""),
      ),
    "sessions/gateways": ({ request: { query } }) => listGateways(broker, query),
    "sessions/amqp": of(() => amqp?.connections() ?? [], {
      texts: ["connection", "client", "user"],
      figures: ["channels", "blocked"],
      order: ["connection"],
    }),
    "consumers/list": of(() => readerRows(broker, dashboard.behind, bridges?.() ?? []), {
      texts: ["reader", "channel"],
      figures: ["connected", "position", "behind", "missed"],
      order: ["-missed", "-behind", "reader"],
    }),
    "position-lost/list": of(() => Array.from(counters.positionLosses.values(), lossRow), {
      texts: ["reader", "channel", "kind"],
      figures: ["records_missed", "count", "reported", "last_seen"],
      order: ["-records_missed"],
    }),
    "refused/list": ({ request: { query }, caller }) =>
      list(
        query,
        {
          texts: ["client_id", "user", "address", "what", "topic", "reason", "detail"],
          figures: ["count", "last_seen"],
          order: [],
        },
        clock,
        () => refusalsFor(caller, refusalRows(counters.recentRefusals)),
      ),
  };
}
