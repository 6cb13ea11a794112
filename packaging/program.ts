/** Bundles the program into a directory of JavaScript that needs no cache, lock file or network. */
import type { BuildKind } from "../src/version.ts";
import { output } from "./command.ts";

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

/** The inputs of a bundle, relative to the repository root. */
const SOURCES = ["main.ts", "worker.ts", "src", "deno.json", "deno.lock", "package.json"];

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
  for (const name of SOURCES) copyTree(`${root}/${name}`, `${stage}/${name}`);
  const version = `${stage}/src/version.ts`;
  Deno.writeTextFileSync(version, stamped(Deno.readTextFileSync(version), kind, revision));
  Deno.writeTextFileSync(`${stage}/src/notices.ts`, noticesModule(notices));
  await output(Deno.execPath(), [
    "bundle",
    "--quiet",
    "--platform=deno",
    "--code-splitting",
    "--minify",
    "--frozen",
    `--outdir=${directory}`,
    "main.ts",
    "worker.ts",
  ], { cwd: stage });
  removeTree(stage);
  const files = [...Deno.readDirSync(directory)].map(({ name }) => name).sort();
  if (!files.includes(ENTRY)) throw new Error(`the bundle has no ${ENTRY}: ${files.join(", ")}`);
  return { directory, files };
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

/** Returns the text that replaces src/notices.ts in a build. */
export function noticesModule(notices: string): string {
  return `/** Written by the build: packaging/notices.ts. */\nexport const NOTICES = ${
    JSON.stringify(notices)
  };\n`;
}

export function removeTree(path: string): void {
  try {
    Deno.removeSync(path, { recursive: true });
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}

function copyTree(from: string, to: string): void {
  if (!Deno.statSync(from).isDirectory) {
    Deno.mkdirSync(to.slice(0, to.lastIndexOf("/")), { recursive: true });
    Deno.copyFileSync(from, to);
    return;
  }
  Deno.mkdirSync(to, { recursive: true });
  for (const { name } of Deno.readDirSync(from)) copyTree(`${from}/${name}`, `${to}/${name}`);
}
