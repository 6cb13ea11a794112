/** Prints the startup banner to standard error, so that standard output holds only log lines. */
import type { Broker } from "../broker/broker.ts";
import { admitsNobody } from "../config/closed_listeners.ts";
import { isLoopback } from "../config/values/address.ts";
import type { Configuration, MqttListenerConfiguration } from "../config/configuration.ts";
import { counted } from "../platform/text/counted.ts";
import { visible } from "../platform/text/visible.ts";
import type { ConfigurationPair } from "../config/in_force.ts";
import { NO_FILE } from "../config/defaults/overrides.ts";
import { retentionsOf, type StatedRetention } from "../config/retention.ts";
import { writeDuration } from "../config/values/units.ts";
import { errorText, lineWriter } from "../platform/log/log.ts";
import { standardStreams } from "../platform/log/standard_streams.ts";
import { queuedFor } from "../operations/stats.ts";
import { VERSION } from "../version.ts";

/** The addresses that the listeners have bound, in the order of the configuration. */
export interface BoundAddresses {
  readonly mqtt: readonly string[];
  readonly amqp: readonly string[];
  readonly http?: readonly string[];
  readonly operations: readonly string[];
  readonly token?: string;
}

type BannerRow = readonly [label: string, text: string];

/** More rows would push the addresses off a small screen. */
const MOST_RETENTION_ROWS = 6;

export function printBanner(
  broker: Broker,
  { configuration, settings }: ConfigurationPair,
  bound: BoundAddresses,
): void {
  const rows: BannerRow[] = [
    ...clientRows("MQTT", configuration.mqtt.listeners, bound.mqtt),
    ...clientRows("AMQP", configuration.amqp?.listeners ?? [], bound.amqp),
    ...clientRows("HTTP", configuration.http?.listeners ?? [], bound.http ?? []),
    ...pageRows(configuration, bound),
    ...dataRows(configuration),
    ...newDatabaseRows(broker, configuration),
    ...retentionRows(retentionsOf(settings)),
    ["Recovered", recovered(broker)],
  ];
  const width = Math.max(...rows.map(([label]) => label.length));
  const lines = [
    "",
    `saguin ${VERSION} is running. Ctrl-C stops it.`,
    ...rows.map(([label, text]) =>
      `  ${label.padEnd(width)}  ${visible(settings.secrets.hide(text))}`
    ),
    ...advice(configuration),
    "",
  ];
  try {
    lineWriter(standardStreams().stderr)(`${lines.join("\n")}\n`);
  } catch (error) {
    broker.context.log.debug("standard error cannot be written", { error: errorText(error) });
  }
}

function isLocal(listener: MqttListenerConfiguration): boolean {
  return listener.kind === "unix" || isLoopback(listener.address);
}

function clientRows(
  protocol: string,
  listeners: readonly MqttListenerConfiguration[],
  addresses: readonly string[],
): BannerRow[] {
  return listeners.map((listener, i) => {
    const tls = listener.kind === "unix" ? undefined : listener.tls;
    const facts = [
      ...listener.kind === "ws" ? ["WebSocket"] : [],
      ...tls === undefined ? [] : ["TLS"],
      isLocal(listener) ? "this machine only" : "open to other machines",
      listener.allowAnonymous && !tls?.requireCertificate ? "no login" : "login required",
    ];
    if (admitsNobody(listener)) return [protocol, `${addresses[i]} (admits nobody: no logins)`];
    return [protocol, `${addresses[i]} (${facts.join(", ")})`];
  });
}

