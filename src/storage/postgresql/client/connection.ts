/** Connections to a PostgreSQL server. This is the only file that uses the client library. */
import postgres from "postgres";
import {
  type PostgresqlUrl,
  type ServerAddress,
  serverText,
} from "../../../config/values/postgresql_url.ts";
import { looksLikePath } from "../../../config/secrets.ts";
import { awaitFiles } from "../../../platform/file_timeouts.ts";
import { errorText } from "../../../platform/log/log.ts";
import { textOf } from "../../../platform/text/file_text.ts";
import { withoutBlankLines } from "../../../platform/text/secret_text.ts";
import {
  allowsMethod,
  guardsPassword,
  PasswordWithheld,
  withoutRevealing,
  withVerification,
} from "./password_guard.ts";
import {
  parameterText,
  type Rows,
  rowsOf,
  type Runner,
  type Statement,
  type Value,
} from "./statement.ts";
import { isUnverified, TLS_FILES, tlsConnector } from "./tls.ts";
import { unlessLocked } from "../../../platform/locked_files.ts";

const OLDEST_SERVER = 14;

/** A dead server delays a failover this long. A link with a round trip of 3 s answers once in it. */
const CONNECT_SECONDS = 3.5;

/** A login takes at most this many round trips: the lookup, TCP and TLS up to twice, and SCRAM. */
const LOGIN_TRIPS = 14;

const KEEPALIVE_SECONDS = 60;
const READ_ONLY = "25006";

/** A prepared statement stays in the memory of both sides, so further ones run unprepared. */
const MOST_PREPARED = 2_000;

/** The library's code for a method of authentication that is not allowed. It has sent no answer. */
const METHOD_REFUSED = "AUTH_METHOD_REFUSED";
const WRONG_CREDENTIALS = ["28P01", METHOD_REFUSED];

/**
 * The OID of PostgreSQL's type `unknown`. It makes PostgreSQL infer a parameter's type from the
 * statement. If no type were given, the client library would ask PostgreSQL for it in an extra
 * round trip.
 */
const UNKNOWN_TYPE = 705;

const failedStatements = new WeakMap<object, Statement>();

export interface Target {
  readonly url: PostgresqlUrl;
  readonly passwordFile: string | undefined;
  readonly schema: string;
}

export interface ConnectionOptions {
  readonly settings?: Readonly<Record<string, string | number>>;
  /** The connection is closed if the server does not answer within this many milliseconds. */
  silenceMs?: number;
  /**
   * Whether to use prepared statements. Set this to false if the SQL text varies with each query,
   * because every prepared statement stays in memory.
   */
  readonly prepare?: boolean;
}

/** The connection is unusable. The statements sent on it may or may not have been executed. */
export class ConnectionLost extends Error {}

/**
 * Thrown when none of the configured PostgreSQL servers accepts writes. `lasting` is true if a
 * retry will not help, for example after a wrong password.
 */
export class NoPrimary extends Error {
  constructor(message: string, readonly lasting: boolean, options?: ErrorOptions) {
    super(message, options);
  }
}

/** Returns the SQLSTATE of a server error, or undefined for any other error. */
export function sqlState(error: unknown): string | undefined {
  return error instanceof postgres.PostgresError ? error.code : undefined;
}

export function isLoginTimeout(error: unknown): boolean {
  return (error as { code?: string } | undefined)?.code === "CONNECT_TIMEOUT";
}

export function failedStatement(error: unknown): Statement | undefined {
  return failedStatements.get(error as object);
}

/** Returns the DETAIL field of a server error as one line, or an empty text if there is none. */
export function detailOf(error: unknown): string {
  return error instanceof postgres.PostgresError ? error.detail?.replaceAll("\n", ", ") ?? "" : "";
}

export function placeOf({ url, schema }: Target): string {
  return `postgresql://${url.servers.map(serverText).join(",")}/${url.database} (schema ${schema})`;
}

/**
 * One connection to one PostgreSQL server. It never reconnects by itself, because a new connection
 * would lack the locks and settings of the old one.
 */
export class PostgresqlConnection implements Runner {
  readonly #pool: postgres.Sql;
  readonly #abort = new AbortController();
  readonly #prepared = new Set<string>();
  #session!: postgres.ReservedSql;
  #lost: ConnectionLost | undefined;
  #settingUp: Promise<void> | undefined;
  #roundTripMs = 0;
  warnings = 0;

