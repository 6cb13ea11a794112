/** The routes that say what each alert rule watches and who receives it, and that send a test. */
import { lastHeard } from "../../alerts/listed_devices.ts";
import type { TableRule } from "../../alerts/table_rule.ts";
import { TEST_LASTS_MS } from "../../alerts/test_alert.ts";
import { scopesAllow } from "../../auth/scopes.ts";
import { BROKER_RULE } from "../../config/checks/alerts.ts";
import { writtenKeys } from "../../config/edits/change.ts";
import { rulesIn, type Settings } from "../../config/settings.ts";
import { type HttpResponse, jsonResponse } from "../../listeners/http/message.ts";
import type { Provider } from "../../storage/contract.ts";
import { ALERTS } from "../../topics/filter.ts";
import type { Caller } from "../access.ts";
import type { DashboardDependencies } from "../dashboard.ts";
import type { AlertReceiver, AlertsStatus, RuleStatus } from "./answers.ts";
import { PhoneTopic } from "./phone.ts";
import { receives, systemSubscribers, type TopicReader } from "./receivers.ts";

const MOST_LISTED = 50;

export class AlertRoutes {
  readonly #phone: PhoneTopic;
  #lastTest: { readonly at: string; readonly endsAt: number } | undefined;

  constructor(
    private readonly deps: DashboardDependencies & { settings(): Settings },
    provider: Provider,
  ) {
    this.#phone = new PhoneTopic(deps.broker.context, provider);
  }

  /**
   * @param phone set if the answer is to have what the lines for a phone need
   * @param withKeys true if each rule is to have its keys as they are written
   */
  async status(
    caller: Caller | undefined,
    phone?: { readonly maySave: boolean },
    withKeys = false,
  ): Promise<HttpResponse> {
    const { broker, broker: { context: { clock } }, outbound, settings } = this.deps;
    const began = clock.monotonic();
    const tables = this.deps.alerts?.()?.tables;
    const mayRead = (route: string) => scopesAllow(caller?.scopes, `/v1/operations/${route}`);
    void tables?.readUnread();
    const rules = [...tables?.all ?? []];
    const filters = [`${ALERTS}#`, `${ALERTS}${BROKER_RULE}/#`, ...rules.map(alertFilterOf)];
    const readers = [...outbound?.() ?? [], ...await systemSubscribers(broker)]
      .filter((reader) => filters.some((filter) => receives(reader, filter)));
    const test = began < (this.#lastTest?.endsAt ?? 0) ? this.#lastTest : undefined;
    const shown = ({ kind, name, connected, traced }: TopicReader): AlertReceiver => {
      const isNamed = mayRead(kind === "subscriber" ? "sessions" : "bridges");
      const reason = isNamed ? traced?.reason : undefined;
      return {
        kind,
        name: isNamed ? name : null,
        connected,
        test: test && traced && { ...traced, reason },
      };
    };
    const bridges = readers.filter(({ kind }) => kind !== "subscriber");
    const written = withKeys ? rulesIn(settings()) : [];
    const keys = new Map(written.map((rule) => [rule.name, writtenKeys(rule)]));
    const status: AlertsStatus = {
      enabled: true,
      broker: settings().block("alerts").flag("broker")!,
      rules: rules.filter(({ rule }) => mayRead(`ingest/${rule.table}`)).map((each) => (
        { ...statusOf(each, readers), keys: keys.get(each.rule.name) }
      )),
      receivers: readers.slice(0, MOST_LISTED).map(shown),
      receivers_total: readers.length,
      is_forwarded: bridges.length > 0 &&
        rules.every((rule) => bridges.some((bridge) => receives(bridge, alertFilterOf(rule)))),
      phone: phone &&
        await this.#phone.offer(settings(), bridges.map(({ name }) => name), phone.maySave),
      tested_at: test?.at ?? null,
      took_ms: Math.round(clock.monotonic() - began),
    };
    return jsonResponse(200, status);
  }

  async test(caller: Caller | undefined): Promise<HttpResponse> {
    const { broker: { context: { clock } }, outbound = () => [] } = this.deps;
    const alerts = this.deps.alerts?.();
    if (alerts === undefined) {
      return jsonResponse(409, { error: "conflict", reason: "alerts have not started yet" });
    }
    const at = new Date(alerts.time.wall()).toISOString();
    this.#lastTest = { at, endsAt: clock.monotonic() + TEST_LASTS_MS };
    await alerts.sendTest((message) => {
      for (const { trace } of outbound()) trace(message);
      return () => outbound().some(({ traced }) => traced?.outcome === "waiting");
    });
    return await this.status(caller);
  }
}

function alertFilterOf({ rule: { name, topic = "#", by, hasSparkplug } }: TableRule): string {
  if (hasSparkplug) return `${ALERTS}${name}/#`;
  return `${ALERTS}${name}/${topic}${by && !topic.endsWith("#") ? "/+" : ""}`;
}

const timeText = (ms = 0) => ms > 0 ? new Date(ms).toISOString() : null;

function statusOf(watched: TableRule, readers: readonly TopicReader[]): RuleStatus {
  const { rows, watch: { name, devices, announcer: { active, muted } } } = watched;
  const last = devices.values().reduce((most, { receivedAt = 0 }) => Math.max(most, receivedAt), 0);
  const listed = rows === "read" ? lastHeard(watched.rule, watched.watch) : undefined;
  return {
    name,
    devices: rows === "read" ? devices.size : null,
    firing: active,
    muted: muted || undefined,
    last_reading: timeText(last),
    listed: listed?.map(({ by, at }) => ({ by, last_reading: timeText(at) })),
    is_received: readers.some((reader) => receives(reader, alertFilterOf(watched))),
  };
}
