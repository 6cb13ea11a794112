/**
 * Runs a command of the program, and counts its steps: calls that open, flush, rename or remove a
 * file, and statements of a database. Before the step whose number is the first argument, the process
 * kills itself. If it is not killed, it prints the kind of each step on standard error.
 */
import { extname } from "node:path/posix";
import { StatementSync } from "node:sqlite";
import { run } from "../../src/cli/run.ts";
import { PostgresqlConnection } from "../../src/storage/postgresql/client/connection.ts";

const [fatal, ...argv] = Deno.args;
const steps: string[] = [];

function count(kind: string, owner: object, ...names: string[]): void {
  for (const name of names) {
    const original = Reflect.get(owner, name);
    Object.defineProperty(owner, name, {
      value(...args: unknown[]) {
        // How often a lease is read depends on the time.
        if (kind === "server" && String(args).includes("saguin_lease")) {
          return original.apply(this, args);
        }
        if (steps.length === Number(fatal)) Deno.kill(Deno.pid, "SIGKILL");
        steps.push(kind);
        return original.apply(this, args);
      },
    });
  }
}

count("file", Deno, "open", "openSync", "mkdirSync", "writeTextFileSync");
count("file", Deno.FsFile.prototype, "sync", "syncSync");
count("name", Deno, "rename", "renameSync", "remove", "removeSync");
count("statement", StatementSync.prototype, "run", "get");
count("server", PostgresqlConnection.prototype, "run");

const worker = new URL(`../../worker${extname(import.meta.url)}`, import.meta.url);
const code = await run(argv, (name) => new Worker(worker, { type: "module", name }));
console.error(JSON.stringify(steps));
Deno.exit(code);