function pageRows(
  { operations }: Configuration,
  { operations: addresses, token }: BoundAddresses,
): BannerRow[] {
  return (operations?.listeners ?? []).flatMap((listener, i): BannerRow[] => {
    // A page that gave way to another program has no address.
    if (listener.kind === "unix" || addresses[i] === undefined) return [];
    const address = addresses[i].replace(/^(0\.0\.0\.0|\[::\]):/, "127.0.0.1:");
    const openTo = isLoopback(listener.address) ? "this machine only" : "open to other machines";
    const scheme = listener.tls === undefined ? "http" : "https";
    return [["Page", `${scheme}://${address}/${token ? `#token=${token}` : ""} (${openTo})`]];
  });
}

function dataRows({ storage }: Configuration): BannerRow[] {
  return [...storage.providers.values()].map((provider) => {
    if (provider.type === "sqlite") return ["Data", provider.filePath];
    if (provider.type === "postgresql") return ["Data", `PostgreSQL, provider ${provider.name}`];
    const saved = provider.snapshotDir === undefined ? "lost" : `saved in ${provider.snapshotDir}`;
    return ["Data", `memory, ${saved} at a stop`];
  });
}

function newDatabaseRows({ providers }: Broker, { storage }: Configuration): BannerRow[] {
  return [...storage.providers.values()].flatMap((provider): BannerRow[] =>
    provider.type === "sqlite" && providers.get(provider.name)?.beganEmpty
      ? [["New", `there was no database at ${provider.filePath} yet, so it begins empty`]]
      : []
  );
}

export function retentionRows(all: readonly StatedRetention[]): BannerRow[] {
  if (all.length <= MOST_RETENTION_ROWS) {
    return all.map(({ kind, name, says }) => ["Retention", `${kind} ${name} ${says}`]);
  }
  const kinds = Map.groupBy(all, ({ kind }) => kind);
  const counts = Array.from(kinds, ([kind, { length }]) => counted(length, kind)).join(", ");
  return [["Retention", `${counts}: ${deletions(all)}; --check-config lists them all`]];
}

function deletions(all: readonly StatedRetention[]): string {
  const periods = [...new Set(all.flatMap(({ periodMs }) => periodMs ?? []))].sort((a, b) => a - b);
  const range = periods.length > 1 ? [periods[0], periods.at(-1)!] : periods;
  const when = [
    ...range.length > 0 ? [`after ${range.map(writeDuration).join(" to ")}`] : [],
    ...all.some(({ bytes }) => bytes !== undefined) ? ["at a size limit"] : [],
    ...all.some(({ yields }) => yields) ? ["when its room is needed"] : [],
  ].join(" or ");
  const limited = all.filter(({ periodMs, bytes, yields }) => periodMs || bytes || yields).length;
  if (limited === 0) return "data is kept with no time limit";
  return `${limited} ${limited === 1 ? "deletes" : "delete"} old data ${when}`;
}

function recovered(broker: Broker): string {
  const { channels } = broker;
  const retained = broker.publisher.destinations.retained.size();
  let queued = 0;
  for (const session of broker.sessions.values()) queued += queuedFor(session);
  for (const { backlog } of broker.shares.values()) queued += backlog.length;
  let records = 0;
  for (const { kind, store } of channels) {
    if (kind === "append") records += store.next() - store.floor();
    else records += kind === "latest" ? store.size() : store.depth();
  }
  return [
    counted(broker.sessions.size, "session"),
    counted(queued, "queued message"),
    counted(retained, "retained message"),
    ...channels.length === 0 ? [] : [`${counted(records, "record")} in channels`],
  ].join(", ");
}

/** Returns hints on how to let other machines connect, if all MQTT listeners are local. */
function advice({ mqtt, file, auth }: Configuration): string[] {
  if (!mqtt.listeners.every(isLocal)) return [];
  const hasLogin = auth !== undefined ||
    mqtt.listeners.every((listener) => listener.passwordFile !== undefined);
  if (file !== NO_FILE) {
    return [
      `To let other machines in, set ${hasLogin ? "" : "broker.mqtt.password_file and "}` +
      `broker.mqtt.listen.tcp.address: ":1883" in ${visible(file)}.`,
    ];
  }
  if (hasLogin) return ["To let other machines in, set SAGUIN_BIND=0.0.0.0."];
  return [
    "To let other machines in, start with a login:",
    "  SAGUIN_BIND=0.0.0.0 SAGUIN_USER=NAME SAGUIN_PASSWORD=SECRET saguin",
    "or write a configuration with users: saguin --init .",
  ];
}
