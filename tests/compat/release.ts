/** Unpacks a released commit, so that its own tests can run against today's executable. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { executable } from "../support/broker_process.ts";
import { changedStatements } from "./changed.ts";
import type { Exception } from "./exception.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

export interface Release {
  readonly commit: string;
  /** Tests that start a broker but would not try today's executable, by path prefix, with the reason. */
  readonly notBlackBox: Readonly<Record<string, string>>;
  readonly exceptions: readonly Exception[];
  /**
   * The helpers that differ from those of the release before, but send the same and check no less for
   * an unchanged caller. Each path below `tests/` has what changed. Read the whole diff before adding one.
   */
  readonly rewrittenHelpers?: Readonly<Record<string, string>>;
}

function run(program: string, ...args: string[]): string {
  const { success, stdout, stderr } = new Deno.Command(program, { args, cwd: ROOT }).outputSync();
  const decoder = new TextDecoder();
  if (!success) throw new Error(`${program} ${args.join(" ")} failed: ${decoder.decode(stderr)}`);
  return decoder.decode(stdout);
}

/** Returns false in a shallow clone or a source archive, which may lack the released commits. */
export function hasHistory(): boolean {
  try {
    return run("git", "rev-parse", "--is-shallow-repository").trim() === "false";
  } catch (error) {
    if (/not a git repository/.test(`${error}`)) return false;
    throw error;
  }
}

/** Unpacks the release into a folder of its own, applies its exceptions and returns the folder. */
export function unpack({ commit, exceptions }: Release, below = `${ROOT}run/compat`): string {
  const folder = `${below}/${commit}`;
  run("rm", "-rf", folder);
  Deno.mkdirSync(`${folder}/bin`, { recursive: true });
  run("git", "archive", `--output=${folder}.tar`, commit);
  run("tar", "-xf", `${folder}.tar`, "-C", folder);
  Deno.removeSync(`${folder}.tar`);
  Deno.symlinkSync(resolve(executable()), `${folder}/bin/saguin`);
  Deno.symlinkSync(`${ROOT}.interop`, `${folder}/.interop`);
  // Deno resolves packages only for files below the release's folder. A released test therefore
  // imports today's providers through these links.
  Deno.mkdirSync(`${folder}/today`);
  for (const name of ["src", "tests", "worker.ts", "deno.json"]) {
    Deno.symlinkSync(`${ROOT}${name}`, `${folder}/today/${name}`);
  }
  for (const { file, replace } of exceptions) {
    const path = `${folder}/tests/${file}`;
    let source = Deno.readTextFileSync(path);
    for (const [released, today] of replace) {
      if (!source.includes(released)) throw new Error(`${commit} ${file} has no text ${released}`);
      source = source.replaceAll(released, () => today);
    }
    Deno.writeTextFileSync(path, source);
  }
  return folder;
}

/** Unpacks a release's source below `run/released`, and returns the folder. */
export function releasedSource(commit: string): string {
  const folder = `${ROOT}run/released/${run("git", "rev-parse", commit).trim()}`;
  Deno.mkdirSync(folder, { recursive: true });
  // Another test may be unpacking the same release, or running it.
  using lock = Deno.openSync(`${folder}.lock`, { create: true, write: true });
  lock.lockSync(true);
  run("git", "archive", `--output=${folder}.tar`, commit, ":!tests", ":!bench", ":!rfcs");
  run("tar", "--skip-old-files", "-xf", `${folder}.tar`, "-C", folder);
  Deno.removeSync(`${folder}.tar`);
  installDependencies(folder);
  return folder;
}

/** Returns the command that runs a release's broker. */
export function releasedCommand(commit: string): string[] {
  const folder = releasedSource(commit);
  const flags = ["--quiet", "--cached-only", "--allow-all", `--config=${folder}/deno.json`];
  return [Deno.execPath(), "run", ...flags, `${folder}/main.ts`];
}

/** Returns the texts of a release's files whose paths match, by path. */
export function releasedFiles(commit: string, paths: RegExp): Map<string, string> {
  const names = run("git", "ls-tree", "-r", "--name-only", commit).split("\n");
  return new Map(
    names.filter((name) => paths.test(name))
      .map((name) => [name, run("git", "show", `${commit}:${name}`)]),
  );
}

/** Fills Deno's cache with the release's locked packages. A second run stays offline. */
export function installDependencies(folder: string): void {
  const install = ["install", "--frozen", "--quiet", `--config=${folder}/deno.json`];
  const { success } = new Deno.Command(Deno.execPath(), { args: [...install, "--cached-only"] })
    .outputSync();
  if (!success) run(Deno.execPath(), ...install);
}

export function testPaths({ commit, notBlackBox }: Release): string[] {
  const paths = run("git", "ls-tree", "-r", "--name-only", commit, "tests").split("\n");
  return blackBoxPaths(paths, notBlackBox);
}

/** Returns the test files among the paths, without those of `notBlackBox`. */
export function blackBoxPaths(paths: string[], notBlackBox: Release["notBlackBox"]): string[] {
  const leftOut = Object.keys(notBlackBox).map((prefix) => `tests/${prefix}`);
  return paths.filter((path) =>
    path.endsWith("_test.ts") && !leftOut.some((prefix) => path.startsWith(prefix))
  );
}

export function hashOf(path: string): string {
  return run("git", "hash-object", path).trim();
}

export function isUnchanged(folder: string, path: string): boolean {
  return existsSync(ROOT + path) &&
    Deno.readTextFileSync(ROOT + path) === Deno.readTextFileSync(`${folder}/${path}`);
}

/** Returns the indexes of the statements of a released test file that today's no longer contains. */
export function changedSince(
  { commit, exceptions }: Release,
  folder: string,
  path: string,
): Set<number> {
  const released = exceptions.some(({ file }) => path === `tests/${file}`)
    ? run("git", "show", `${commit}:${path}`)
    : Deno.readTextFileSync(`${folder}/${path}`);
  const today = existsSync(ROOT + path) ? Deno.readTextFileSync(ROOT + path) : "";
  return changedStatements(`${folder}/${path}`, released, today);
}
