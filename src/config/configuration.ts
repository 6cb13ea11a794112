/**
 * The types of the resolved configuration that the broker uses. It has passed validation, and all
 * defaults are filled in from the key tables, so no other module repeats a default. Durations are
 * in milliseconds and sizes in bytes. A field is undefined if its key is `none`, or is absent and
 * has no default.
 *
 * The fields that come from `Fields` are documented by their rows in `table/`.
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
  /** The path of the configuration file, as given on the command line. */
  readonly file: string;
  /**
   * The files that the configuration names. Error messages use this to point at the key that names
   * a file.
   */
  readonly files: NamedFiles;
  readonly mqtt: MqttConfiguration;
  /** The HTTP operations listeners and their settings, or undefined if there are none. */
  readonly operations: OperationsConfiguration | undefined;
  readonly storage: StorageConfiguration;
  readonly retained: RetainedConfiguration;
  readonly qos2: ExactlyOnceConfiguration;
  readonly share: ShareConfiguration;
  readonly session: SessionConfiguration;
  readonly limits: Limits;
  /** The AMQP settings, or undefined if AMQP is disabled. */
  readonly amqp: AmqpConfiguration | undefined;
  /** The ingest settings, or undefined if no messages are copied into SQL tables. */
  readonly ingest: IngestConfiguration | undefined;
  readonly bridges: readonly BridgeConfiguration[];
  /**
   * All channels, sorted by name in UTF-16 code unit order. Each queue is followed directly by its
   * dead-letter channel. The order does not affect routing.
   */
  readonly channels: readonly ChannelConfiguration[];
}

// ------------------------------------------------------------------------------------------- listeners

export interface MqttConfiguration extends Fields<"broker.mqtt"> {
  /** The MQTT listeners. If the file has none, this holds the default TCP listener on port 1883. */
  readonly listeners: readonly MqttListenerConfiguration[];
  /** The lowest accepted protocol level: 3 is MQTT 3.1, 4 is MQTT 3.1.1, and 5 is MQTT 5. */
  readonly minProtocolVersion: 3 | 4 | 5;
}

export type MqttListenerConfiguration =
  | TcpListenerConfiguration
  | WsListenerConfiguration
  | UnixListenerConfiguration;

interface ListenerBase {
  /**
   * The name that identifies the listener in logs and HTTP routes. It is unique among the MQTT
   * listeners.
   */
  readonly name: string;
  /**
   * The listener's path in error messages: `broker.mqtt.listen.tcp` or
   * `broker.mqtt.listen.tcp[<name>]`.
   */
  readonly path: string;
  /** The listener's own password file, or else `broker.mqtt.password_file`. */
  readonly passwordFile: string | undefined;
  /**
   * Whether clients without a user name may connect. If the listener does not set this, it follows
   * from the password file and from `broker.mqtt`.
   */
  readonly allowAnonymous: boolean;
  /**
   * True if `user_from_certificate` is false, so the name in a client certificate is not used as
   * the user name.
   */
  readonly ignoresProvedName?: boolean;
  /**
   * The position and path of the `allow_anonymous: true` key that applies to this listener, if the
   * user wrote one.
   */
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
  /** The allowed values of the HTTP Origin header. An empty list turns this check off. */
  readonly allowedOrigins: readonly string[];
}

export interface UnixListenerConfiguration extends ListenerBase {
  readonly kind: "unix";
  /** The absolute path of the socket, or `@name` for an abstract socket. */
  readonly socket: string;
  /** The permission bits of the socket, such as 0o660. */
  readonly mode: number;
  readonly proxyProtocol: boolean;
}

export interface OperationsConfiguration extends Fields<"broker.operations"> {
  /** The operations listeners. There is at least one. */
  readonly listeners: readonly OperationsListenerConfiguration[];
}

export type OperationsListenerConfiguration =
  | OperationsTcpConfiguration
  | OperationsUnixConfiguration;

