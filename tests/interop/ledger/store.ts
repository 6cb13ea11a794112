/**
 * Where the broker of a run keeps its data: a small file system of its own, which holds the SQLite
 * file, the snapshots or the tablespace of PostgreSQL. Mounting it takes root.
 */
import assert from "node:assert/strict";
import { runToEnd } from "../../support/broker_process.ts";
import { openDatabase } from "../../support/database.ts";
import { patient } from "../../support/wait.ts";
import { Cable } from "../postgresql/support/cable.ts";
import { PASSWORD, type PostgresServer } from "../postgresql/support/server.ts";
import { dump, restore } from "../postgresql/support/stored.ts";

export type Kind = "sqlite" | "postgresql" | "snapshots";

const DISK_SIZE = "96m";
const COMMAND_MS = patient(120_000);

async function system(program: string, ...args: string[]): Promise<void> {
  const { success, stderr } = await new Deno.Command(program, { args }).output();
  assert.ok(success, `${program} failed: ${new TextDecoder().decode(stderr)}`);
}

export class Store implements AsyncDisposable {
  /** The link between the broker and PostgreSQL. */
  readonly cable: Cable;
  /** It is not below the clone, where the user of PostgreSQL may not reach. */
  readonly #disk = Deno.makeTempDirSync({ dir: "/var/tmp", prefix: "saguin-ledger-" });
  readonly #cleanup = new AsyncDisposableStack();
  /** The name of the file, the directory or the schema. Each migration takes a new one. */
  #name: string;

  private constructor(public kind: Kind, readonly server: PostgresServer) {
    this.#cleanup.defer(() => Deno.remove(this.#disk));
    this.cable = new Cable(server);
    this.#name = server.schema();
  }

  static async create(kind: Kind, server: PostgresServer): Promise<Store> {
    const store = new Store(kind, server);
    try {
      await store.#mount();
    } catch (error) {
      await store[Symbol.asyncDispose]();
      throw error;
    }
    return store;
  }

  /** The keys of the provider in the configuration. */
  get provider(): Record<string, unknown> {
    if (this.kind === "sqlite") return { type: "sqlite", file_path: this.#path };
    if (this.kind === "snapshots") return { type: "memory", snapshot_dir: this.#path };
    return {
      type: "postgresql",
      url: this.#url,
      password_file: this.#passwordFile,
      schema: this.#name,
    };
  }

  /** Takes all free space of the file system, as another program's log does. */
  fill(): void {
    using file = Deno.openSync(`${this.#disk}/filler`, { create: true, append: true });
    const block = new Uint8Array(1024 * 1024);
    assert.throws(() => {
      for (;;) file.writeSync(block);
    }, /No space left on device/);
  }

  free(): void {
    Deno.removeSync(`${this.#disk}/filler`);
  }

  /** Moves the data of a stopped broker with the executable's own command. */
  async migrate(to: Kind): Promise<void> {
    const source = [`--${this.kind}-to-${to}`, this.#operand];
    const options = this.#options;
    this.kind = to;
    this.#name = this.server.schema();
    await this.#command(...source, this.#operand, ...options, ...this.#options);
  }

  /** Makes a backup while the broker runs. Returns a function that restores it once that has stopped. */
  async backUp(): Promise<() => Promise<void>> {
    if (this.kind === "postgresql") {
      const sql = new TextEncoder().encode(await dump(this.server, this.#name));
      return async () => {
        await this.server.sql("public", `DROP SCHEMA ${this.#name} CASCADE`);
        await restore(this.server, sql);
      };
    }
    const copy = `${this.#disk}/${this.server.schema()}.backup`;
    await this.#command("--backup", this.#path, copy);
    return () => this.#command("--restore", copy, this.#path);
  }

  /** @throws AssertionError with the findings of `--check-storage` */
  check(): Promise<void> {
    return this.#command("--check-storage", this.#operand, ...this.#options);
  }

  /** The rows of a query, as another program reads them while the broker runs. */
  async rows(sql: string): Promise<unknown[][]> {
    if (this.kind === "postgresql") {
      return (await this.server.sql(this.#name, sql)).map((row) => [...row]);
    }
    using database = openDatabase(this.#path, { readOnly: true });
    return database.prepare(sql).all().map((row) => Object.values(row));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.cable[Symbol.dispose]();
    await this.#cleanup.disposeAsync();
  }

  /** The server's write-ahead log stays outside the tablespace, so a full disk does not end it. */
  async #mount(): Promise<void> {
    const sql = async (text: string) => void await this.server.sql("public", text);
    await system("mount", "-t", "tmpfs", "-o", `size=${DISK_SIZE},mode=755`, "tmpfs", this.#disk);
    this.#cleanup.defer(() => system("umount", "--lazy", this.#disk));
    Deno.writeTextFileSync(this.#passwordFile, PASSWORD, { mode: 0o600 });
    const { uid, gid } = Deno.statSync(this.server.folder);
    Deno.mkdirSync(`${this.#disk}/tablespace`);
    Deno.chownSync(`${this.#disk}/tablespace`, uid, gid);
    await sql(`CREATE TABLESPACE small OWNER saguin LOCATION '${this.#disk}/tablespace'`);
    await sql("ALTER ROLE saguin SET default_tablespace = small");
    this.#cleanup.defer(async () => {
      await sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'saguin'");
      await sql("DROP OWNED BY saguin CASCADE");
      await sql("DROP TABLESPACE small");
      await sql("GRANT CREATE ON DATABASE postgres TO saguin");
    });
  }

  get #path(): string {
    return `${this.#disk}/${this.#name}${this.kind === "sqlite" ? ".db" : ""}`;
  }

  get #url(): string {
    return `postgresql://saguin@127.0.0.1:${this.cable.port}/postgres?connect_timeout=60`;
  }

  get #passwordFile(): string {
    return `${this.#disk}/password`;
  }

  get #operand(): string {
    return this.kind === "postgresql" ? this.#url : this.#path;
  }

  get #options(): string[] {
    if (this.kind !== "postgresql") return [];
    return ["--schema", this.#name, "--password-file", this.#passwordFile];
  }

  async #command(...args: string[]): Promise<void> {
    const { code, stdout, stderr } = await runToEnd(args, COMMAND_MS);
    assert.equal(code, 0, `saguin ${args.join(" ")} exited with ${code}:\n${stdout}${stderr}`);
  }
}
