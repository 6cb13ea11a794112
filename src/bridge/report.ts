/** Builds the status of a bridge for `/v1/operations/bridges`, the web page and the metrics. */
import type { BridgeRule } from "../config/bridges.ts";
import { ageOf, type Nanoseconds, toMilliseconds } from "../platform/clock.ts";
import type { Bridge } from "./bridge.ts";

/**
 * The maximum number of parked topics that a bridge's status lists. A topic is parked when the
 * remote broker keeps refusing it.
 */
const PARKED_SHOWN = 20;

export type BridgeReport = ReturnType<typeof report>;

export function report(bridge: Bridge) {
  const { deps, inbox, subscriptions } = bridge;
  const { settings, context: { clock } } = deps;
  const rules = settings.rules.map((rule) => ruleReport(bridge, rule));
  const held = inbox.reason ?? rules.find(({ reason }) => reason !== null)?.reason;
  const retries = [bridge, inbox, subscriptions].map(({ retry }) => retry.count);
  const { parking, advice } = bridge.outbox;
  const parked = parking.totals();
  return {
    name: settings.name,
    peer: settings.peer.text,
    client_id: settings.clientId,
    state: stateOf(bridge),
    connected: deps.connected,
    state_seconds: Math.floor((clock.monotonic() - bridge.changedAt) / 1_000),
    protocol: bridge.protocol ?? null,
    held: held !== undefined,
    reason: deps.whyDown ?? held ?? null,
    lag_records: sum(rules.map((rule) => rule.lag_records)),
    lag_seconds: Math.max(...rules.map((rule) => rule.lag_seconds)),
    in_flight: bridge.outbox.inFlight,
    inbound_waiting: inbox.lag,
    healing: bridge.healer.healing,
    healed: { ...bridge.healer.copier.copied },
    sent: deps.sent,
    received: deps.received,
    loops_skipped: deps.loopsSkipped,
    reconnects: Math.max(0, bridge.connections - 1),
    retries: sum(retries) + sum(rules.map((rule) => rule.retries)),
    unsent: { ...deps.unsent },
    unstored: { ...deps.unstored },
    last_drop: deps.lastDrop ?? null,
    parked_topics: parked.topics,
    parked_records: parked.records,
    parked: [...parking.describe().take(PARKED_SHOWN)],
    advice: advice.text ?? null,
    rules,
  };
}

function stateOf({ deps, subscriptions }: Bridge) {
  if (!deps.connected) return deps.whyDown === undefined ? "connecting" : "down";
  return subscriptions.asking && subscriptions.refused.size === 0 ? "connecting" : "connected";
}

function ruleReport({ rules, subscriptions, deps }: Bridge, settings: BridgeRule) {
  const { direction, filter, topic } = settings;
  const outbound = rules.find((rule) => rule.settings === settings);
  const sources = outbound?.sources ?? [];
  const now = deps.context.clock.wall();
  const age = (since: Nanoseconds | undefined) => toMilliseconds(ageOf(since || now, now)) / 1_000;
  const reasons = [
    ...sources.map(({ lane }) => lane.reason),
    ...outbound?.failures.values() ?? [],
    direction === "out" ? undefined : subscriptions.refused.get(filter),
  ];
  return {
    direction,
    filter,
    topic: topic ?? null,
    reader: outbound?.reader ?? null,
    reason: reasons.find((reason) => reason !== undefined) ?? null,
    lag_records: sum(sources.map(({ lag }) => lag)),
    lag_seconds: Math.max(0, ...sources.map(({ since }) => age(since))),
    retries: sum(sources.map(({ lane }) => lane.retry.count)),
  };
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}
