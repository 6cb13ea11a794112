/** Bundles the program into a directory of JavaScript that needs no cache, lock file or network. */
import { basename } from "node:path/posix";
import { brotliCompressSync } from "node:zlib";
import { WHOLE_WORKER } from "../src/platform/worker_script.ts";
import type { BuildKind } from "../src/version.ts";
import { output } from "./command.ts";
import { withoutRepeatedImports } from "./repeated_imports.ts";

export interface Program {
  /** The directory that contains the bundled files and nothing else. */
  readonly directory: string;
  /**
   * The sorted file names, without directories. The process starts in `main.js` and its threads in
   * `worker.js`.
   */
  readonly files: readonly string[];
}

export const ENTRY = "main.js";

const BUNDLE = ["bundle", "--quiet", "--platform=deno", "--minify", "--frozen"];

/** The inputs of a bundle, relative to the repository root. */
const SOURCES = ["main.ts", "worker.ts", "src", "deno.json", "deno.lock", "package.json"];

/**
 * The modules that only a command, or the start of a broker or thread, imports. A module that a reload
 * or a request can import does not belong here, because an upgrade may have removed its file by then.
 * The bundle keeps only the names of the files, so no such module may share a name with one of these.
 */
export const IMPORTED_AT_START = [
  "src/auth/http/source.ts",
  "src/auth/jwt/source.ts",
  "src/auth/users/source.ts",
  "src/cli/acl.ts",
  "src/cli/channels/export.ts",
  "src/cli/channels/import.ts",
  "src/cli/channels/list.ts",
  "src/cli/from_mosquitto.ts",
  "src/cli/health.ts",
  "src/cli/import.ts",
  "src/cli/init.ts",
  "src/cli/passwd.ts",
  "src/cli/route.ts",
  "src/cli/setup/steps.ts",
  "src/cli/start_dry_run.ts",
  "src/cli/storage/backup.ts",
  "src/cli/storage/check_storage.ts",
  "src/cli/storage/migrate.ts",
  "src/cli/storage/migrate_postgresql.ts",
  "src/notices.ts",
  "src/operations/v1/users/run_time_users.ts",
  "src/server/services/amqp.ts",
  "src/server/services/backups.ts",
  "src/server/services/http.ts",
  "src/server/upgrade_notes/notes_for_check.ts",
  "src/server/warnings/for_check.ts",
  "src/storage/backup/worker.ts",
  "src/storage/postgresql/postgresql_provider.ts",
  "src/storage/damage/recovery/worker.ts",
  "src/storage/sqlite/workers/worker.ts",
];

/** Returns the name that the bundle gives the file of a module, without its hash. */
export function bundledName(path: string): string {
  return basename(path, ".ts");
}

/**
 * Bundles the working copy, with the kind of build and the revision written into it. Code splitting
 * keeps a worker thread from loading code that it does not need. Every thread holds its source text
 * in memory, so the code is minified. With `--keep-names`, the bundler breaks CommonJS packages.
 */
export async function bundle(
  root: string,
  work: string,
  kind: BuildKind,
  revision: string,
  notices: string,
): Promise<Program> {
  const stage = `${work}/sources-${kind}`;
  const directory = `${work}/program-${kind}`;
  removeTree(stage);
  removeTree(directory);
  for (const name of SOURCES) stageTree(`${root}/${name}`, `${stage}/${name}`);
  const version = `${stage}/src/version.ts`;
  Deno.writeTextFileSync(version, stamped(Deno.readTextFileSync(version), kind, revision));
  Deno.writeTextFileSync(`${stage}/src/notices.ts`, noticesModule(notices));
  const page = `${stage}/src/operations/page`;
  Deno.writeTextFileSync(`${page}/html.ts`, pageModule(Deno.readFileSync(`${page}/bundle.html`)));
  await output(Deno.execPath(), [
    ...BUNDLE,
    "--code-splitting",
    `--outdir=${directory}`,
    "main.ts",
    "worker.ts",
  ], { cwd: stage });
  if (kind !== "compiled") {
    // src/platform/worker_script.ts says what this copy is for.
    const whole = `--output=${directory}/${WHOLE_WORKER}`;
    await output(Deno.execPath(), [...BUNDLE, whole, "worker.ts"], { cwd: stage });
  }
  removeTree(stage);
  const files = [...Deno.readDirSync(directory)].map(({ name }) => name).sort();
  if (!files.includes(ENTRY)) throw new Error(`the bundle has no ${ENTRY}: ${files.join(", ")}`);
  const read = (name: string) => [name, Deno.readTextFileSync(`${directory}/${name}`)] as const;
  for (const [name, code] of withoutRepeatedImports(new Map(files.map(read)))) {
    // `deno compile` embeds only the modules whose names it can see, so its bundle stays as it is.
    const written = kind === "compiled" ? code : withLateRequire(withComputedImports(code));
    Deno.writeTextFileSync(`${directory}/${name}`, written);
  }
  return { directory, files };
}

