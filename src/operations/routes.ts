import { setTimeout as sleep } from "node:timers/promises";
import type { Credentials } from "../auth/credentials.ts";
import { USERS } from "../auth/scopes.ts";
import type { UserSource } from "../auth/users/source.ts";
import { packetTrace } from "../broker/diagnostics/trace.ts";
import type { EditsStore } from "../config/edits/change.ts";
import type { Settings } from "../config/settings.ts";
import type { Ingest } from "../ingest/ingest.ts";
import { percentDecoded } from "../platform/text/decoding.ts";
import { wipeProviders } from "../storage/contract/wiping.ts";
import { seesBridgeTopics } from "./access.ts";
import { Actions } from "./actions.ts";
import type { AlertRoutes } from "./alerts/routes.ts";
import { type ApiRoute, apiRoute } from "./api.ts";
import type { DevicesRoute } from "./devices/devices_route.ts";
import { health } from "./health.ts";
import {
  type HttpRequest,
  type HttpResponse,
  jsonResponse,
  textResponse,
} from "../listeners/http/message.ts";
import type { Family } from "../platform/exposition.ts";
import { Scrapes } from "./metrics/scrape.ts";
import type { HttpRoute, HttpRoutes } from "./router.ts";
import { unconfirmed } from "./standby.ts";
import { acl } from "./v1/users/acl.ts";
import { alertsFor, listHistory } from "./v1/alerts.ts";
import { ConfigRoute } from "./v1/config.ts";
import { editsRoute } from "./v1/edits.ts";
import { consumers } from "./v1/channels/consumers.ts";
import type { TableRoutes } from "./tables/routes.ts";
import { Overview } from "./v1/overview.ts";
import { positionLost } from "./v1/channels/position_lost.ts";
import { queue } from "./v1/channels/queues.ts";
import { refused } from "./v1/clients/refused.ts";
import { sessions } from "./v1/clients/sessions.ts";
import { users } from "./v1/users/users.ts";
import { parkedTopics } from "./v1/bridges/parked.ts";
import { groups } from "./v1/channels/groups.ts";
import { Dashboard, type DashboardDependencies } from "./dashboard.ts";
import { pageAnswers, queueList } from "./v1/page_routes.ts";
import { actionRoutes } from "./v1/actions.ts";
import { memoryAnswer } from "./memory_use.ts";
import type { Scrape } from "./stats.ts";

export interface RouteDependencies extends DashboardDependencies {
  /** Returns the settings that are in force. */
  readonly settings: () => Settings;
  readonly edits?: EditsStore;
  /** Returns the password and ACL files, as loaded at startup or by the latest reload. */
  readonly credentials: () => Credentials;
  readonly version: string;
  /** The monotonic time at which the process started, in milliseconds. */
  readonly startedAt: number;
  readonly timers: { readonly fired: number; readonly lateMs: number };
  /** The metrics of optional features, which `/metrics` lists after the core metrics. */
  readonly extensions?: () => readonly Family<Scrape>[];
  /** The run-time users and their routes, which exist only if such users are configured. */
  readonly users?: {
    readonly source: UserSource;
    routes(gate: Actions): [string, HttpRoute][];
  };
  /** The routes below `/api`, which exist only if AMQP is configured. */
  readonly api?: readonly ApiRoute[];
  /** Returns undefined while no table is configured. */
  readonly ingest: () => Ingest | undefined;
}

