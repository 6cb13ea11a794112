/** Lists and validates the supported parameters of a PostgreSQL connection URL. */

type ParameterRule = readonly [form: RegExp, wanted: string];

const ABSOLUTE: ParameterRule = [/^\//, "an absolute path"];
const ANY: ParameterRule = [/./s, "a text"];
const NUMBER: ParameterRule = [/^\d{1,9}$/, "a whole number"];
const SWITCH: ParameterRule = [/^[01]$/, "0 or 1"];
const METHOD = "(password|md5|gss|sspi|scram-sha-256|none)";

const HONOURED: Readonly<Record<string, ParameterRule>> = {
  host: ANY,
  hostaddr: [/^[\da-f.:,]+$/i, "IP addresses"],
  port: [/^[\d,]+$/, "one number, or one for each host"],
  dbname: ANY,
  user: ANY,
  password: ANY,
  options: ANY,
  application_name: ANY,
  fallback_application_name: ANY,
  connect_timeout: [/^-?\d{1,6}$/, "a number of seconds"],
  target_session_attrs: [/^(any|read-write|primary)$/, "read-write, since a broker writes"],
  channel_binding: [/^(disable|prefer|require)$/, "disable, prefer or require"],
  require_auth: [
    new RegExp(`^(${METHOD}(,${METHOD})*|!${METHOD}(,!${METHOD})*)$`),
    "methods such as scram-sha-256",
  ],
  sslmode: [
    /^(disable|allow|prefer|require|verify-ca|verify-full)$/,
    "disable, prefer, require, verify-ca or verify-full",
  ],
  ssl: [/^true$/, "true, or use sslmode"],
  requiressl: SWITCH,
  sslrootcert: [/^(\/|system$)/, "an absolute path, or system"],
  sslcert: ABSOLUTE,
  sslkey: ABSOLUTE,
  keepalives: SWITCH,
  keepalives_idle: NUMBER,
};

/** These are accepted but ignored, because the broker already does what they ask for. */
const WITHOUT_EFFECT: Readonly<Record<string, ParameterRule>> = {
  // The broker's own timeouts detect a dead connection.
  keepalives_interval: NUMBER,
  keepalives_count: NUMBER,
  tcp_user_timeout: NUMBER,
  // Only one host accepts writes, so the order of the hosts does not matter.
  load_balance_hosts: [/^(disable|random)$/, "disable or random"],
  // The broker exchanges all text as UTF-8, and the stored text is the same in every case.
  client_encoding: ANY,
  replication: [/^(false|off|no|0)$/, "false"],
  gssencmode: [/^(disable|prefer)$/, "disable or prefer, and encrypt with sslmode"],
  gssdelegation: SWITCH,
  gsslib: ANY,
  krbsrvname: ANY,
  sslcompression: SWITCH,
  sslsni: [/^1$/, "1"],
  sslcertmode: [/^allow$/, "allow"],
  sslnegotiation: [/^postgres$/, "postgres"],
  ssl_min_protocol_version: [/^TLSv1(\.[12])?$/i, "TLSv1.2, or set the minimum on the server"],
  ssl_max_protocol_version: [/^TLSv1\.3$/i, "TLSv1.3"],
  // This is a retired key, which commands took in their URL.
  allow_unproved_server: [/^(true|false)$/, "true or false"],
};

const RULES = new Map(Object.entries({ ...HONOURED, ...WITHOUT_EFFECT }));

const UNSUPPORTED = new Map([
  ["passfile", "use password_file"],
  ["service", "write the settings of the service into the URL"],
  ["sslpassword", "store the key without a passphrase"],
  ["sslcrl", "remove it"],
  ["sslcrldir", "remove it"],
  ["requirepeer", "remove it"],
]);

/**
 * An empty value means the default, as in libpq. `mayBeSecret` keeps an unknown name out of the
 * message, because it may be part of a password.
 */
export function parameterFault(
  name: string,
  value: string,
  mayBeSecret: boolean,
): string | undefined {
  const unsupported = "has a parameter that is not supported";
  const rule = RULES.get(name);
  if (UNSUPPORTED.has(name)) return `${unsupported}: ${name}; ${UNSUPPORTED.get(name)}`;
  if (rule === undefined) {
    return mayBeSecret
      ? `${unsupported} after password; write & in a password as %26`
      : `${unsupported}: ${JSON.stringify(name)}; check its spelling, or remove it`;
  }
  if (value === "") return undefined;
  if (name === "options" && !/^\s*-|=/.test(value)) {
    return `${unsupported}: options without a setting; write options=-c%20name%3Dvalue`;
  }
  return rule[0].test(value) ? undefined : `has a ${name} that cannot be used; write ${rule[1]}`;
}