/**
 * The minifier (esbuild 0.25.5) inlines a `using` variable that is used only once, and so never closes
 * its file or socket. A second mention prevents that, and leaves no code behind.
 */
function withKeptDisposal(source: string): string {
  return source.replace(/^ *(?:await )?using (\w+)(?= =|:)/gm, "void (() => $1);$&");
}

/**
 * The runtime reads every module that a dynamic import names by a literal, and keeps its text in
 * memory even if the import never runs. It reads a module with a computed name only on demand.
 */
export function withComputedImports(code: string): string {
  const names = IMPORTED_AT_START.map(bundledName);
  return code.replace(
    /\bimport\(("\.\/(\w+)-[A-Z0-9]{8}\.js")\)/g,
    (call, literal: string, name: string) =>
      names.includes(name) ? `import(String(${literal}))` : call,
  );
}

/** How the bundler makes `require` for CommonJS packages, in a chunk that every thread loads. */
const REQUIRE =
  /import\{createRequire as (\w+)\} from "node:module";var (\w+)=\1\(import\.meta\.url\);/;

/** The body of the new `require`. The YAML parser asks for the first two modules at every start. */
const LATE_REQUIRE = 'name==="node:process"?process:name==="node:buffer"?nodeBuffer:' +
  'process.getBuiltinModule("node:module").createRequire(import.meta.url)(name)';

/**
 * Makes `require` load `node:module` only when it needs it, which saves each thread about 10 ms.
 * @throws Error if the bundler imports that module in another way
 */
export function withLateRequire(code: string): string {
  const late = code.replace(
    REQUIRE,
    `import nodeBuffer from"node:buffer";var $2=name=>${LATE_REQUIRE};`,
  );
  if (/from ?"node:module"/.test(late)) {
    throw new Error("the bundle imports node:module in a new way");
  }
  return late;
}

/**
 * Returns the text of src/version.ts with `REVISION` and `BUILD` filled in.
 * @throws Error if either line is missing
 */
export function stamped(source: string, kind: BuildKind, revision: string): string {
  return replaced(
    replaced(source, /^(export const REVISION = ")dev(";)$/m, revision),
    /^(export const BUILD: BuildKind = ")source(";)$/m,
    kind,
  );
}

function replaced(source: string, line: RegExp, value: string): string {
  if (!line.test(source)) throw new Error(`src/version.ts has no line like ${line.source}`);
  return source.replace(line, (_, before: string, after: string) => before + value + after);
}

/**
 * Returns the text that replaces src/notices.ts in a build. The notices are encoded, because lintian
 * searches the strings of a compiled file for libraries, and takes "fdeflate 0.3.4" for a copy of zlib.
 */
export function noticesModule(notices: string): string {
  const encoded = new TextEncoder().encode(notices).toBase64();
  return `export const NOTICES = new TextDecoder().decode(Uint8Array.fromBase64("${encoded}"));\n`;
}

/** Returns the text that replaces src/operations/page/html.ts in a build. */
function pageModule(html: Uint8Array): string {
  const packed = `Uint8Array.fromBase64("${brotliCompressSync(html).toString("base64")}")`;
  return 'import { brotliDecompressSync } from "node:zlib";\n' +
    `export const HTML = new TextDecoder().decode(brotliDecompressSync(${packed}));\n`;
}

export function removeTree(path: string): void {
  try {
    Deno.removeSync(path, { recursive: true });
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}

function stageTree(from: string, to: string): void {
  if (!Deno.statSync(from).isDirectory) {
    Deno.mkdirSync(to.slice(0, to.lastIndexOf("/")), { recursive: true });
    if (!from.endsWith(".ts")) Deno.copyFileSync(from, to);
    else Deno.writeTextFileSync(to, withKeptDisposal(Deno.readTextFileSync(from)));
    return;
  }
  Deno.mkdirSync(to, { recursive: true });
  for (const { name } of Deno.readDirSync(from)) stageTree(`${from}/${name}`, `${to}/${name}`);
}