export function routesOf(
  deps: RouteDependencies,
  minScrapeIntervalMs: number,
  dashboard = new Dashboard(deps),
): HttpRoutes {
  const { broker, configuration, credentials, version, startedAt, timers } = deps;
  const { extensions } = deps;
  const { clock, timers: clockwork, counters } = broker.context;
  const { collector } = dashboard;
  const turn = () => broker.publishTurn();
  const scrapes = new Scrapes(
    { dashboard, configuration, version, clock, startedAt, timers, turn, extensions },
    minScrapeIntervalMs,
  );
  // An overview caches its answer, so operators with different permissions cannot share one.
  const [overview, unnamedOverview] = [true, false].map((namesClients) =>
    new Overview({
      collector,
      brokerId: configuration.brokerId,
      version,
      clock,
      startedAt,
      amqp: deps.amqp,
      bridges: () => deps.bridges?.(namesClients),
    })
  );
  let page: Promise<HttpResponse> | undefined;
  const actions = new Actions(
    configuration.operations?.actions === true,
    broker.context.log,
    clock,
  );
  let loaded: Promise<TableRoutes> | undefined;
  // A broker whose tables nobody asks for does not pay for the code of queries.
  const tableRoutes = () =>
    loaded ??= import("./tables/routes.ts").then(({ TableRoutes }) =>
      new TableRoutes(broker, deps.ingest, deps.settings, actions, dashboard.topics, deps.alerts)
    );
  let devices: Promise<DevicesRoute> | undefined;
  const devicesRoute = () =>
    devices ??= import("./devices/devices_route.ts").then(async ({ DevicesRoute }) => {
      // Loading the code and first running it would together hold up publishers for too long.
      await sleep(2);
      return new DevicesRoute(dashboard, actions, deps.settings, deps.edits);
    });
  const ofTables = (route: "table" | "data"): HttpRoute["answer"] => async (call) => {
    const response = await (await tableRoutes())[route](call);
    if (call.request.method === "DELETE" && response.status !== 403) (await devices)?.forget();
    return response;
  };
  const tables: HttpRoute = { methods: ["GET", "DELETE"], answer: ofTables("table") };
  const data: HttpRoute = { methods: ["DELETE"], answer: ofTables("data") };
  let ofAlerts: Promise<AlertRoutes> | undefined;
  const alertRoutes = () =>
    ofAlerts ??= import("./alerts/routes.ts").then(({ AlertRoutes }) =>
      new AlertRoutes(deps, dashboard.mostLasting())
    );
  const unguarded = () =>
    credentials().acl === undefined &&
    configuration.amqp!.listeners.some((listener) =>
      listener.kind === "tcp" && credentials().amqpListeners.get(listener.name)!.allowAnonymous &&
      !listener.tls?.requireCertificate
    );
  const wiping = ([path, route]: readonly [string, HttpRoute]): [string, HttpRoute] => [path, {
    ...route,
    async answer(call) {
      const response = await route.answer(call);
      if (response.status < 300 && deletesData(call.request)) {
        await wipeProviders(broker.providers.values());
      }
      return response;
    },
  }];
  return new Map<string, HttpRoute>([
    ["/", {
      methods: ["GET", "HEAD"],
      // The page is loaded at its first use, so that it costs nothing at the start.
      answer: () => page ??= import("./page/page.ts").then(({ pageResponse }) => pageResponse()),
    }],
    ["/health", {
      methods: ["GET", "HEAD"],
      open: true,
      answer: () =>
        configuration.standby && unconfirmed(broker.providers.values()) ||
        health(turn, clock, clockwork),
    }],
    ["/metrics", { methods: ["GET", "HEAD"], answer: () => scrapes.answer() }],
    ...deps.api ? [wiping(["/api/{rest}", apiRoute(deps.api, actions, clock, unguarded)])] : [],
    listing("acl", ({ request: { query } }) => acl(credentials().acl, query, deps.users?.source)),
    listing(
      "alerts",
      ({ caller, request: { query } }) => {
        const wanted = query.get("rule");
        const alerts = alertsFor(deps.alerts?.(), caller).filter(({ rule }) =>
          wanted === null || rule === wanted
        );
        return jsonResponse(200, { alerts });
      },
    ),
    listing(
      "alerts/history",
      ({ caller, request: { query } }) => listHistory(deps.alerts?.(), caller, query, clock),
    ),
    listing("alerts/status", async ({ caller, operator, request: { query } }) => {
      const maySave = operator !== undefined && actions.isOnFor(operator);
      return (await alertRoutes()).status(
        caller,
        query.has("phone", "true") ? { maySave } : undefined,
        query.has("keys", "true"),
      );
    }),
    ["/v1/operations/alerts/test", {
      methods: ["POST"],
      answer: ({ request, operator, caller }) =>
        actions.run(request, operator, async () => (await alertRoutes()).test(caller)),
    }],
    listing(
      "bridges",
      ({ request: { query } }) =>
        query.has("parked")
          ? parkedTopics(deps, query)
          : jsonResponse(200, { bridges: deps.bridges?.() ?? [] }),
    ),
    listing("config", ({ request: { query } }) => new ConfigRoute(deps.settings()).answer(query)),
    listing("consumers", () => consumers(broker.channels)),
    listing("devices", async (call) => (await devicesRoute()).answer(call)),
    listing("devices/history", async (call) => (await devicesRoute()).offer(call)),
    listing("groups", () => jsonResponse(200, groups(broker))),
    ["/v1/operations/data", data],
    ["/v1/operations/edits", editsRoute(deps.edits, actions)],
    ["/v1/operations/ingest/{name}", tables],
    ["/v1/operations/ingest/{name}/{kind}", tables],
    listing("memory", memoryAnswer),
    listing(
      "overview",
      ({ caller }) => (seesBridgeTopics(caller) ? overview : unnamedOverview).answer(),
    ),
    listing("position-lost", () => positionLost(counters.positionLosses)),
    listing("queues/{name}", (call) => {
      // An invalid encoding gives the empty string, which matches no name.
      const name = percentDecoded(call.names.name) ?? "";
      if (call.request.query.has("list")) return queueList(dashboard, actions, name, call);
      const channel = broker.routes.channel(name);
      if (channel?.kind !== "queue") return textResponse(404, "there is no such queue\n");
      return queue(channel, clock);
    }),
    listing("refused", () => refused(counters)),
    listing("sessions", () => sessions(broker.sessions.values())),
    listing("sessions/traces", () => jsonResponse(200, packetTrace.report())),
    listing("users", () => users(configuration, credentials().listeners)),
    ...Object.entries(pageAnswers(dashboard, actions, version, startedAt, deps.settings)).map((
      [name, answer],
    ) => listing(name, answer)),
    ...actionRoutes(dashboard, actions),
    ...deps.users?.routes(actions).map(wiping) ?? [],
  ]);
}

/** It knows only the routes below `/api` and those of users. */
function deletesData({ method, path }: HttpRequest): boolean {
  return method === "DELETE" ? !path.startsWith("/api/connections/") : path === `${USERS}/remove`;
}

function listing(name: string, answer: HttpRoute["answer"]): [path: string, route: HttpRoute] {
  return [`/v1/operations/${name}`, { methods: ["GET"], answer }];
}