interface OperationsListenerBase {
  /** The name of the listener. It is unique among the operations listeners. */
  readonly name: string;
  readonly path: string;
  /** The listener's own password file, or else `broker.operations.password_file`. */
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
  /** Whether a client must present a certificate. It is always false without `clientCaFile`. */
  readonly requireCertificate: boolean;
}

export interface AmqpConfiguration extends Fields<"broker.amqp"> {
  /** The AMQP listeners. There is at least one. */
  readonly listeners: readonly TcpListenerConfiguration[];
  /** The largest message body in bytes. It is never more than `max_bytes` of the provider. */
  readonly maxMessageSize: number;
}

export interface IngestConfiguration extends Fields<"ingest"> {
  /** The ingest routes in the order of the file. There is at least one. */
  readonly routes: readonly IngestRoute[];
  /** The tables that the routes write to, in the order of their first mention. */
  readonly tables: readonly IngestTableConfiguration[];
}

export interface IngestRoute {
  /** An MQTT topic filter without braces. */
  readonly filter: string;
  readonly table: string;
  /** The payload format. It is absent for JSON, which needs no conversion. */
  readonly payload?: "text" | "binary" | "cbor" | "sparkplug";
}

export interface IngestTableConfiguration extends IngestTable {
  readonly retentionPeriodMs: number | undefined;
}

// ----------------------------------------------------------------------------------------- storage

export interface StorageConfiguration extends Fields<"broker.storage"> {
  /** All configured providers by name, including unused ones. */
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
 * Decides when SQLite commits published messages:
 *
 * - `collecting`: at once; messages that arrive during a commit form the next transaction
 * - `each`: in a separate transaction for each message
 * - `interval`: after `maxRecords` records or `intervalMs`, whichever comes first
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
  /** The channel's topic filter as written, including braces. The default is `<name>/#`. */
  readonly filter: string;
  /**
   * The plain MQTT filters that result from expanding the braces in `filter`. There is at least
   * one.
   */
  readonly filters: readonly string[];
  /** The name of the provider that stores the channel. */
  readonly storage: string;
  /**
   * The position of the channel's name in the file. A dead-letter channel has the position of its
   * queue.
   */
  readonly place: Place;
}

export interface AppendChannelConfiguration extends ChannelConfigurationBase {
  readonly type: "append";
  /**
   * Where a reader without a stored position starts: at the oldest record (`floor`) or with new
   * records (`tail`).
   */
  readonly start: "floor" | "tail";
  readonly retentionPeriodMs: number | undefined;
  readonly retentionBytes: number | undefined;
  readonly maxBytes: number | undefined;
  /** For a dead-letter channel, the name of its queue. It is undefined for other channels. */
  readonly deadLetterOf: string | undefined;
}

export interface LatestChannelConfiguration extends ChannelConfigurationBase {
  readonly type: "latest";
  readonly retentionPeriodMs: number | undefined;
  /** How long the channel remembers that a value was deleted. Undefined means forever. */
  readonly deletionRetentionPeriodMs: number | undefined;
}

export interface QueueChannelConfiguration extends ChannelConfigurationBase {
  readonly type: "queue";
  readonly maxBytes: number | undefined;
  readonly visibilityTimeoutMs: number;
  /** The age at which an unfinished job becomes a dead letter. Undefined means never. */
  readonly jobExpiresAfterMs: number | undefined;
  readonly maxAttempts: number;
  readonly backoff: BackoffConfiguration;
  /**
   * The name of the queue's dead-letter channel, `<name>__dlq`. It follows the queue in `channels`.
   */
  readonly deadLetter: string;
}

/**
 * The delay before a failed job is offered again. This type has the same shape as the queue store's
 * `Backoff`.
 */
export type BackoffConfiguration =
  | { readonly kind: "none" }
  | { readonly kind: "linear" | "exponential"; readonly baseMs: number };
