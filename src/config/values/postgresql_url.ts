/**
 * Parses PostgreSQL connection URLs. The standard `URL` class cannot parse them, because they may
 * name several hosts.
 */
import { parameterFault } from "./postgresql_parameters.ts";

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

/** As in the Debian and Red Hat packages. */
const DEFAULT_HOST = "/var/run/postgresql";

const FORM =
  /^postgres(?:ql)?:\/\/(?:([^:/?]*)(?::([^/]*?))?@)?([^@/?]*)(?:\/([^@?]*))?(?:\?(.*))?$/;
/**
 * Matches one server in a PostgreSQL URL. It can be a host name, a socket directory or an address
 * in brackets, each with an optional port. It can also be an IPv6 address without brackets or port.
 */
const SERVER = /^(?:((?:[\da-f]*:){2,}[\da-f.]*)|(?:\[(.+)\]|(\/[^:]*|[^:\s]*))(?::(\d*))?)$/i;
const MALFORMED = "is no connection URL; write postgresql://user@host:5432,other:5432/database, " +
  "with %-escapes for @ / ? and % inside its parts";

export function isPostgresqlUrl(text: string): boolean {
  return /^postgres(ql)?:\/\//.test(text);
}

/** Returns an error message if the URL is invalid. The message never contains the password. */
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
    const [key, value] = pair.split(/=(.*)/).map(decodeURIComponent);
    if (value === undefined) return MALFORMED;
    const fault = parameterFault(key, value, parameters.has("password") || query.includes("@"));
    if (fault !== undefined) return fault;
    if (value === "") parameters.delete(key);
    else parameters.set(key, value);
    // These are older spellings of sslmode=require.
    if (
      /^(ssl=true|requiressl=1)$/.test(pair) && !parameters.get("sslmode")?.startsWith("verify")
    ) {
      parameters.set("sslmode", "require");
    }
  }
  const servers = serversOf(decodeURIComponent(hosts), parameters);
  if (typeof servers === "string") return servers;
  const user = parameters.get("user") ?? decodeURIComponent(name);
  if (user === "") return "names no user; write postgresql://user@host/database";
  return {
    servers,
    user,
    password: parameters.get("password") ?? (decodeURIComponent(secret) || undefined),
    database: parameters.get("dbname") ?? (decodeURIComponent(database) || user),
    parameters,
  };
}

function serversOf(
  hosts: string,
  parameters: PostgresqlUrl["parameters"],
): ServerAddress[] | string {
  const names = (parameters.get("host") ?? hosts).split(",");
  const addresses = parameters.get("hostaddr")?.split(",") ?? [];
  const verifiesName = parameters.get("sslmode") === "verify-full" ||
    parameters.get("sslrootcert") === "system";
  if (addresses.length > 0 && verifiesName) {
    return "has a hostaddr that cannot be used with verify-full; write only the host name";
  }
  const count = Math.max(names.length, addresses.length);
  const ports = parameters.get("port")?.split(",") ?? [""];
  if (ports.length > 1 && ports.length !== count) {
    return "has a port that cannot be used; write one number, or one for each host";
  }
  const servers: ServerAddress[] = [];
  for (let i = 0; i < count; i++) {
    const found = SERVER.exec(names[i] ?? "");
    const port = Number(found?.[4] || (ports[i] ?? ports[0]) || 5432);
    if (found === null || port < 1 || port > 65_535) return MALFORMED;
    servers.push({ host: addresses[i] || found[1] || found[2] || found[3] || DEFAULT_HOST, port });
  }
  return servers;
}

/** For a malformed URL, more than the password may be hidden. */
export function withoutPassword(text: string): string {
  if (urlFault(text) === undefined) {
    const secret = FORM.exec(text)![2];
    return (secret === undefined ? text : text.replace(`:${secret}@`, ":***@"))
      .replace(/(password=)[^&]*/g, "$1***");
  }
  return text.replace(/(password\s*=).*/is, "$1***")
    .replace(/^(\w+:\/\/[^:]*:|(?!\w+:\/\/)[^:]*:).*@/s, "$1***@");
}

export function schemaNameFault(name: string): string | undefined {
  if (/^(?!pg_)[a-z_][a-z0-9_]{0,62}$/.test(name)) return undefined;
  return "is no name of a schema; write up to 63 small letters, digits and _, and no pg_ at the start";
}

export function serverText({ host, port }: ServerAddress): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}
