/**
 * The types of the validated configuration that the broker uses. All defaults are already filled
 * in, so no other module repeats a default. Durations are in milliseconds and sizes in bytes. A
 * field is undefined if its key is set to `none`, or is absent and has no default.
 *
 * Many fields are derived from the schema in `table/`, and are documented there.
 */
import type { PostgresqlUrl } from "./values/postgresql_url.ts";
import type { DocumentPath, IngestTable } from "./ingest/table.ts";
import type { Address } from "./values/address.ts";
import type { AuthConfiguration } from "./resolve/auth.ts";
import type { LoginSourceName } from "./table/auth.ts";
import type { Fields } from "./resolve/fields.ts";
import type { Place } from "./yaml/finding.ts";
import type { AlertsConfiguration } from "./resolve/alerts.ts";
import type { BridgeConfiguration } from "./resolve/bridges.ts";
import type { PlausibleValues } from "./resolve/plausible.ts";
import type { SecretValues } from "../platform/text/secret_values.ts";
import type { NamedFiles } from "./named_files.ts";
import type { YieldLimits } from "./unwritten_period.ts";
import type { ValueEntry } from "../topics/descriptions.ts";

export type { Address, Place };

export interface Configuration extends Fields<"broker"> {
  /** As given on the command line. */
  readonly file: string;
  readonly files: NamedFiles;
  /** The log and the output of commands pass through these. */
  readonly secrets: SecretValues;
  readonly mqtt: MqttConfiguration;
  /** Absent if there is no login source beside password files. */
  readonly auth?: AuthConfiguration;
  readonly operations: OperationsConfiguration | undefined;
  readonly http?: HttpConfiguration;
  readonly storage: StorageConfiguration;
  readonly retained: RetainedConfiguration;
  readonly qos2: ExactlyOnceConfiguration;
  readonly share: ShareConfiguration;
  readonly session: SessionConfiguration;
  readonly presence?: PresenceConfiguration;
  readonly limits: Limits;
  readonly amqp: AmqpConfiguration | undefined;
  readonly ingest: IngestConfiguration | undefined;
  /** `ingest.storage` while there is no route. It is kept open for the first one that is saved. */
  readonly storageForTables?: string;
  /** Set if the page's file was missing when it was loaded, or was begun anew; see `markIn`. */
  readonly editsMark?: string;
  /** Those of the main file come first. */
  readonly values?: readonly ValueEntry[];
  readonly alerts: AlertsConfiguration;
  readonly bridges: readonly BridgeConfiguration[];
  /**
   * Sorted by name in UTF-16 code units, except that each queue is followed by its dead-letter
   * channel. The order has no effect on routing.
   */
  readonly channels: readonly ChannelConfiguration[];
}

export interface MqttConfiguration extends Fields<"broker.mqtt"> {
  /** If the file has none, this holds the default TCP listener on port 1883. */
  readonly listeners: readonly MqttListenerConfiguration[];
  /** 3 is MQTT 3.1, 4 is MQTT 3.1.1, and 5 is MQTT 5. */
  readonly minProtocolVersion: 3 | 4 | 5;
  readonly sparkplug: Fields<"broker.mqtt.sparkplug">;
}

export type MqttListenerConfiguration =
  | TcpListenerConfiguration
  | WsListenerConfiguration
  | UnixListenerConfiguration;

export interface ListenerConnectRules {
  readonly clientIdFromUser?: boolean;
  readonly requireClientId?: boolean;
  readonly clientIdPrefix?: string;
  /** Undefined means that the listener accepts all levels. */
  readonly protocolLevels?: readonly (3 | 4 | 5)[];
}

interface ListenerBase {
  readonly connectRules?: ListenerConnectRules;
  /** Unique among the MQTT listeners. */
  readonly name: string;
  /** For error messages: `broker.mqtt.listen.tcp` or `broker.mqtt.listen.tcp[<name>]`. */
  readonly path: string;
  /** The listener's own password file, or else `broker.mqtt.password_file`. */
  readonly passwordFile: string | undefined;
  /** The login sources that the listener asks, in order. It is absent if there is none. */
  readonly loginSources?: readonly LoginSourceName[];
  /** By default it is true only without a password file, a login source and `lacksConsent`. */
  readonly allowAnonymous: boolean;
  /**
   * True if strangers can reach the listener, it has no passwords to ask for, and
   * `allow_anonymous` is not written. Only a client certificate can then admit anybody.
   */
  readonly lacksConsent?: true;
  /** True for `user_from_certificate: false`. */
  readonly ignoresProvedName?: boolean;
  /** Where the `allow_anonymous: true` of this listener is written, or undefined if nowhere. */
  readonly anonymousKey?: { readonly place: Place; readonly path: string };
}

/** Where a listener of any protocol accepts TCP connections. */
export interface TcpEndpoint {
  readonly address: Address;
  readonly tls: TlsConfiguration | undefined;
}

/** The `socket` is an absolute path, or `@name` for an abstract socket. */
export type UnixEndpoint = Fields<"broker.mqtt.listen.unix">;

export interface TcpListenerConfiguration extends ListenerBase, TcpEndpoint {
  readonly kind: "tcp";
}

export interface WsListenerConfiguration extends ListenerBase, TcpEndpoint {
  readonly kind: "ws";
  readonly sameOrigin: boolean;
  /** An empty list turns the check off. */
  readonly allowedOrigins: readonly string[];
}

interface UnixListenerConfiguration extends ListenerBase, UnixEndpoint {
  readonly kind: "unix";
}

