/** Turns settings without a finding into the configuration that the broker receives. */
import { type PostgresqlUrl, readUrl } from "./postgresql_url.ts";
import { expandBraces } from "../topics/braces.ts";
import { DEAD_LETTER_SUFFIX, deadLetterFilter } from "../topics/dead_letter.ts";
import { isFault } from "../topics/filter.ts";
import type { LogLevel } from "../platform/log.ts";
import { parseAddress } from "./address.ts";
import { resolveBridge } from "./bridges.ts";
import { type ListenerBlock, listenersOf } from "./checks/listeners.ts";
import { resolveTable } from "./resolve_table.ts";
import { cleanPath } from "./checks/storage.ts";
import type {
  AmqpConfiguration,
  AppendChannelConfiguration,
  BackoffConfiguration,
  ChannelConfiguration,
  Configuration,
  IngestConfiguration,
  IngestRoute,
  Limits,
  MqttConfiguration,
  MqttListenerConfiguration,
  OperationsConfiguration,
  OperationsListenerConfiguration,
  ProviderConfiguration,
  PublishCommit,
  QueueChannelConfiguration,
  TlsConfiguration,
} from "./configuration.ts";
import { NamedFiles } from "./named_files.ts";
import type { Block, Settings } from "./settings.ts";
import { DEFAULT_MQTT_ADDRESS } from "./table/listeners.ts";

/** @param settings of a load that ended without a finding */
export function resolve(settings: Settings, file: string): Configuration {
  const broker = settings.block("broker");
  const storage = broker.block("storage");
  const retained = broker.block("retained");
  const qos2 = broker.block("qos2");
  const session = broker.block("session");
  return {
    file,
    files: new NamedFiles(settings),
    brokerId: text(broker, "id"),
    logLevel: text(broker, "log_level") as LogLevel,
    standby: broker.flag("standby") === true,
    pidFile: broker.text("pid_file"),
    mqtt: resolveMqtt(broker.block("mqtt")),
    operations: resolveOperations(broker.blocks.get("operations")),
    storage: {
      default: text(storage, "default"),
      providers: new Map(
        storage.list("providers").map((block) => [block.name, resolveProvider(block)]),
      ),
    },
    retained: {
      storage: text(retained, "storage"),
      retentionPeriodMs: retained.number("retention_period"),
    },
    qos2: {
      maxInflightPerClient: number(qos2, "max_inflight_per_client"),
      expiresAfterMs: number(qos2, "expires_after"),
    },
    share: {
      expiresAfterMs: broker.blocks.get("share")?.number("expires_after"),
      deliverExpired: broker.blocks.get("share")?.flag("deliver_expired") === true,
    },
    session: {
      storage: text(session, "storage"),
      willGraceMs: session.number("will_grace"),
      ackCommitIntervalMs: number(session, "ack_commit_interval"),
    },
    limits: resolveLimits(broker.block("limits")),
    amqp: resolveAmqp(broker),
    ingest: resolveIngest(settings.blocks.get("ingest")),
    bridges: settings.list("bridges").map(resolveBridge),
    channels: resolveChannels(settings.list("channels")),
  };
}

function resolveMqtt(mqtt: Block): MqttConfiguration {
  const listeners = listenersOf(mqtt.blocks.get("listen")).map((listener) =>
    resolveListener(listener, mqtt)
  );
  return {
    listeners: listeners.length > 0 ? listeners : [{
      kind: "tcp",
      name: "tcp",
      path: "broker.mqtt.listen.tcp",
      address: parseAddress(DEFAULT_MQTT_ADDRESS),
      tls: undefined,
      ...credentials(undefined, mqtt),
    }],
    minProtocolVersion: protocolLevel(mqtt.text("min_protocol_version")),
    sysIntervalMs: mqtt.number("sys_interval"),
    aclFile: mqtt.text("acl_file"),
  };
}

