/**
 * A configuration as the broker receives it: checked, complete, in the units of the code. Every default
 * has been filled in from the schema table, so no room repeats one. Durations are milliseconds, sizes
 * bytes; `undefined` where the file said `none` or where absence means that there is no bound.
 */
import type { PostgresqlUrl } from "./postgresql_url.ts";
import type { IngestTable } from "./ingest_table.ts";
import type { Address } from "./address.ts";
import type { Fields } from "./fields.ts";
import type { Place } from "./finding.ts";
import type { BridgeConfiguration } from "./bridges.ts";
import type { NamedFiles } from "./named_files.ts";

export type { Address, Place };

export interface Configuration extends Fields<"broker"> {
  /** The path given on the command line. */
  readonly file: string;
  /** For messages about a file that the configuration names. */
  readonly files: NamedFiles;
  readonly mqtt: MqttConfiguration;
  /** Undefined: nothing of operations listens. */
  readonly operations: OperationsConfiguration | undefined;
  readonly storage: StorageConfiguration;
  readonly retained: RetainedConfiguration;
  readonly qos2: ExactlyOnceConfiguration;
  readonly share: ShareConfiguration;
  readonly session: SessionConfiguration;
  readonly limits: Limits;
  /** Undefined: AMQP does not listen and costs nothing. */
  readonly amqp: AmqpConfiguration | undefined;
  /** Undefined: no publish becomes a row of a table, and it costs nothing. */
  readonly ingest: IngestConfiguration | undefined;
  readonly bridges: readonly BridgeConfiguration[];
  /**
   * Every channel in ascending order of its name's UTF-16 code units, each queue followed directly by
   * its derived dead-letter channel. The order carries no meaning for routing.
   */
  readonly channels: readonly ChannelConfiguration[];
}

// ------------------------------------------------------------------------------------------- listeners

export interface MqttConfiguration extends Fields<"broker.mqtt"> {
  /** At least one; with no listener written, the plain default on port 1883. */
  readonly listeners: readonly MqttListenerConfiguration[];
  /** Protocol level: 4 is MQTT 3.1.1, 5 is MQTT 5. */
  readonly minProtocolVersion: 3 | 4 | 5;
}

export type MqttListenerConfiguration =
  | TcpListenerConfiguration
  | WsListenerConfiguration
  | UnixListenerConfiguration;

interface ListenerBase {
  /** Unique among the MQTT listeners: the listener id of logs and routes. */
  readonly name: string;
  /** How errors call it: `broker.mqtt.listen.tcp`, or `broker.mqtt.listen.tcp[<name>]`. */
  readonly path: string;
  /** The file in force: the listener's own, else `broker.mqtt.password_file`. */
  readonly passwordFile: string | undefined;
  /** The listener's own setting, or else what follows from its password file and from `broker.mqtt`. */
  readonly allowAnonymous: boolean;
  /** `user_from_certificate: false`. */
  readonly ignoresProvedName?: boolean;
  /** The `allow_anonymous: true` that holds here, where one is written. */
  readonly anonymousKey?: { readonly place: Place; readonly path: string };
}

export interface TcpListenerConfiguration extends ListenerBase {
  readonly kind: "tcp";
  readonly address: Address;
  readonly tls: TlsConfiguration | undefined;
}

export interface WsListenerConfiguration extends ListenerBase {
  readonly kind: "ws";
  readonly address: Address;
  readonly tls: TlsConfiguration | undefined;
  readonly sameOrigin: boolean;
  /** As browsers send them; empty checks nothing. */
  readonly allowedOrigins: readonly string[];
}

export interface UnixListenerConfiguration extends ListenerBase {
  readonly kind: "unix";
  /** Absolute, or `@name` for an abstract one. */
  readonly socket: string;
  /** Permission bits, such as 0o660. */
  readonly mode: number;
  readonly proxyProtocol: boolean;
}

export interface OperationsConfiguration extends Fields<"broker.operations"> {
  /** At least one. */
  readonly listeners: readonly OperationsListenerConfiguration[];
}

export type OperationsListenerConfiguration =
  | OperationsTcpConfiguration
  | OperationsUnixConfiguration;

interface OperationsListenerBase {
  /** Unique among the operations listeners. */
  readonly name: string;
  readonly path: string;
  /** The operators of this listener: its own file, else `broker.operations.password_file`. */
  readonly passwordFile: string | undefined;
}

export interface OperationsTcpConfiguration extends OperationsListenerBase {
  readonly kind: "tcp";
  readonly address: Address;
  readonly tls: TlsConfiguration | undefined;
}

export interface OperationsUnixConfiguration extends OperationsListenerBase {
  readonly kind: "unix";
  readonly socket: string;
  readonly mode: number;
  readonly proxyProtocol: boolean;
}

export interface TlsConfiguration {
  readonly certFile: string;
  readonly keyFile: string;
  readonly minVersion: "1.2" | "1.3";
  readonly clientCaFile: string | undefined;
  readonly crlFile?: string;
  /** False without `clientCaFile`. */
  readonly requireCertificate: boolean;
}

