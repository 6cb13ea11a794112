import type { BridgeRule } from "../config/resolve/bridges.ts";
import { ageOf, type Nanoseconds, toMilliseconds } from "../platform/time/clock.ts";
import type { BridgeBase } from "./base.ts";
import { Bridge } from "./bridge.ts";

const PARKED_SHOWN = 20;

/** Finds a peer's reason string, or the start of a webhook's answer. Either may repeat a topic. */
const PEERS_WORDS = /(?<=\(0x[\da-f]+\)): .*| \(it said: .*/s;

const WITHHELD = "the log says why";

export type BridgeReport = ReturnType<typeof report>;

export function report(bridge: BridgeBase) {
  const { deps } = bridge;
  const mqtt = mqttBridge(bridge);
  const { settings, context: { clock } } = deps;
  const rules = settings.rules.map((rule) => ruleReport(bridge, rule));
  const held = mqtt?.inbox.reason ?? rules.find(({ reason }) => reason !== null)?.reason;
  const retries = [bridge, mqtt?.inbox, mqtt?.subscriptions].map((part) => part?.retry.count ?? 0);
  const { parking } = bridge.outbox;
  const parked = parking.totals();
  return {
    name: settings.name,
    peer: deps.addresses.current.text,
    client_id: mqtt ? settings.clientId : null,
    state: stateOf(bridge),
    connected: deps.connected,
    state_seconds: Math.floor((clock.monotonic() - bridge.changedAt) / 1_000),
    protocol: bridge.protocol ?? null,
    held: held !== undefined,
    reason: deps.whyDown ?? held ?? null,
    lag_records: sum(rules.map((rule) => rule.lag_records)),
    lag_seconds: Math.max(...rules.map((rule) => rule.lag_seconds)),
    in_flight: bridge.outbox.inFlight,
    inbound_waiting: mqtt?.inbox.lag ?? 0,
    healing: mqtt?.healer.healing ?? false,
    healed: { out: 0, in: 0, ...mqtt?.healer.copier.copied },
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
    ...parking.suspect?.parked === false && { suspected_topic: parking.suspect.topic },
    advice: mqtt?.outbox.advice.text ?? null,
    rules,
  };
}

/** Returns the report for an operator who may not see topics and client ids. */
export function withoutNames({ suspected_topic: _, ...whole }: BridgeReport): BridgeReport {
  const { state, reason, last_drop: lastDrop, rules } = whole;
  return {
    ...whole,
    reason: reason && (state === "down" ? reason.replace(PEERS_WORDS, "") : WITHHELD),
    last_drop: lastDrop && `a message was dropped, and ${WITHHELD}`,
    parked: [],
    rules: rules.map((rule) => ({ ...rule, reason: rule.reason && WITHHELD })),
  };
}

export function mqttBridge(bridge: BridgeBase): Bridge | undefined {
  return bridge instanceof Bridge ? bridge : undefined;
}

function stateOf(bridge: BridgeBase) {
  const { deps } = bridge;
  const subscriptions = mqttBridge(bridge)?.subscriptions;
  if (!deps.connected) return deps.whyDown === undefined ? "connecting" : "down";
  if (deps.checking) return "connecting";
  return subscriptions?.asking && subscriptions.refused.size === 0 ? "connecting" : "connected";
}

function ruleReport(bridge: BridgeBase, settings: BridgeRule) {
  const { rules, deps } = bridge;
  const { direction, filter, topic } = settings;
  const outbound = rules.find((rule) => rule.settings === settings);
  const sources = outbound?.sources ?? [];
  const now = deps.context.clock.wall();
  const age = (since: Nanoseconds | undefined) => toMilliseconds(ageOf(since || now, now)) / 1_000;
  const reasons = [
    ...sources.map(({ lane }) => lane.reason),
    ...outbound?.failures.values() ?? [],
    direction === "out" ? undefined : mqttBridge(bridge)?.subscriptions.refused.get(filter),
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