function resolveListener(
  { kind, name, block }: ListenerBlock,
  mqtt: Block,
): MqttListenerConfiguration {
  const base = {
    name,
    path: block.path,
    ...credentials(block, mqtt),
    ...block.flag("user_from_certificate") === false && { ignoresProvedName: true },
  };
  switch (kind) {
    case "tcp":
      return { ...base, kind, address: parseAddress(text(block, "address")), tls: tlsOf(block) };
    case "ws": {
      const address = parseAddress(text(block, "address"));
      const allowedOrigins = block.texts("allowed_origins");
      // Whoever lists a page of the listener itself means to choose among the names of this machine.
      const sameOrigin = block.flag("same_origin") ??
        !allowedOrigins.some((origin) => originPort(origin) === address.port);
      return { ...base, kind, address, tls: tlsOf(block), sameOrigin, allowedOrigins };
    }
    case "unix":
      return {
        ...base,
        kind,
        socket: text(block, "path"),
        mode: parseInt(text(block, "mode"), 8),
        proxyProtocol: block.flag("proxy_protocol") === true,
      };
  }
}

/** Returns the port of a checked origin, which is that of its scheme if none is written. */
function originPort(origin: string): number | undefined {
  const url = URL.parse(origin);
  if (url === null) return undefined;
  return url.port === "" ? (url.protocol === "https:" ? 443 : 80) : Number(url.port);
}

function resolveAmqp(broker: Block): AmqpConfiguration | undefined {
  const amqp = broker.blocks.get("amqp");
  if (amqp === undefined) return undefined;
  const provider = broker.block("storage").list("providers").find(({ name }) =>
    name === amqp.text("storage")
  );
  const mqtt = broker.block("mqtt");
  const listeners = listenersOf(amqp.blocks.get("listen")).map((listener) =>
    resolveListener(listener, mqtt)
  );
  return {
    listeners: listeners.filter((listener) => listener.kind === "tcp"),
    storage: text(amqp, "storage"),
    vhost: text(amqp, "vhost"),
    channelMax: number(amqp, "channel_max"),
    frameMax: number(amqp, "frame_max"),
    heartbeatMs: amqp.number("heartbeat"),
    handshakeTimeoutMs: number(amqp, "handshake_timeout"),
    maxReady: number(amqp, "max_ready"),
    maxReadyBytes: amqp.number("max_ready_bytes"),
    maxMessageSize: Math.min(
      number(amqp, "max_message_size"),
      provider?.number("max_bytes") ?? Infinity,
    ),
    maxUnacked: number(amqp, "max_unacked"),
    maxObjects: number(amqp, "max_objects"),
    publishBatch: number(amqp, "publish_batch"),
    outboundHighWater: number(amqp, "outbound_high_water"),
    crossing: amqp.flag("crossing") === true,
    whenFull: text(amqp, "when_full") === "skip" ? "skip" : "refuse",
    requeueCountsAttempt: amqp.flag("requeue_counts_attempt") === true,
  };
}

/** What routes say of one table belongs together, whichever of them says it. */
function resolveIngest(ingest: Block | undefined): IngestConfiguration | undefined {
  if (ingest === undefined) return undefined;
  const blocks = ingest.list("routes");
  const routes = blocks.map((block): IngestRoute => ({
    filter: text(block, "filter"),
    table: text(block, "table"),
    ...block.text("payload") !== "json" &&
      { payload: block.text("payload") as IngestRoute["payload"] },
  }));
  const names = new Set(routes.map(({ table }) => table));
  return {
    storage: text(ingest, "storage"),
    includeAmqp: ingest.flag("include_amqp") === true,
    routes,
    tables: [...names].map((name) => {
      const of = blocks.filter((block) => block.text("table") === name);
      const saying = (key: string) => of.find((block) => block.settings.has(key)) ?? of[0];
      return {
        ...resolveTable(name, of),
        retentionPeriodMs: saying("retention_period").number("retention_period"),
      };
    }),
  };
}

/**
 * The password file in force and whether a client without a name comes in: a listener with a file of its
 * own takes nothing over from the broker, and what nobody wrote follows from the file.
 */