export interface AmqpConfiguration extends Fields<"broker.amqp"> {
  /** At least one. */
  readonly listeners: readonly TcpListenerConfiguration[];
  /** The largest message body in bytes. It is never more than `max_bytes` of the provider. */
  readonly maxMessageSize: number;
}

export interface IngestConfiguration extends Fields<"ingest"> {
  /** At least one, in the order of the file. */
  readonly routes: readonly IngestRoute[];
  /** Every table that a route names, in the order of the first one that does. */
  readonly tables: readonly IngestTableConfiguration[];
}

export interface IngestRoute {
  /** A plain filter. */
  readonly filter: string;
  readonly table: string;
  /** Absent for JSON, which needs no decoding. */
  readonly payload?: "text" | "binary" | "cbor" | "sparkplug";
}

export interface IngestTableConfiguration extends IngestTable {
  readonly retentionPeriodMs: number | undefined;
}

// ----------------------------------------------------------------------------------------- storage

export interface StorageConfiguration extends Fields<"broker.storage"> {
  /** By name; every provider written, also those that nothing uses. */
  readonly providers: ReadonlyMap<string, ProviderConfiguration>;
}

export type ProviderConfiguration =
  | MemoryProviderConfiguration
  | SqliteProviderConfiguration
  | PostgresqlProviderConfiguration;

/** The fields that a provider of the given type has without any conversion. */
type ProviderBase<Type extends string> = Fields<"broker.storage.providers.*", Type> & {
  readonly name: string;
  readonly place: Place;
};

export interface MemoryProviderConfiguration extends ProviderBase<"memory"> {
  readonly type: "memory";
  /** The absolute path of the snapshot directory, or undefined for `none`. */
  readonly snapshotDir: string | undefined;
}

export interface PostgresqlProviderConfiguration extends ProviderBase<"postgresql"> {
  readonly type: "postgresql";
  readonly url: PostgresqlUrl;
}

export interface SqliteProviderConfiguration extends ProviderBase<"sqlite"> {
  readonly type: "sqlite";
  /** The absolute path of the database, without `.`, `..` or doubled slashes. */
  readonly filePath: string;
  /** With `synced`, a publish is acknowledged only after the fsync of its transaction. */
  readonly acknowledge: "committed" | "synced";
  readonly publishCommit: PublishCommit;
  /** The page size in bytes for a new database file. An existing file keeps its page size. */
  readonly pageSize?: number;
}

/**
 * When publishes commit:
 *
 * - `collecting`: at once, and what arrives while a commit runs is the next one
 * - `each`: one transaction a publish
 * - `interval`: after so many records or so long, whichever comes first
 */
export type PublishCommit =
  | { readonly kind: "collecting" }
  | { readonly kind: "each" }
  | { readonly kind: "interval"; readonly intervalMs: number; readonly maxRecords: number };

export type RetainedConfiguration = Fields<"broker.retained">;
export type ExactlyOnceConfiguration = Fields<"broker.qos2">;
export type ShareConfiguration = Fields<"broker.share">;
export type SessionConfiguration = Fields<"broker.session">;
export type Limits = Fields<"broker.limits">;

// ---------------------------------------------------------------------------------------- channels

export type ChannelConfiguration =
  | AppendChannelConfiguration
  | LatestChannelConfiguration
  | QueueChannelConfiguration;

interface ChannelConfigurationBase {
  readonly name: string;
  /** As written, braces included; `<name>/#` where none is written. */
  readonly filter: string;
  /** `filter` with its braces expanded: plain MQTT filters, one or more. */
  readonly filters: readonly string[];
  /** Name of a provider. */
  readonly storage: string;
  /** The channel's name in the file; for a dead-letter channel, its queue's. */
  readonly place: Place;
}

export interface AppendChannelConfiguration extends ChannelConfigurationBase {
  readonly type: "append";
  /** Where a reader without a stored position starts. */
  readonly start: "floor" | "tail";
  readonly retentionPeriodMs: number | undefined;
  readonly retentionBytes: number | undefined;
  readonly maxBytes: number | undefined;
  /** The queue this dead-letter channel is derived from; undefined for a channel of the file. */
  readonly deadLetterOf: string | undefined;
}

export interface LatestChannelConfiguration extends ChannelConfigurationBase {
  readonly type: "latest";
  readonly retentionPeriodMs: number | undefined;
  /** How long a deletion is kept; undefined: for the channel's life. */
  readonly deletionRetentionPeriodMs: number | undefined;
}

export interface QueueChannelConfiguration extends ChannelConfigurationBase {
  readonly type: "queue";
  readonly maxBytes: number | undefined;
  readonly visibilityTimeoutMs: number;
  /** Undefined: a job never expires. */
  readonly jobExpiresAfterMs: number | undefined;
  readonly maxAttempts: number;
  readonly backoff: BackoffConfiguration;
  /** The derived dead-letter channel: `<name>__dlq`, next in `channels`. */
  readonly deadLetter: string;
}

/** The gap before a failed job is offered again; the same shape as the queue store's `Backoff`. */
export type BackoffConfiguration =
  | { readonly kind: "none" }
  | { readonly kind: "linear" | "exponential"; readonly baseMs: number };
