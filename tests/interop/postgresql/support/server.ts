/** A real PostgreSQL on loopback, as an unprivileged user, in a folder of its own. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { type PostgresqlUrl, readUrl } from "../../../../src/config/values/postgresql_url.ts";
import {
  PostgresqlConnection,
  type Target,
} from "../../../../src/storage/postgresql/client/connection.ts";
import {
  type ResultRow,
  rowsOf,
  type Statement,
} from "../../../../src/storage/postgresql/client/statement.ts";
import { freePort } from "../../../support/ports.ts";
import { until } from "../../../support/wait.ts";

const ROOT = fileURLToPath(new URL("../../../../", import.meta.url));
const NOBODY = 65534;
export const PASSWORD = "s3cret-word";

/** Debian's in CI, the oldest and the newest in a campaign. SAGUIN_POSTGRESQL names others of conda-forge. */
export function versions(campaign = 1): string[] {
  return Deno.env.get("SAGUIN_POSTGRESQL")?.split(",") ??
    (campaign > 1 ? ["14", "18"] : ["debian"]);
}

export function targetOf(url: string, schema = "saguin"): Target {
  return { url: readUrl(url) as PostgresqlUrl, schema, passwordFile: undefined };
}

/** For the user of brokers, who may create schemas and is no superuser. */
export function urlOf(...servers: { readonly port: number }[]): string {
  return `postgresql://saguin:${PASSWORD}@${
    servers.map(({ port }) => `127.0.0.1:${port}`)
  }/postgres`;
}

async function output(command: Deno.Command): Promise<string> {
  const { success, stdout, stderr } = await command.output();
  assert.ok(success, new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout);
}

export class PostgresServer implements AsyncDisposable {
  readonly port = freePort();
  readonly url = urlOf(this);
  /** It is not below the clone, where the server's user may not reach. */
  readonly folder = Deno.makeTempDirSync({ dir: "/var/tmp", prefix: "saguin-postgresql-" });
  #programs = "";
  #child: Deno.ChildProcess | undefined;
  #schemas = 0;

  private constructor(
    private readonly settings: string,
    private readonly prefix: readonly string[] = [],
  ) {
    if (Deno.uid() === 0) Deno.chownSync(this.folder, NOBODY, NOBODY);
  }

  /**
   * A kill loses nothing that the system was given, so tests need no fsync.
   * @param prefix the words to put before the server's commands, such as a tracer's
   */
  static async start(
    version = versions()[0],
    settings = "fsync = off",
    prefix?: readonly string[],
  ): Promise<PostgresServer> {
    const server = new PostgresServer(settings, prefix);
    server.#programs = await programsOf(version, server.folder);
    await server.#initialize();
    Deno.writeTextFileSync(
      `${server.folder}/data/pg_hba.conf`,
      "host all,replication postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n",
    );
    await server.startAgain();
    await server.sql("public", `CREATE USER saguin PASSWORD '${PASSWORD}'`);
    await server.sql("public", "GRANT CREATE ON DATABASE postgres TO saguin");
    return server;
  }

  async replica(): Promise<PostgresServer> {
    const replica = new PostgresServer(this.settings);
    replica.#programs = this.#programs;
    await replica.run(
      "pg_basebackup",
      "-NR",
      "-cfast",
      "-h127.0.0.1",
      `-p${this.port}`,
      "-Upostgres",
      "-Ddata",
    );
    await replica.startAgain();
    return replica;
  }

  async startAgain(): Promise<void> {
    Deno.writeTextFileSync(
      `${this.folder}/data/postgresql.conf`,
      `port = ${this.port}\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = ''\n` +
        `dynamic_shared_memory_type = mmap\npassword_encryption = scram-sha-256\nlogging_collector = on\n${this.settings}\n`,
    );
    this.#child = this.#command("postgres", ["-Ddata"], "null").spawn();
    await until(
      `the server in ${this.folder}`,
      () => this.sql("public", "SELECT 1").catch(() => false),
      60_000,
      50,
    );
  }

  /** A schema that no other test of this server has. */
  schema(): string {
    return `test_${++this.#schemas}`;
  }

  /** A session of the superuser. */
  session(schema: string): Promise<PostgresqlConnection> {
    const target = targetOf(
      `postgresql://postgres@127.0.0.1:${this.port}/postgres?application_name=test&sslmode=disable`,
      schema,
    );
    return PostgresqlConnection.open(target.url.servers[0], target);
  }