  private constructor(
    readonly server: ServerAddress,
    target: Target,
    { password, methods }: ServerLogin,
    public options: ConnectionOptions,
    connectSeconds: number,
  ) {
    const { user, database, parameters } = target.url;
    this.#pool = postgres({
      host: [server.host],
      port: [server.port],
      user,
      database,
      password: () => password,
      ssl: false,
      socket: tlsConnector(
        server,
        parameters,
        this.#abort.signal,
        (ms) => this.#roundTripMs = Math.max(this.#roundTripMs, ms),
      ),
      channel_binding: parameters.get("channel_binding"),
      require_auth: methods,
      connect_timeout: Math.max(0, Number(parameters.get("connect_timeout") ?? connectSeconds)),
      keep_alive: parameters.get("keepalives") === "0"
        ? null
        : Number(parameters.get("keepalives_idle")) || KEEPALIVE_SECONDS,
      connection: {
        application_name: parameters.get("application_name") ??
          parameters.get("fallback_application_name") ?? "saguin",
        ...parameters.has("options") && { options: parameters.get("options") },
      },
      max: 1,
      max_lifetime: null,
      fetch_types: false,
      types: {
        exact: { to: 20, from: [20], serialize: String, parse: exactInteger },
        numeric: { to: 1700, from: [1700], serialize: String, parse: numberOrDigits },
      },
      onnotice: ({ severity }: postgres.Notice) => this.warnings += Number(severity === "WARNING"),
      onclose: () =>
        this.#session !== undefined && this.close("the server has closed the connection"),
    } as unknown as postgres.Options<Record<string, never>>);
  }

  static async open(
    server: ServerAddress,
    target: Target,
    options: ConnectionOptions = {},
  ): Promise<PostgresqlConnection> {
    const connection = await PostgresqlConnection.logIn(server, target, options);
    connection.setAhead({ ...sessionSettings(target), ...options.settings });
    return connection;
  }

  static async logIn(
    server: ServerAddress,
    target: Target,
    options: ConnectionOptions,
  ): Promise<PostgresqlConnection> {
    const { url: { parameters }, passwordFile } = target;
    const files = [passwordFile, ...TLS_FILES.map((name) => parameters.get(name))];
    await awaitFiles(files.filter((file): file is string => file?.startsWith("/") === true));
    const logins = credentialsOf(target.url, passwordFile);
    const attempt = (url: PostgresqlUrl, logins: readonly ServerLogin[]) =>
      PostgresqlConnection.#tryLogins(server, { ...target, url }, logins, options);
    if (!guardsPassword(server, target.url)) return await attempt(target.url, logins);
    const guarded = logins.map((login) => ({ ...login, methods: withoutRevealing(login.methods) }))
      .filter(({ methods }) => methods !== "");
    try {
      if (guarded.length > 0) return await attempt(target.url, guarded);
    } catch (error) {
      if ((error as { code?: string }).code !== METHOD_REFUSED) throw error;
    }
    try {
      return await attempt(withVerification(target.url), logins);
    } catch (error) {
      throw isUnverified(error) ? new PasswordWithheld(error) : error;
    }
  }

  static async #tryLogins(
    server: ServerAddress,
    target: Target,
    logins: readonly ServerLogin[],
    options: ConnectionOptions,
  ): Promise<PostgresqlConnection> {
    const { parameters } = target.url;
    let seconds = CONNECT_SECONDS;
    for (const left = [...logins];;) {
      const connection = new PostgresqlConnection(server, target, left[0], options, seconds);
      try {
        connection.#session = await connection.#pool.reserve();
        return connection;
      } catch (error) {
        await connection.close();
        const { code } = error as { code?: string };
        // A server that has answered, but slowly, gets a second attempt with the time that it needs.
        const needed = LOGIN_TRIPS * connection.#roundTripMs / 1_000;
        const mayExtend = seconds === CONNECT_SECONDS && !parameters.has("connect_timeout");
        if (isLoginTimeout(error) && mayExtend && needed > seconds) {
          seconds = needed;
          continue;
        }
        left.shift();
        if (left.length === 0 || !WRONG_CREDENTIALS.includes(code ?? "")) throw error;
      }
    }
  }

  get closed(): boolean {
    return this.#lost !== undefined;
  }

  async set(settings: NonNullable<ConnectionOptions["settings"]>): Promise<void> {
    await this.run([[
      // Servers before version 17 have no transaction_timeout.
      `SELECT set_config(name, value, false) FROM unnest($1::text[], $2::text[]) AS given (name, value)
        WHERE name <> 'transaction_timeout' OR current_setting(name, true) IS NOT NULL`,
      Object.keys(settings),
      Object.values(settings),
    ]]);
  }

  /**
   * Sends settings without waiting for the answer, so that they share a round trip with the next
   * statements. If the server rejects a setting, the connection closes and those statements fail.
   */
  setAhead(settings: NonNullable<ConnectionOptions["settings"]>): void {
    this.#settingUp = this.set(settings)
      .catch((error) => void this.close(errorText(error)))
      .finally(() => this.#settingUp = undefined);
  }

  /**
   * Runs the statements in one round trip. Without an explicit BEGIN they form one transaction.
   * @throws ConnectionLost if the connection fails
   * @throws PostgresError if PostgreSQL rejects a statement. Nothing of the transaction is then
   *   stored.
   */
  async run(statements: readonly Statement[]): Promise<Rows[]> {
    if (this.#lost !== undefined) throw this.#lost;
    const { silenceMs } = this.options;
    const parameter = (value: Value) => this.#pool.typed(parameterText(value), UNKNOWN_TYPE);
    const queries = statements.map(([text, ...values]) =>
      this.#session.unsafe(text, values.map(parameter), {
        prepare: this.#prepares(text),
        simple: false,
      }).values()
    );
    const timer = silenceMs &&
      setTimeout(() => this.close(`no answer within ${silenceMs} ms`), silenceMs);
    const settingUp = this.#settingUp;
    try {
      const results = this.#session.batch(queries as never);
      if (settingUp !== undefined) {
        await Promise.allSettled([results, settingUp]);
        if (this.#lost !== undefined) throw this.#lost;
      }
      return await results as unknown as Rows[];
    } catch (error) {
      const refused = error instanceof postgres.PostgresError && error.severity === "ERROR";
      if (refused) failedStatements.set(error, statements[error.index!]);
      if (refused && error.code !== READ_ONLY) throw error;
      void this.close(errorText(error));
      throw this.#lost;
    } finally {
      clearTimeout(timer);
    }
  }

  #prepares(text: string): boolean {
    if (this.options.prepare === false) return false;
    if (this.#prepared.size < MOST_PREPARED) this.#prepared.add(text);
    return this.#prepared.has(text);
  }

  /** Closes the connection gracefully, so that the server does not log a broken connection. */
  end(): Promise<void> {
    if (this.#lost === undefined) this.#session.release();
    this.#lost ??= new ConnectionLost("the connection was closed");
    return this.#pool.end({ timeout: 1 });
  }

  close(why = "the connection was closed"): Promise<void> {
    this.#lost ??= new ConnectionLost(`${serverText(this.server)}: ${why}`);
    // The library cannot close a socket that is still in its handshake, so abort that socket too.
    return this.#pool.end({ timeout: 0 }).finally(() => this.#abort.abort());
  }
}

/**
 * Connects to the first configured server that accepts writes. If `options.anyRole` is true, a
 * read-only server is accepted too.
 * @param suspect a server that has just failed, which is tried last
 * @throws NoPrimary with the reason why each server cannot be used
 */
export async function findServer(
  target: Target,
  options: ConnectionOptions & { readonly anyRole?: boolean } = {},
  suspect?: ServerAddress,
): Promise<PostgresqlConnection> {
  const faults: string[] = [];
  const errors: unknown[] = [];
  let lasting = false;
  for (const server of target.url.servers.toSorted((a, b) => +(a === suspect) - +(b === suspect))) {
    let connection: PostgresqlConnection | undefined;
    try {
      connection = await PostgresqlConnection.logIn(server, target, { ...options, prepare: false });
      const facts = await rowsOf(
        connection,
        `SELECT current_setting('server_version_num')::int / 10000, current_setting('server_encoding'),
          current_setting('transaction_read_only')::boolean, pg_backend_pid()`,
      );
      const [[version, encoding, readOnly, pid]] = facts;
      // A pooler announces a process id of its own at the login.
      if (pid !== Reflect.get(facts, "state").pid) await refuseSharedSessions(connection, target);
      if (version < OLDEST_SERVER) {
        throw new NoPrimary(
          `it is PostgreSQL ${version}, and ${OLDEST_SERVER} or newer is needed`,
          true,
        );
      }
      if (encoding !== "UTF8") {
        throw new NoPrimary(
          `the database is encoded as ${encoding}; create one with ENCODING 'UTF8'`,
          true,
        );
      }
      if (readOnly && !options.anyRole) {
        throw new NoPrimary("it is a read-only replica or database", false);
      }
      connection.options = options;
      connection.setAhead({ ...sessionSettings(target), jit: "off", ...options.settings });
      return connection;
    } catch (error) {
      await connection?.close();
      // SQLSTATE classes 28, 3D and 42 mean a failed login, an unknown database and a missing
      // permission.
      lasting ||= error instanceof NoPrimary
        ? error.lasting
        : error instanceof PasswordWithheld || /^(28|3D|42)/.test(sqlState(error) ?? "");
      errors.push(error);
      faults.push(
        error instanceof ConnectionLost
          ? error.message
          : `${serverText(server)}: ${errorText(error)}`,
      );
    }
  }
  throw new NoPrimary(`no server can be used: ${faults.join("; ")}`, lasting, { cause: errors });
}

/**
 * Checks that the connection `first` has its own PostgreSQL session. A connection pooler may share
 * sessions between clients, and the broker's locks do not work then.
 * @throws NoPrimary if the pooler is in transaction or statement mode
 */
async function refuseSharedSessions(first: PostgresqlConnection, target: Target): Promise<void> {
  const second = await PostgresqlConnection.logIn(first.server, target, first.options);
  if (!await shareSessions(first, second).finally(() => second.end())) return;
  throw new NoPrimary(
    "it is a connection pooler in transaction mode, which cannot hold the broker's locks; " +
      "connect to the server directly, or set the pooler to session mode",
    true,
  );
}

/** Returns the settings on which the broker's SQL relies. They override the server's defaults. */
function sessionSettings({ schema }: Target): Record<string, string> {
  return {
    search_path: `"${schema}"`,
    default_transaction_isolation: "read committed",
    client_min_messages: "warning",
    standard_conforming_strings: "on",
    bytea_output: "hex",
    extra_float_digits: "1",
    // Each connection sets its own statement_timeout, which this limit would overrule.
    transaction_timeout: "0",
  };
}

function exactInteger(text: string): number | bigint {
  const number = Number(text);
  return Number.isSafeInteger(number) ? number : BigInt(text);
}

function numberOrDigits(text: string): number | string {
  return /^-?\d+$/.test(text) && !Number.isSafeInteger(Number(text)) ? text : Number(text);
}

/**
 * How many times to run the test for a connection pooler. If the pooler is busy with other clients,
 * a single run can miss it.
 */
const POOLER_ROUNDS = 3;

/**
 * A pooler in transaction mode shares PostgreSQL backend processes between connections. It is
 * detected if both connections report the same backend, or if the backend of `first` changes.
 */
async function shareSessions(first: Runner, second: Runner): Promise<boolean> {
  const sessionOf = async (runner: Runner) =>
    (await rowsOf(runner, "SELECT pg_backend_pid()"))[0][0];
  const own = await sessionOf(first);
  for (let round = 0; round < POOLER_ROUNDS; round++) {
    if (await sessionOf(second) === own || await sessionOf(first) !== own) return true;
  }
  return false;
}

/** The characters that SASLprep replaces with a space (RFC 3454, table C.1.2). */
const SPACES = /[\u00a0\u1680\u2000-\u200b\u202f\u205f\u3000]/g;

/** The characters that SASLprep removes (RFC 3454, table B.1). */
const IGNORED = /\u034f|[\u180b-\u180d]|[\ufe00-\ufe0f]|\u200d|[\u00ad\u1806\u200c\u2060\ufeff]/g;

interface ServerLogin {
  readonly password: string;
  /**
   * The allowed authentication methods, in the syntax of libpq's `require_auth`. Undefined allows
   * every method.
   */
  readonly methods: string | undefined;
}

/**
 * Returns the credentials to try, in order. The password file is read for each connection, so a
 * changed password needs no restart.
 *
 * The result can hold the password twice: normalised with SASLprep (RFC 4013), and unchanged.
 * PostgreSQL expects the normalised form for SCRAM, unless SASLprep prohibits one of the
 * characters. In all other cases it expects the unchanged form.
 */
export function credentialsOf(url: PostgresqlUrl, file: string | undefined): ServerLogin[] {
  const password = file === undefined ? url.password ?? "" : passwordIn(file);
  const methods = url.parameters.get("require_auth");
  const prepared = password.replace(SPACES, " ").replace(IGNORED, "").normalize("NFKC");
  const unchanged = { password, methods };
  if (prepared === password || !allowsMethod(methods, "scram-sha-256")) return [unchanged];
  return [{ password: prepared, methods: "scram-sha-256" }, unchanged];
}

function passwordIn(file: string): string {
  try {
    return withoutBlankLines(textOf(Deno.readFileSync(unlessLocked(file))));
  } catch (error) {
    if (looksLikePath(file) || !(error instanceof Deno.errors.NotFound)) throw error;
    throw new Error("the password file is not there; name a file that holds the password");
  }
}
