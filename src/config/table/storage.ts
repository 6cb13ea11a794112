/**
 * The configuration keys of storage providers, retained messages, QoS 2, shared subscriptions and
 * sessions.
 */
import { DEFAULT_SCHEMA, schemaNameFault, urlFault, withoutPassword } from "../postgresql_url.ts";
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
  word,
} from "./kinds.ts";

const SQLITE = ["sqlite"] as const;
const POSTGRESQL = ["postgresql"] as const;

/** The default of every `storage` key, which is the provider named by `broker.storage.default`. */
export const DEFAULT_PROVIDER: Required<Derived> = {
  says: "broker.storage.default",
  of: (_near, root) => {
    const name = root("broker.storage.default");
    return typeof name === "string" ? name : undefined;
  },
};

const KEEP = "keep everything";

export const STORAGE_KEYS = [
  { path: "broker.storage", kind: block, doc: "Where things are kept, and for how long." },
  {
    path: "broker.storage.default",
    kind: provider,
    required: true,
    doc: "Provider of every store and channel that names none.",
  },
  {
    path: "broker.storage.default_retention_period",
    field: false,
    kind: seconds("1s", undefined, KEEP),
    required: true,
    doc: "How long append records and latest values are kept where a channel says nothing.",
  },
  {
    path: "broker.storage.default_retention_bytes",
    field: false,
    kind: size("1", undefined, KEEP),
    required: true,
    doc: "How many bytes of records an append channel keeps where it says nothing.",
  },
  {
    path: "broker.storage.providers",
    kind: { of: "named", noun: "provider", include: true },
    required: true,
    doc: "Named places where things are kept: a mapping, or a list with !include.",
  },
  {
    path: "broker.storage.providers.*.type",
    kind: word("a provider type", "memory", "sqlite", "postgresql"),
    required: true,
    doc:
      "memory keeps in the process, sqlite in one database file, postgresql in one schema of a server.",
  },
  {
    path: "broker.storage.providers.*.file_path",
    field: false,
    kind: path,
    required: SQLITE,
    only: SQLITE,
    doc: "The database file.",
  },
  {
    path: "broker.storage.providers.*.file_mode",
    kind: { of: "mode" },
    only: SQLITE,
    doc: "Permissions given to the database at each start; absent, a new file has 0600.",
  },
  {
    path: "broker.storage.providers.*.file_group",
    kind: { of: "text" },
    only: SQLITE,
    doc: "Name or number of the group given to the database at each start.",
  },
  {
    path: "broker.storage.providers.*.lock_timeout",
    kind: seconds("5s", "1h"),
    default: "60s",
    only: SQLITE,
    doc: "How long publishes wait for another program's write lock before they are refused.",
  },
  {
    path: "broker.storage.providers.*.snapshot_dir",
    field: false,
    kind: { of: "path", none: "a stop or a crash loses everything" },
    required: ["memory"],
    only: ["memory"],
    doc: "Directory that a graceful stop writes snapshots to; none keeps nothing past the process.",
  },
  {
    path: "broker.storage.providers.*.max_bytes",
    kind: size("1"),
    doc: "Most that the provider holds; publishes stop short of it by a reserve for relief.",
  },
  {
    path: "broker.storage.providers.*.acknowledge",
    kind: word("an acknowledge mode", "committed", "synced", "replicated"),
    default: {
      says: "committed with sqlite, synced with postgresql",
      of: (near) => near("type") === "postgresql" ? "synced" : "committed",
    },
    only: [...SQLITE, ...POSTGRESQL],
    doc:
      "What an acknowledgement means: committed to the log, also forced to the disk, or with postgresql also on a standby server's disk.",
  },
  {
    path: "broker.storage.providers.*.publish_commit_interval",
    field: false,
    kind: milliseconds("1ms", "1s", "one transaction for each publish"),
    only: SQLITE,
    doc: "How long a transaction waits for more publishes; absent, only while the last commits.",
  },
  {
    path: "broker.storage.providers.*.publish_commit_max_records",
    field: false,
    kind: count(2),
    only: SQLITE,
    doc: "Records that close a transaction before its interval has passed.",
  },
  {
    path: "broker.storage.providers.*.read_connections",
    kind: count(0, 8),
    default: "2",
    only: SQLITE,
    doc: "Connections that read beside the writer; 0 reads on the writer's.",
  },
  {
    path: "broker.storage.providers.*.page_size",
    field: false,
    kind: word("a page size", "512", "1024", "2048", "4096"),
    default: { says: "4096" },
    only: SQLITE,
    doc:
      "Bytes of a page in a new file. Small pages spare a card, large ones are faster under load.",
  },
  {
    path: "broker.storage.providers.*.flush_interval",
    kind: milliseconds("10ms", "1s"),
    default: "150ms",
    only: SQLITE,
    why: "it is what a power cut may lose and cannot be turned off",
    doc: "How often committed records are forced to the disk.",
  },
  {
    path: "broker.storage.providers.*.url",
    field: false,
    kind: { of: "text", fault: urlFault },
    required: POSTGRESQL,
    only: POSTGRESQL,
    shown: withoutPassword,
    doc:
      "postgresql://user@host:5432,other:5432/database?sslmode=verify-full; the host that takes writes is used.",
  },
  {
    path: "broker.storage.providers.*.password_file",
    kind: file,
    only: POSTGRESQL,
    doc: "File that holds the password of the user in url; it is read for each new connection.",
  },
  {
    path: "broker.storage.providers.*.schema",
    kind: { of: "text", fault: schemaNameFault },
    default: DEFAULT_SCHEMA,
    only: POSTGRESQL,
    doc: "Schema of the provider's tables; it is created if it is missing.",
  },
  {
    path: "broker.storage.providers.*.pool_size",
    kind: count(1, 32),
    default: "4",
    only: POSTGRESQL,
    doc:
      "Most connections that read for clients, beside the one that writes and the one that holds the lease.",
  },
  {
    path: "broker.storage.providers.*.lease",
    kind: seconds("1s", "1h"),
    default: "5s",
    only: POSTGRESQL,
    doc: "How long this broker may give no sign of life before a standby takes over.",
  },
  {
    path: "broker.storage.providers.*.wait_for_database",
    field: "waitMs",
    kind: seconds("1s", "1h"),
    default: "15s",
    only: POSTGRESQL,
    doc: "How long publishes wait for a server that is gone before they are refused.",
  },
  {
    path: "broker.storage.providers.*.statement_timeout",
    kind: seconds("1s", "1h"),
    default: "30s",
    only: POSTGRESQL,
    doc: "Longest that the server works on one statement of the broker.",
  },

  {
    path: "broker.retained",
    kind: block,
    why: "retained messages are always kept; deny them to a client in the ACL file",
    doc: "Retained values of topics that no channel claims; the store always exists.",
  },
  {
    path: "broker.retained.storage",
    kind: provider,
    default: DEFAULT_PROVIDER,
    doc: "Provider of the retained values.",
  },
  {
    path: "broker.retained.retention_period",
    kind: seconds("1s", undefined, KEEP),
    default: "none",
    doc: "Age at which a retained value is deleted.",
  },
  {
    path: "broker.qos2",
    kind: block,
    why: "QoS 2 is always offered; deny it to a client in the ACL file",
    doc: "QoS 2 publishes between PUBREC and PUBREL.",
  },
  {
    path: "broker.qos2.max_inflight_per_client",
    kind: count(1, 65_535),
    default: "1024",
    doc:
      "Unfinished publishes of one client, announced as Receive Maximum; MQTT 3.1.1 is read so many at a time.",
  },
  {
    path: "broker.qos2.expires_after",
    kind: seconds(),
    default: "5m",
    doc: "Age at which an unreleased publish is dropped.",
  },
  { path: "broker.share", kind: block, doc: "Shared subscription groups." },
  {
    path: "broker.share.expires_after",
    kind: seconds(),
    default: { says: "as long as a member session that could collect it" },
    doc: "Age at which what a group is owed is dropped. Records stay in their channel.",
  },
  {
    path: "broker.share.deliver_expired",
    kind: flag,
    default: "false",
    doc:
      "Whether groups get records of append channels that are past their Message Expiry Interval or expires_after.",
  },
  {
    path: "broker.session",
    kind: block,
    why: "persistent sessions are always offered; deny them to a client in the ACL file",
    doc: "Sessions that outlive their connection.",
  },
  {
    path: "broker.session.storage",
    kind: provider,
    default: DEFAULT_PROVIDER,
    doc: "Provider of sessions and of the messages they are owed.",
  },
  {
    path: "broker.session.will_grace",
    kind: seconds(),
    default: { says: "1.5 times the client's Keep Alive, from 5s to 60s" },
    doc:
      "The longest time that a restarted broker waits for a client before it publishes a Will that has no delay.",
  },
  {
    path: "broker.session.ack_commit_interval",
    kind: milliseconds("10ms", "1s"),
    default: "200ms",
    doc: "Longest that an acknowledgement from a client waits to be written down.",
  },
] as const satisfies readonly Key[];