  async sql(schema: string, ...statement: Statement): Promise<ResultRow[]> {
    const session = await this.session(schema);
    return [...await rowsOf(session, ...statement).finally(() => session.end())];
  }

  async set(name: string, value: string): Promise<void> {
    await this.sql("public", `ALTER SYSTEM SET ${name} = '${value}'`);
    await this.sql("public", "SELECT pg_reload_conf()");
    await until(name, async () => (await this.sql("public", `SHOW ${name}`))[0][0] === value);
  }

  run(program: string, ...args: string[]): Promise<string> {
    return output(this.#command(program, args, "piped"));
  }

  /** Every process of the server dies at once, as with its machine. */
  async kill(): Promise<void> {
    const child = this.#child!;
    this.#child = undefined;
    child.kill("SIGSTOP");
    await output(
      new Deno.Command("sh", { args: ["-c", 'kill -KILL $(pgrep -P "$0") "$0"', `${child.pid}`] }),
    );
    await child.status;
  }

  /** Every process of the server stands still until `during` has ended, as on a paused machine. */
  async pause(during: () => Promise<unknown>): Promise<void> {
    const child = this.#child!;
    // A process may end between the listing and the signal.
    const signalChildren = (name: string) =>
      output(
        new Deno.Command("sh", {
          args: ["-c", `kill -${name} $(pgrep -P "$0") || true`, `${child.pid}`],
        }),
      );
    child.kill("SIGSTOP");
    try {
      await signalChildren("STOP");
      await during();
    } finally {
      await signalChildren("CONT");
      child.kill("SIGCONT");
    }
  }

  /** Ends it without a checkpoint, so that the next start is a recovery. */
  async crash(): Promise<void> {
    this.#child?.kill("SIGQUIT");
    await this.#child?.status;
    this.#child = undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.crash();
    await Deno.remove(this.folder, { recursive: true });
  }

  /** `initdb` runs once for each build of PostgreSQL, since a copy of its result takes a tenth as long. */
  async #initialize(): Promise<void> {
    const { size, mtime } = Deno.statSync(`${this.#programs}/postgres`);
    const archive = `${ROOT}run/initdb/${Deno.uid()}-${size}-${mtime!.getTime()}.tar`;
    const tar = (...args: string[]) => output(new Deno.Command("tar", { args, cwd: this.folder }));
    if (existsSync(archive)) return void await tar("-xf", archive);
    await this.run("initdb", "-N", "-Upostgres", "-EUTF8", "--locale=C", "-Atrust", "data");
    Deno.mkdirSync(dirname(archive), { recursive: true });
    // Other tests must not find a part of the archive.
    const partial = Deno.makeTempFileSync({ dir: dirname(archive) });
    await tar("-cf", partial, "data");
    Deno.renameSync(partial, archive);
  }

  #command(program: string, args: string[], streams: "piped" | "null"): Deno.Command {
    const user = Deno.uid() === 0
      ? [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, "--clear-groups"]
      : [];
    const [first, ...rest] = [...this.prefix, "/usr/bin/setpriv"];
    return new Deno.Command(first, {
      args: [...rest, ...user, "--pdeathsig=QUIT", `${this.#programs}/${program}`, ...args],
      cwd: this.folder,
      clearEnv: true,
      env: { TZ: "GMT", HOME: this.folder, PATH: "/usr/bin:/bin" },
      stdin: "null",
      stdout: streams,
      stderr: streams,
    });
  }
}

async function programsOf(version: string, folder: string): Promise<string> {
  if (version === "debian") {
    const installed = [...Deno.readDirSync("/usr/lib/postgresql")].map(({ name }) => Number(name));
    return `/usr/lib/postgresql/${Math.max(...installed)}/bin`;
  }
  const copy =
    'tests/interop/install/postgresql.sh "$0" && cp -a ".interop/postgresql/$0" "$1" && chmod -R a+rX "$1"';
  await output(
    new Deno.Command("sh", { args: ["-c", copy, version, `${folder}/programs`], cwd: ROOT }),
  );
  return `${folder}/programs/bin`;
}

/** One server for the tests of a file. */
export async function serverOfFile(version?: string): Promise<PostgresServer> {
  const server = await PostgresServer.start(version);
  Deno.test.afterAll(() => server[Symbol.asyncDispose]());
  return server;
}
