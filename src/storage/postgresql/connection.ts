/** The one file that knows the client library. */
import postgres from "postgres";
import { type PostgresqlUrl, type ServerAddress, serverText } from "../../config/postgresql_url.ts";
import { errorText, type Log } from "../../platform/log.ts";
import { parameterText, type Rows, rowsOf, type Runner, type Statement } from "./statement.ts";
import { tlsConnector } from "./tls.ts";

export const OLDEST_SERVER = 14;
const CONNECT_SECONDS = 3;
const READ_ONLY = "25006";

/** Where a provider's tables are. */
export interface Target {
  readonly url: PostgresqlUrl;
  readonly passwordFile: string | undefined;
  readonly schema: string;
  readonly log?: Log;
}

export interface ConnectionOptions {
  readonly settings?: Readonly<Record<string, string | number>>;
  /** A server that is silent for so long counts as gone. */
  silenceMs?: number;
  /** False where the texts of statements are without number. */
  readonly prepare?: boolean;
}

/** The connection is of no more use, and what it was sent may or may not have happened. */
export class ConnectionLost extends Error {}

/** No server takes writes. `lasting`: one said no for a reason that waiting does not mend. */
export class NoPrimary extends Error {
  constructor(message: string, readonly lasting: boolean) {
    super(message);
  }
}

/** The SQLSTATE of what the server refused; undefined for any other error. */
export function sqlState(error: unknown): string | undefined {
  return error instanceof postgres.PostgresError ? error.code : undefined;
}

export function placeOf({ url, schema }: Target): string {
  return `postgresql://${url.servers.map(serverText).join(",")}/${url.database} (schema ${schema})`;
}

/** One session of one server. It never connects again, since locks and settings end with a session. */
export class PostgresqlConnection implements Runner {
  readonly #pool: postgres.Sql;
  readonly #abort = new AbortController();
  #session!: postgres.ReservedSql;
  #lost: ConnectionLost | undefined;
  /** Counts the server's warnings. */
  warnings = 0;

  private constructor(
    readonly server: ServerAddress,
    target: Target,
    public options: ConnectionOptions,
  ) {
    const { user, database, parameters } = target.url;
    const password = passwordOf(target);
    this.#pool = postgres({
      host: [server.host],
      port: [server.port],
      user,
      database,
      password: () => password,
      ssl: false,
      socket: tlsConnector(server, parameters, this.#abort.signal, target.log),
      channel_binding: parameters.get("channel_binding"),
      connect_timeout: Number(parameters.get("connect_timeout") ?? CONNECT_SECONDS),
      connection: { application_name: parameters.get("application_name") ?? "saguin" },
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
    const connection = new PostgresqlConnection(server, target, options);
    try {
      connection.#session = await connection.#pool.reserve();
      await connection.set({
        search_path: `"${target.schema}"`,
        default_transaction_isolation: "read committed",
        client_min_messages: "warning",
        standard_conforming_strings: "on",
        ...options.settings,
      });
      return connection;
    } catch (error) {
      await connection.close();
      throw error;
    }
  }

  get closed(): boolean {
    return this.#lost !== undefined;
  }

  async set(settings: NonNullable<ConnectionOptions["settings"]>): Promise<void> {
    await this.run(
      Object.entries(settings).map((pair) => ["SELECT set_config($1, $2, false)", ...pair]),
    );
  }

  /**
   * Outside BEGIN the statements are one transaction.
   * @throws ConnectionLost, or the server's refusal, after which nothing of the transaction is kept
   */
  async run(statements: readonly Statement[]): Promise<Rows[]> {
    if (this.#lost !== undefined) throw this.#lost;
    const { silenceMs, prepare = true } = this.options;
    const how = { prepare, simple: false };
    const queries = statements.map(([text, ...values]) =>
      this.#session.unsafe(text, values.map(parameterText), how).values()
    );
    const timer = silenceMs &&
      setTimeout(() => this.close(`no answer within ${silenceMs} ms`), silenceMs);
    try {
      return await this.#session.batch(queries as never) as unknown as Rows[];
    } catch (error) {
      const refused = error instanceof postgres.PostgresError && error.severity === "ERROR";
      if (refused && error.code !== READ_ONLY) throw error;
      void this.close(errorText(error));
      throw this.#lost;
    } finally {
      clearTimeout(timer);
    }
  }

  /** Says goodbye where the server listens, so that its log does not speak of a broken connection. */
  end(): Promise<void> {
    if (this.#lost === undefined) this.#session.release();
    this.#lost ??= new ConnectionLost("the connection was closed");
    return this.#pool.end({ timeout: 1 });
  }

  close(why = "the connection was closed"): Promise<void> {
    this.#lost ??= new ConnectionLost(`${serverText(this.server)}: ${why}`);
    // The library does not know a socket whose handshake is still under way.
    return this.#pool.end({ timeout: 0 }).finally(() => this.#abort.abort());
  }
}

/**
 * Connects to the first server that takes writes, or with `anyRole` to the first that answers.
 * @param suspect is asked last
 * @throws NoPrimary with what stands against each
 */
export async function findServer(
  target: Target,
  options: ConnectionOptions & { readonly anyRole?: boolean } = {},
  suspect?: ServerAddress,
): Promise<PostgresqlConnection> {
  const faults: string[] = [];
  let lasting = false;
  for (const server of target.url.servers.toSorted((a, b) => +(a === suspect) - +(b === suspect))) {
    let connection: PostgresqlConnection | undefined;
    try {
      connection = await PostgresqlConnection.open(server, target, { ...options, settings: {} });
      const [[version, encoding, readOnly]] = await rowsOf(
        connection,
        `SELECT current_setting('server_version_num')::int / 10000, current_setting('server_encoding'),
          current_setting('transaction_read_only')::boolean`,
      );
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
      await connection.set({ jit: "off", ...options.settings });
      return connection;
    } catch (error) {
      await connection?.close();
      // Classes 28, 3D and 42: the login, the name of the database, a permission.
      lasting ||= error instanceof NoPrimary
        ? error.lasting
        : /^(28|3D|42)/.test(sqlState(error) ?? "");
      faults.push(
        error instanceof ConnectionLost
          ? error.message
          : `${serverText(server)}: ${errorText(error) || "cannot be reached"}`,
      );
    }
  }
  throw new NoPrimary(`no server can be used: ${faults.join("; ")}`, lasting);
}

/** Read for each connection, so that a changed password needs no restart. */
function passwordOf({ url, passwordFile }: Target): string {
  if (passwordFile === undefined) return url.password ?? "";
  return Deno.readTextFileSync(passwordFile).replace(/\r?\n$/, "");
}

function exactInteger(text: string): number | bigint {
  const number = Number(text);
  return Number.isSafeInteger(number) ? number : BigInt(text);
}

function numberOrDigits(text: string): number | string {
  return /^-?\d+$/.test(text) && !Number.isSafeInteger(Number(text)) ? text : Number(text);
}
