/** The keys of mosquitto.conf, with advice for each key that cannot be translated. */
import { MOSQUITTO_SCOPES, type Scope } from "../config/yaml/mosquitto_format.ts";

interface MosquittoKey {
  readonly scope: Scope;
  /** How saguin differs and what the user can do. It is undefined for a key that is translated. */
  readonly advice?: string;
  /** The value with which mosquitto behaves like saguin, so that no advice is printed. */
  readonly unless?: string;
}

const NEEDLESS = "tunes mosquitto's own workings; nothing is needed";
const PSK = "needs pre-shared keys, which TLS does not offer here; use certificates or passwords";

const ADVICE: readonly (readonly [names: string, advice: string, unless?: string])[] = [
  [
    "max_queued_messages",
    "becomes a size in bytes, and a full queue drops its oldest message instead of the newest; see limits.session_queue_bytes",
  ],
  [
    "max_queued_bytes",
    "is doubled, since topics count too, and a full queue drops its oldest message instead of the newest; see limits.session_queue_bytes",
    "0",
  ],
  [
    "max_inflight_messages",
    "holds for MQTT 3.1.1 clients, and for each topic of a bridge; let MQTT 5 clients send a Receive Maximum",
    "0",
  ],
  [
    "max_inflight_bytes",
    "has no counterpart; lower limits.max_inflight_messages, or the client's Receive Maximum",
    "0",
  ],
  ["autosave_interval autosave_on_changes", "is not needed: what is acknowledged is stored"],
  [
    "allow_duplicate_messages",
    "is always false: overlapping filters deliver one copy; tell them apart by Subscription Identifiers",
    "false",
  ],
  [
    "check_retain_source",
    "is always false: a retained message outlasts its publisher's rights; clear it with an empty one",
    "false",
  ],
  [
    "connection_messages",
    "follows the log level; write broker.log_level: warn to hide them",
    "true",
  ],
  ["log_dest", "is always standard output; read it with journalctl, or redirect it", "stdout"],
  ["log_facility", "is the service manager's matter; write SyslogFacility= in the unit"],
  [
    "log_timestamp log_timestamp_format",
    "cannot be chosen: every line begins with the time in UTC; adapt what reads the log",
    "true",
  ],
  ["memory_limit", "is not kept by the broker; write MemoryMax= in the unit"],
  ["pid_file", "is mosquitto's own file; write broker.pid_file if a script needs one"],
  ["user", "is the service manager's matter; write User= in the unit"],
  [
    "queue_qos0_messages",
    "is always false; give the topics an append channel to keep them for who is away, or for a bridge",
    "false",
  ],
  ["upgrade_outgoing_qos", "is always false; let the publishers use the higher QoS", "false"],
  [
    "global_max_clients",
    "has no counterpart; limits.max_connections and limits.max_session_expiry bound clients",
  ],
  [
    "enable_control_api",
    "has no counterpart; broker.operations has routes and a page",
    "false",
  ],
  ["set_tcp_nodelay packet_buffer_size retain_expiry_interval", NEEDLESS],
  [
    "websockets_log_level websockets_headers_size retry_interval store_clean_interval",
    NEEDLESS,
  ],
  ["psk_file", PSK],
  [
    "auto_id_prefix listener_auto_id_prefix",
    "is always auto-; let clients that need another id send it",
    "auto-",
  ],
  [
    "proxy_protocol_v2_require_tls",
    "has no counterpart; let the proxy accept TLS only",
    "false",
  ],
  ["http_dir", "has no counterpart; serve the files with a web server"],
  [
    "max_topic_alias max_topic_alias_broker",
    "cannot be chosen, and clients are told what holds; nothing is needed",
  ],
  [
    "ciphers ciphers_tls1.3 dhparamfile",
    "cannot be chosen; check your oldest device against the suites in the manual",
  ],
  [
    "tls_engine tls_engine_kpass_sha1 tls_keyform",
    "has no counterpart; use a key in a PEM file, or end TLS in a proxy",
    "pem",
  ],
  [
    "disable_client_cert_date_checks",
    "is always false; renew the expired certificates",
    "false",
  ],
  [
    "bridge_fatal_sub_errors",
    "cannot be chosen; watch the log for filters that the peer refuses",
  ],
  ["bridge_identity", PSK],
  [
    "local_username local_password",
    "is not needed, since the rules of the bridge decide; write local_user to have acl.yaml judge too",
  ],
  [
    "start_type idle_timeout threshold",
    "has no counterpart: a bridge is always connected; raise keep_alive to spare the link",
    "automatic",
  ],
  [
    "bridge_attempt_unsubscribe bridge_reload_type bridge_max_topic_alias",
    NEEDLESS,
  ],
  [
    "bridge_tcp_keepalive bridge_tcp_user_timeout",
    "has no counterpart; keep_alive finds a dead link",
  ],
  [
    "bridge_bind_address",
    "has no counterpart; choose the source address by a route of the system",
  ],
  [
    "bridge_max_packet_size",
    "has no counterpart; a peer that speaks MQTT 5 announces its own bound",
    "0",
  ],
  ["bridge_require_ocsp", "has no counterpart; name a narrow authority in ca_file", "false"],
  [
    "bridge_tls_version bridge_ciphers bridge_ciphers_tls1.3",
    "cannot be chosen; the peer has to speak TLS 1.2 or 1.3",
    "tlsv1.2",
  ],
  [
    "plugin_opt_ auth_plugin_deny_special_chars",
    "belongs to a plugin, and none is loaded here; see the line that names it",
  ],
];

export const KEYS: ReadonlyMap<string, MosquittoKey> = keysWithAdvice();

function keysWithAdvice(): Map<string, MosquittoKey> {
  const keys = new Map<string, MosquittoKey>();
  for (const [name, scope] of MOSQUITTO_SCOPES) keys.set(name, { scope });
  for (const [names, advice, unless] of ADVICE) {
    for (const name of names.split(" ")) {
      const scope = MOSQUITTO_SCOPES.get(name);
      if (scope === undefined) throw new TypeError(`${name} is not a key of mosquitto.conf`);
      keys.set(name, { scope, advice, unless });
    }
  }
  return keys;
}