function credentials(
  listener: Block | undefined,
  mqtt: Block,
): Pick<MqttListenerConfiguration, "passwordFile" | "allowAnonymous" | "anonymousKey"> {
  const own = listener?.text("password_file");
  const passwordFile = own ?? mqtt.text("password_file");
  const written = listener?.flag("allow_anonymous") ??
    (own === undefined ? mqtt.flag("allow_anonymous") : undefined);
  if (written !== true) {
    return { passwordFile, allowAnonymous: written ?? passwordFile === undefined };
  }
  const anonymousKey = listener?.settings.get("allow_anonymous") ??
    mqtt.settings.get("allow_anonymous");
  return { passwordFile, allowAnonymous: true, anonymousKey };
}

function resolveOperations(operations: Block | undefined): OperationsConfiguration | undefined {
  if (operations === undefined) return undefined;
  return {
    listeners: listenersOf(operations.blocks.get("listen")).map((listener) =>
      resolveOperationsListener(listener, operations)
    ),
    minScrapeIntervalMs: number(operations, "min_scrape_interval"),
    actions: operations.flag("actions") === true,
  };
}

function resolveOperationsListener(
  { kind, name, block }: ListenerBlock,
  operations: Block,
): OperationsListenerConfiguration {
  const passwordFile = block.text("password_file") ?? operations.text("password_file");
  const base = { name, path: block.path, passwordFile };
  if (kind !== "unix") {
    return {
      ...base,
      kind: "tcp",
      address: parseAddress(text(block, "address")),
      tls: tlsOf(block),
    };
  }
  return {
    ...base,
    kind,
    socket: text(block, "path"),
    mode: parseInt(text(block, "mode"), 8),
    proxyProtocol: block.flag("proxy_protocol") === true,
  };
}

function tlsOf(listener: Block): TlsConfiguration | undefined {
  const tls = listener.blocks.get("tls");
  if (tls === undefined) return undefined;
  return {
    certFile: text(tls, "cert_file"),
    keyFile: text(tls, "key_file"),
    minVersion: tls.text("min_version") === "1.3" ? "1.3" : "1.2",
    crlFile: tls.text("crl_file"),
    clientCaFile: tls.text("client_ca_file"),
    requireCertificate: tls.flag("require_certificate") === true,
  };
}

function resolveProvider(block: Block): ProviderConfiguration {
  const base = { name: block.name, place: block.place, maxBytes: block.number("max_bytes") };
  if (text(block, "type") === "postgresql") {
    return {
      ...base,
      type: "postgresql",
      url: readUrl(String(block.value("url"))) as PostgresqlUrl,
      passwordFile: block.text("password_file"),
      schema: text(block, "schema"),
      acknowledge: text(block, "acknowledge") as "committed" | "synced" | "replicated",
      poolSize: number(block, "pool_size"),
      leaseMs: number(block, "lease"),
      waitMs: number(block, "wait_for_database"),
      statementTimeoutMs: number(block, "statement_timeout"),
    };
  }
  if (text(block, "type") === "memory") {
    const directory = block.text("snapshot_dir");
    return {
      ...base,
      type: "memory",
      snapshotDir: directory === undefined ? undefined : cleanPath(directory),
    };
  }
  return {
    ...base,
    type: "sqlite",
    filePath: cleanPath(text(block, "file_path")),
    acknowledge: text(block, "acknowledge") === "synced" ? "synced" : "committed",
    publishCommit: publishCommit(block),
    readConnections: number(block, "read_connections"),
    flushIntervalMs: number(block, "flush_interval"),
    lockTimeoutMs: number(block, "lock_timeout"),
    ...block.settings.has("page_size") && { pageSize: Number(text(block, "page_size")) },
    ...block.settings.has("file_mode") && { fileMode: parseInt(text(block, "file_mode"), 8) },
    ...block.settings.has("file_group") && { fileGroup: text(block, "file_group") },
  };
}

function publishCommit(provider: Block): PublishCommit {
  if (provider.isNone("publish_commit_interval")) return { kind: "each" };
  const intervalMs = provider.number("publish_commit_interval");
  if (intervalMs === undefined) return { kind: "collecting" };
  const maxRecords = number(provider, "publish_commit_max_records");
  return { kind: "interval", intervalMs, maxRecords };
}