export interface HttpConfiguration {
  /** There is at least one listener. No MQTT listener has the same name. */
  readonly listeners: readonly (TcpListenerConfiguration | UnixListenerConfiguration)[];
  readonly allowedOrigins: readonly string[];
  readonly allowedHosts: readonly string[];
}

export interface OperationsConfiguration extends Fields<"broker.operations"> {
  /** There is at least one. */
  readonly listeners: readonly OperationsListenerConfiguration[];
  /** True for a page that nothing names. The broker starts without it if its port is taken. */
  readonly givesWay?: true;
}

export type OperationsListenerConfiguration =
  | OperationsTcpConfiguration
  | OperationsUnixConfiguration;

interface OperationsListenerBase {
  /** Unique among the operations listeners. */
  readonly name: string;
  readonly path: string;
  /** The listener's own password file, or else `broker.operations.password_file`. */
  readonly passwordFile: string | undefined;
}

interface OperationsTcpConfiguration extends OperationsListenerBase, TcpEndpoint {
  readonly kind: "tcp";
}

interface OperationsUnixConfiguration extends OperationsListenerBase, UnixEndpoint {
  readonly kind: "unix";
}

type TlsFields = Fields<"broker.mqtt.listen.tcp.tls">;

export interface TlsConfiguration extends Partial<TlsFields> {
  readonly certFile: string;
  readonly keyFile: string;
  readonly minVersion: TlsFields["minVersion"];
  /** Always false without a client CA file. */
  readonly requireCertificate: boolean;
}

export interface AmqpConfiguration extends Fields<"broker.amqp"> {
  /** There is at least one. */
  readonly listeners: readonly TcpListenerConfiguration[];
  /** In bytes. It never exceeds the `max_bytes` of the provider that holds the AMQP queues. */
  readonly maxMessageSize: number;
}

export interface IngestConfiguration extends Fields<"ingest"> {
  /** Set if an entry of `values` has a range. */
  readonly plausible?: PlausibleValues;
  /** There is at least one, and they are in the order of the file. */
  readonly routes: readonly IngestRoute[];
  /** The tables that have a route in the edits file. */
  readonly savedTables?: readonly string[];
  /** In the order in which the configuration first names them. */
  readonly tables: readonly IngestTableConfiguration[];
}

export interface IngestRoute {
  /** Alternatives such as `{a,b}` are not allowed. */
  readonly filter: string;
  readonly table: string;
  /** If absent, the payloads are JSON. */
  readonly payload?: "text" | "binary" | "cbor" | "sparkplug" | "senml" | "influx";
  /** The path of an array whose items become rows. If absent, each payload becomes one row. */
  readonly each?: string;
  /** A row holds no reading if it has another value at one of these paths. */
  readonly validIf?: readonly { readonly path: DocumentPath; readonly value: string }[];
  /** If set, the empty message that deletes a retained one becomes a row. */
  readonly storesCleared?: boolean;
  /** If absent, a bridged message keeps its first time of receipt where that can be corrected. */
  readonly receivedAt?: "here" | "origin";
  /** `qos0_commit_interval`. If absent, no row waits. */
  readonly waitMs?: number;
}

export interface IngestTableConfiguration extends IngestTable, YieldLimits {
  readonly retentionPeriodMs: number | undefined;
}

export interface StorageConfiguration extends Fields<"broker.storage"> {
  readonly providers: ReadonlyMap<string, ProviderConfiguration>;
}

export type ProviderConfiguration =
  | MemoryProviderConfiguration
  | SqliteProviderConfiguration
  | PostgresqlProviderConfiguration;

type ProviderBase<Type extends string> = Fields<"broker.storage.providers.*", Type> & {
  readonly name: string;
  readonly place: Place;
};

interface MemoryProviderConfiguration extends ProviderBase<"memory"> {
  readonly type: "memory";
  /** An absolute path, or undefined if the data is not saved. */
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
  readonly acknowledge: "committed" | "synced";
  readonly publishCommit: PublishCommit;
  /** Only for a new database file. An existing file keeps its page size. */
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

type RetainedConfiguration = Fields<"broker.retained">;

export interface PresenceConfiguration extends Fields<"broker.presence"> {
  readonly node: string;
}
type ExactlyOnceConfiguration = Fields<"broker.qos2">;
export type ShareConfiguration = Fields<"broker.share">;
type SessionConfiguration = Fields<"broker.session">;
export type Limits = Fields<"broker.limits">;

export type ChannelConfiguration =
  | AppendChannelConfiguration
  | LatestChannelConfiguration
  | QueueChannelConfiguration;

type ChannelBase<Type extends string> = Fields<"channels.*", Type> & {
  readonly name: string;
  /** The filter `a/{b,c}` gives `a/b` and `a/c`. There is at least one. */
  readonly filters: readonly string[];
  /** A dead-letter channel is not written in the file, so it has the place of its queue. */
  readonly place: Place;
};

export interface AppendChannelConfiguration extends ChannelBase<"append">, YieldLimits {
  readonly type: "append";
  /** The name of the queue whose dead letters this channel holds, if any. */
  readonly deadLetterOf: string | undefined;
}

interface LatestChannelConfiguration extends ChannelBase<"latest">, YieldLimits {
  readonly type: "latest";
}

export interface QueueChannelConfiguration
  extends ChannelBase<"queue">, Fields<"channels.*.retry"> {
  readonly type: "queue";
  readonly backoff: BackoffConfiguration;
  /** The name of the dead-letter channel, `<name>__dlq`. */
  readonly deadLetter: string;
}

export type BackoffConfiguration =
  | { readonly kind: "none" }
  | { readonly kind: "linear" | "exponential"; readonly baseMs: number; readonly mostMs?: number };
