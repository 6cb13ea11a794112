/**
 * Parses PostgreSQL connection URLs. The standard `URL` class cannot parse them, because they may
 * name several hosts.
 */

export interface ServerAddress {
  /** A host name, an IP address, or the directory of a Unix socket. */
  readonly host: string;
  readonly port: number;
}

export interface PostgresqlUrl {
  readonly servers: readonly ServerAddress[];
  readonly user: string;
  readonly password: string | undefined;
  readonly database: string;
  readonly parameters: ReadonlyMap<string, string>;
}

export const DEFAULT_SCHEMA = "saguin";

const ABSOLUTE = [/^\//, "an absolute path"] as const;
const ANY = [/./, "a text"] as const;

const PARAMETERS = new Map<string, readonly [form: RegExp, wanted: string]>([
  ["sslmode", [
    /^(disable|allow|prefer|require|verify-ca|verify-full)$/,
    "disable, prefer, require, verify-ca or verify-full",
  ]],
  ["sslrootcert", [/^(\/|system$)/, "an absolute path, or system"]],
  ["sslcert", ABSOLUTE],
  ["sslkey", ABSOLUTE],
  ["channel_binding", [/^(disable|prefer|require)$/, "disable, prefer or require"]],
  ["target_session_attrs", [/^(any|read-write|primary)$/, "read-write, since a broker writes"]],
  ["connect_timeout", [/^[1-9]\d{0,2}$/, "1 to 999 seconds"]],
  ["application_name", ANY],
  ["host", ANY],
  ["port", [/^\d+$/, "one number"]],
  ["user", ANY],
  ["password", ANY],
]);

const FORM =
  /^postgres(?:ql)?:\/\/(?:([^:/?]*)(?::([^/?]*))?@)?([^@/?]*)(?:\/([^@?]*))?(?:\?([^@]*))?$/;
const MALFORMED = "is no connection URL; write postgresql://user@host:5432,other:5432/database, " +
  "with %-escapes for @ / ? and % inside its parts";

export function isPostgresqlUrl(text: string): boolean {
  return /^postgres(ql)?:\/\//.test(text);
}

/**
 * Parses a connection URL. Returns an error message if the URL is invalid. The message never
 * contains the password.
 */
export function readUrl(text: string): PostgresqlUrl | string {
  try {
    return parse(text);
  } catch (error) {
    if (error instanceof URIError) return MALFORMED;
    throw error;
  }
}

export function urlFault(text: string): string | undefined {
  const url = readUrl(text);
  return typeof url === "string" ? url : undefined;
}

function parse(text: string): PostgresqlUrl | string {
  const parts = FORM.exec(text);
  if (parts === null || text.includes("%00")) return MALFORMED;
  const [, name = "", secret = "", hosts, database = "", query = ""] = parts;
  const parameters = new Map<string, string>();
  for (const pair of query.split("&").filter((pair) => pair !== "")) {
    const [key, value = ""] = pair.split(/=(.*)/).map(decodeURIComponent);
    const known = PARAMETERS.get(key);
    if (known === undefined) {
      return `has a parameter that is not supported; there are ${
        [...PARAMETERS.keys()].join(", ")
      }`;
    }
    if (!known[0].test(value)) return `has a ${key} that cannot be used; write ${known[1]}`;
    parameters.set(key, value);
  }
  const servers: ServerAddress[] = [];
  for (const server of (parameters.get("host") ?? decodeURIComponent(hosts)).split(",")) {
    const found = /^(?:\[(.+)\]|([^:\s]+))(?::(\d+))?$/.exec(server);
    const port = Number(found?.[3] ?? parameters.get("port") ?? 5432);
    if (found === null || port < 1 || port > 65_535) return MALFORMED;
    servers.push({ host: found[1] ?? found[2], port });
  }
  const user = parameters.get("user") ?? decodeURIComponent(name);
  if (user === "") return "names no user; write postgresql://user@host/database";
  const password = parameters.get("password") ?? (decodeURIComponent(secret) || undefined);
  return { servers, user, password, database: decodeURIComponent(database) || user, parameters };
}

/**
 * Returns the URL with its password hidden, so that it can be printed. For a malformed URL, more
 * than the password may be hidden.
 */
export function withoutPassword(text: string): string {
  const whole = urlFault(text) === undefined;
  return text.replace(whole ? /(password=)[^&]*/g : /(password\s*=).*/is, "$1***")
    .replace(/^(\w+:\/\/[^:]*:|(?!\w+:\/\/)[^:]*:).*@/s, "$1***@");
}

export function schemaNameFault(name: string): string | undefined {
  if (/^(?!pg_)[a-z_][a-z0-9_]{0,62}$/.test(name)) return undefined;
  return "is no name of a schema; write up to 63 small letters, digits and _, and no pg_ at the start";
}

export function serverText({ host, port }: ServerAddress): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}