function resolveLimits(limits: Block): Limits {
  return {
    maxMessageSize: number(limits, "max_message_size"),
    maxTopicLength: number(limits, "max_topic_length"),
    maxTopicLevels: number(limits, "max_topic_levels"),
    maxClientIdLength: number(limits, "max_client_id_length"),
    maxHeaderCount: number(limits, "max_header_count"),
    maxHeaderBytes: number(limits, "max_header_bytes"),
    maxConnections: number(limits, "max_connections"),
    maxSubscriptions: number(limits, "max_subscriptions"),
    maxSessionExpiryMs: number(limits, "max_session_expiry"),
    maxKeepaliveMs: limits.number("max_keepalive"),
    publishRate: limits.number("publish_rate"),
    publishBytes: limits.number("publish_bytes"),
    writeTimeoutMs: limits.number("write_timeout"),
    connectTimeoutMs: number(limits, "connect_timeout"),
    maxConnectSize: number(limits, "max_connect_size"),
    maxConnectRate: limits.number("max_connect_rate"),
    sessionQueueBytes: number(limits, "session_queue_bytes"),
    burstBytes: number(limits, "burst_bytes"),
    slowestReader: limits.number("slowest_reader"),
  };
}

function resolveChannels(blocks: readonly Block[]): readonly ChannelConfiguration[] {
  const byName = [...blocks].sort((a, b) => a.name < b.name ? -1 : 1);
  const channels: ChannelConfiguration[] = [];
  for (const block of byName) {
    const channel = resolveChannel(block);
    channels.push(channel);
    if (channel.type === "queue") channels.push(deadLetters(channel, block));
  }
  return channels;
}

function resolveChannel(block: Block): ChannelConfiguration {
  const filter = text(block, "filter");
  const filters = expandBraces(filter);
  if (isFault(filters)) throw new TypeError(`${block.path}.filter was not checked`);
  const base = {
    name: block.name,
    filter,
    filters,
    storage: text(block, "storage"),
    place: block.place,
  };
  switch (text(block, "type")) {
    case "append":
      return {
        ...base,
        type: "append",
        start: text(block, "start") === "tail" ? "tail" : "floor",
        retentionPeriodMs: block.number("retention_period"),
        retentionBytes: block.number("retention_bytes"),
        maxBytes: block.number("max_bytes"),
        deadLetterOf: undefined,
      };
    case "latest":
      return {
        ...base,
        type: "latest",
        retentionPeriodMs: block.number("retention_period"),
        deletionRetentionPeriodMs: block.number("deletion_retention_period"),
      };
    default:
      return {
        ...base,
        type: "queue",
        maxBytes: block.number("max_bytes"),
        visibilityTimeoutMs: number(block, "visibility_timeout"),
        jobExpiresAfterMs: block.number("job_expires_after"),
        maxAttempts: number(block.block("retry"), "max_attempts"),
        backoff: backoff(block.block("retry")),
        deadLetter: block.name + DEAD_LETTER_SUFFIX,
      };
  }
}

/** The channel that takes what a queue gives up on. */
function deadLetters(queue: QueueChannelConfiguration, block: Block): AppendChannelConfiguration {
  const filter = deadLetterFilter(queue.filter);
  return {
    name: queue.deadLetter,
    type: "append",
    filter,
    filters: [filter],
    storage: queue.storage,
    place: queue.place,
    start: "floor",
    retentionPeriodMs: block.number("dlq_retention_period"),
    retentionBytes: block.number("dlq_retention_bytes"),
    maxBytes: undefined,
    deadLetterOf: queue.name,
  };
}

function backoff(retry: Block): BackoffConfiguration {
  const kind = retry.text("backoff");
  if (kind !== "linear" && kind !== "exponential") return { kind: "none" };
  return { kind, baseMs: number(retry, "backoff_base") };
}

function text(block: Block, key: string): string {
  const value = block.text(key);
  if (value === undefined) throw new TypeError(`${block.path}.${key} was not checked`);
  return value;
}

function number(block: Block, key: string): number {
  const value = block.number(key);
  if (value === undefined) throw new TypeError(`${block.path}.${key} was not checked`);
  return value;
}

function protocolLevel(version: string | undefined): 3 | 4 | 5 {
  return version === "5" ? 5 : version === "3.1.1" ? 4 : 3;
}
