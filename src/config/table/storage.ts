/**
 * The configuration keys of storage providers, retained messages, QoS 2, shared subscriptions and
 * sessions.
 */
import {
  DEFAULT_SCHEMA,
  schemaNameFault,
  urlFault,
  withoutPassword,
} from "../values/postgresql_url.ts";
import { unprovedServerKey } from "./client_tls.ts";
import type { Derived, Key } from "./key.ts";
import {
  block,
  count,
  file,
  flag,
  milliseconds,
  path,
  provider,
  seconds,
  size,
  text,
  word,
} from "./kinds.ts";

const SQLITE = ["sqlite"] as const;
const POSTGRESQL = ["postgresql"] as const;

export const DEFAULT_PROVIDER: Required<Derived> = {
  says: "broker.storage.default",
  of: (_near, root) => {
    const name = root("broker.storage.default");
    return typeof name === "string" ? name : undefined;
  },
};

export const DEFAULT_PROVIDER_NAME = "disk";

export const DEFAULT_DATA_FOLDER = "saguin-data";

const KEEP = "keep everything";

export function defaultAcknowledge(providerType: unknown): string {
  return providerType === "postgresql" ? "synced" : "committed";
}

export const STORAGE_KEYS = [
  { path: "broker.storage", kind: block, doc: "Where the broker stores data, and for how long." },
  {
    path: "broker.storage.default",
    kind: provider,
    required: true,
    default: { says: `the only provider, or else the one named ${DEFAULT_PROVIDER_NAME}` },
    doc: "The provider wherever no `storage` key names one.",
  },
  {
    path: "broker.storage.default_retention_period",
    field: false,
    kind: seconds("1s", undefined, KEEP),
    default: "7d",
    doc: "How long channels and tables without a `retention_period` keep their data.",
  },
  {
    path: "broker.storage.default_retention_bytes",
    field: false,
    kind: size("1", undefined, KEEP),
    default: "256MiB",
    doc: "How much an `append` channel without `retention_bytes` keeps.",
  },
  {
    path: "broker.storage.providers",
    kind: { of: "named", noun: "provider", include: true },
    required: true,
    default: { says: `one SQLite provider named ${DEFAULT_PROVIDER_NAME}` },
    doc: "The storage providers, by name.",
  },
  {
    path: "broker.storage.providers.*.type",
    kind: word("a provider type", "memory", "sqlite", "postgresql"),
    required: true,
    default: { says: "postgresql if url is set, memory if snapshot_dir is set, otherwise sqlite" },
    doc: "Memory, one SQLite file, or one PostgreSQL schema.",
  },
  {
    path: "broker.storage.providers.*.file_path",
    field: false,
    kind: path,
    required: SQLITE,
    default: { says: "NAME.db in the data folder; saguin.db for the provider named disk" },
    only: SQLITE,
    doc: "The database file. `--data` replaces its folder.",
  },
  {
    path: "broker.storage.providers.*.file_mode",
    kind: { of: "mode" },
    only: SQLITE,
    doc: "The permissions that the database gets at each start. Without it, a new file gets " +
      "0600.",
  },
  {
    path: "broker.storage.providers.*.file_group",
    kind: { of: "text" },
    only: SQLITE,
    doc: "The group (name or gid) that the database gets at each start.",
  },
  {
    path: "broker.storage.providers.*.lock_timeout",
    kind: seconds("5s", "1h"),
    default: "60s",
    only: SQLITE,
    doc: "How long a publish waits while another program holds the write lock. It is then " +
      "refused with 0x83.",
  },
  {
    path: "broker.storage.providers.*.snapshot_dir",
    field: false,
    kind: { of: "path", none: "a stop or a crash loses everything" },
    required: ["memory"],
    default: { says: "NAME-snapshots in the data folder" },
    only: ["memory"],
    doc: "Where the data is saved at a clean stop.",
  },
  {
    path: "broker.storage.providers.*.max_bytes",
    kind: size("1"),
    doc: "The most data. Publishes are refused shortly before, because a part is reserved for " +
      "writes that free storage.",
  },
  {
    path: "broker.storage.providers.*.acknowledge",
    kind: word("an acknowledge mode", "committed", "synced", "replicated"),
    default: {
      says: "committed with sqlite, synced with postgresql",
      of: (near) => defaultAcknowledge(near("type")),
    },
    only: [...SQLITE, ...POSTGRESQL],
    doc: "When a publish is acknowledged: after the commit, after its flush to disk, or once it " +
      "is also on the disk of a PostgreSQL standby.",
  },
  {
    path: "broker.storage.providers.*.publish_commit_interval",
    field: false,
    kind: milliseconds("1ms", "1s", "one transaction for each publish"),
    only: SQLITE,
    doc: "How long a transaction waits for more messages. By default it commits at once, and " +
      "what arrives meanwhile forms the next.",
  },
  {
    path: "broker.storage.providers.*.publish_commit_max_records",
    field: false,
    kind: count(2),
    only: SQLITE,
    doc: "The number of messages that ends that wait. Set both keys together.",
  },
  {
    path: "broker.storage.providers.*.read_connections",
    kind: count(0, 8),
    default: "2",
    only: SQLITE,
    doc: "The most connections for reading, opened as needed. With 0, reads use the write " +
      "connection.",
  },
  {
    path: "broker.storage.providers.*.page_size",
    field: false,
    kind: word("a page size", "512", "1024", "2048", "4096"),
    default: { says: "512 without `file_path`; otherwise 2048, or 4096 with `max_bytes`" },
    only: SQLITE,
    doc: "The page size of a new database. Small pages wear an SD card less, and large ones are " +
      "faster under load. Upgrades, backups and migrations keep the size.",
  },
  {
    path: "broker.storage.providers.*.flush_interval",
    kind: milliseconds("10ms", "1s"),
    default: "150ms",
    only: SQLITE,
    why: "it is what a power cut may lose and cannot be turned off",
    doc: "How often commits are flushed to disk. A power cut can lose those that are not.",
  },
  {
    path: "broker.storage.providers.*.on_damage",
    kind: word("an answer to damage", "keep", "salvage", "salvage_or_reset"),
    default: "keep",
    only: SQLITE,
    doc: "With `salvage`, the broker replaces a damaged database by what can still be read. " +
      "It stops for this, so a service must restart it. With `salvage_or_reset`, it also starts " +
      "empty if nothing can be read.",
  },
  {
    path: "broker.storage.providers.*.backup_dir",
    kind: path,
    only: SQLITE,
    doc: "Enables scheduled backups into this directory.",
  },
  {
    path: "broker.storage.providers.*.backup_interval",
    kind: seconds("1s"),
    default: "1d",
    only: SQLITE,
    doc: "The time between two backups.",
  },
  {
    path: "broker.storage.providers.*.backup_keep",
    kind: count(1),
    default: "7",
    only: SQLITE,
    doc: "How many backups are kept. The oldest goes only after a new one is verified.",
  },
  {
    path: "broker.storage.providers.*.backup_check",
    kind: word("a kind of check", "full", "pages"),
    default: "full",
    only: SQLITE,
    doc: "`pages` checks only the structure of a scheduled backup, and reads it once.",
  },
  {
    path: "broker.storage.providers.*.url",
    field: false,
    kind: { of: "text", fault: urlFault },
    required: POSTGRESQL,
    only: POSTGRESQL,
    shown: withoutPassword,
    doc: "Such as `postgresql://user@host:5432,other:5432/database?sslmode=verify-full`. Of " +
      "several hosts, the primary is used.",
  },
  {
    path: "broker.storage.providers.*.password_file",
    kind: file,
    only: POSTGRESQL,
    doc: "A file with the user's password, read for each new connection.",
  },
  {
    ...unprovedServerKey("broker.storage.providers.*"),
    field: false,
    only: POSTGRESQL,
  },
  {
    path: "broker.storage.providers.*.schema",
    kind: { of: "text", fault: schemaNameFault },
    default: DEFAULT_SCHEMA,
    only: POSTGRESQL,
    doc: "The schema of the broker's tables. It is created if it is missing.",
  },
  {
    path: "broker.storage.providers.*.pool_size",
    kind: count(1, 32),
    default: "4",
    only: POSTGRESQL,
    doc: "The most connections for reading. The broker opens two more, for writing and for its " +
      "lock.",
  },
  {
    path: "broker.storage.providers.*.lease",
    kind: seconds("1s", "1h"),
    default: "5s",
    only: POSTGRESQL,
    doc: "How long the active broker may be out of contact before a standby takes over.",
  },
  {
    path: "broker.storage.providers.*.wait_for_database",
    field: "waitMs",
    kind: seconds("1s", "1h"),
    default: "15s",
    only: POSTGRESQL,
    doc: "How long a publish waits for an unreachable server before it is refused.",
  },
  {
    path: "broker.storage.providers.*.statement_timeout",
    kind: seconds("1s", "1h"),
    default: "30s",
    only: POSTGRESQL,
    doc: "The most time for one SQL statement.",
  },

  {
    path: "broker.retained",
    kind: block,
    why: "retained messages are always kept; deny them to a client in the ACL file",
    doc: "Retained messages of topics without a channel.",
  },
  {
    path: "broker.retained.storage",
    kind: provider,
    default: DEFAULT_PROVIDER,
    doc: "Where they are kept.",
  },
  {
    path: "broker.retained.retention_period",
    kind: seconds("1s", undefined, KEEP),
    default: "none",
    doc: "The age at which a retained message is deleted.",
  },
  {
    path: "broker.retained.qos0_commit_interval",
    kind: milliseconds("1s", "1m", "no wait"),
    default: "none",
    doc: "How long QoS 0 values may wait for a commit.",
  },
  {
    path: "broker.qos2",
    kind: block,
    why: "QoS 2 is always offered; deny it to a client in the ACL file",
    doc: "Incoming QoS 2 messages that wait for PUBREL.",
  },
  {
    path: "broker.qos2.max_inflight_per_client",
    kind: count(1, 65_535),
    default: "1024",
    doc: "The most for one client, announced as Receive Maximum. From an MQTT 3.1.1 client, no " +
      "more are read at a time.",
  },
  {
    path: "broker.qos2.expires_after",
    kind: seconds(),
    default: { says: "as long as a durable session lasts, and five minutes for any other" },
    doc: "When such a message is dropped and logged. An MQTT 3.1.1 publisher cannot be told.",
  },
  { path: "broker.share", kind: block, doc: "Shared subscriptions (`$share/group/filter`)." },
  {
    path: "broker.share.expires_after",
    kind: seconds(),
    default: { says: "kept as long as the group has a member session" },
    doc: "The age at which a waiting message is dropped. A channel's record is skipped, and " +
      "stays in the channel.",
  },
  {
    path: "broker.share.ack_timeout",
    kind: seconds(),
    default: { says: "no timeout" },
    doc: "How long a member may leave a message unacknowledged. It is then disconnected, and " +
      "others get its QoS 1 messages.",
  },
  {
    path: "broker.share.max_attempts",
    kind: count(1),
    default: { says: "no limit" },
    doc: "How often members may crash or hang on one record of an `append` channel. It is then " +
      "copied to `dead_letter_channel` and skipped.",
  },
  {
    path: "broker.share.dead_letter_channel",
    kind: text,
    doc: "The `append` channel for those records. Its filter must be a fixed prefix and `/#`, " +
      "such as `dead/#`.",
  },
  {
    path: "broker.share.deliver_expired",
    kind: flag,
    default: "false",
    doc: "Whether groups also get the records of `append` channels that are past their Message " +
      "Expiry Interval or `expires_after`.",
  },
  {
    path: "broker.session",
    kind: block,
    why: "persistent sessions are always offered; deny them to a client in the ACL file",
    doc: "Durable sessions.",
  },
  {
    path: "broker.session.storage",
    kind: provider,
    default: DEFAULT_PROVIDER,
    doc: "Where sessions and their queued messages are kept.",
  },
  {
    path: "broker.session.will_grace",
    kind: seconds(),
    default: { says: "1.5 times the client's Keep Alive, from 5s to 60s" },
    doc: "How long a restarted broker waits for a client before it publishes a Will that has no " +
      "Will Delay.",
  },
  {
    path: "broker.session.ack_commit_interval",
    kind: milliseconds("10ms", "1s"),
    default: "200ms",
    doc: "The most time before a client's acknowledgement is stored.",
  },
  {
    path: "broker.session.store_after",
    kind: milliseconds("1ms", "1m", "store first"),
    default: "none",
    doc: "How long a QoS 1 publish on an ordinary topic may wait for its connected durable " +
      "subscribers. If they all acknowledge it in that time, it is never written.",
  },
] as const satisfies readonly Key[];
