/**
 * The launchers of the single file, in front of a runtime that is a shell script: it prints what it was
 * called with. The C launcher is the one of this machine.
 */
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { deflateRawSync } from "node:zlib";
import { runFlags } from "../../../../packaging/compile.ts";
import { compileLauncher, shellLauncher } from "../../../../packaging/launchers.ts";
import type { Program } from "../../../../packaging/program.ts";
import { type Runtime, shellFile, singleFile } from "../../../../packaging/single_file.ts";
import { hostTarget } from "../../../../packaging/targets.ts";
import { temporaryPlace } from "../../../support/broker_process.ts";

const ROOT = fileURLToPath(new URL("../../../../", import.meta.url));
/** Somebody who owns nothing. */
export const NOBODY = 65534;
export const MIB = 1024 * 1024;

/**
 * Ends with a status of its own, so that it is seen to be handed on. When it is asked to fill its cache,
 * it notes its process id, writes two pages, and then runs the command in FILLING.
 */
export const RUNTIME = `#!/bin/sh
if [ "$1" = cache ]; then
  head -c 8192 /dev/zero >"$DENO_DIR/dep_analysis_cache_v2"
  echo $$ >>"$DENO_DIR/../fills"
  exec \${FILLING:-true}
fi
echo "at $0"
for argument in "$@"; do echo "argument $argument"; done
env | sed 's/^/variable /'
exit 7
`;

interface Outcome {
  readonly code: number;
  readonly lines: readonly string[];
  readonly stderr: string;
}

interface Start {
  readonly args?: readonly string[];
  readonly env?: Record<string, string>;
  readonly uid?: number;
  readonly file?: string;
}

/** A single file in a directory of its own, and starts of it. */
class LauncherRig implements Disposable {
  readonly directory = temporaryPlace().directory;
  readonly file = `${this.directory}/saguin`;

  constructor(readonly bytes: Uint8Array) {
    // Everybody may come through, and only its owner writes.
    Deno.chmodSync(this.directory, 0o755);
    Deno.writeFileSync(this.file, bytes);
    Deno.chmodSync(this.file, 0o755);
  }

  path(name: string): string {
    return `${this.directory}/${name}`;
  }

  /** A directory below the rig's. */
  make(name: string, mode = 0o755, uid?: number): string {
    const path = this.path(name);
    Deno.mkdirSync(path);
    Deno.chmodSync(path, mode);
    if (uid !== undefined) Deno.chownSync(path, uid, uid);
    return path;
  }

  /** The environment is what is given, and PATH for the script. */
  async start({ args = [], env = {}, uid, file = this.file }: Start = {}): Promise<Outcome> {
    const { code, stdout, stderr } = await new Deno.Command(file, {
      args: [...args],
      env: { PATH: "/usr/bin:/bin", ...env },
      clearEnv: true,
      cwd: "/",
      ...(uid !== undefined && { uid, gid: uid }),
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    }).output();
    const decoder = new TextDecoder();
    const lines = decoder.decode(stdout).split("\n").filter((line) => line !== "");
    return { code, lines, stderr: decoder.decode(stderr) };
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.directory, { recursive: true });
  }
}

function runtime(text: string): Runtime {
  const bytes = new TextEncoder().encode(text);
  return { bytes, packed: deflateRawSync(bytes) };
}

/** A program of a few files, `main.js` the first to be run. */
function program(files: Readonly<Record<string, string>>): Program & Disposable {
  const { directory } = temporaryPlace();
  for (const [name, text] of Object.entries(files)) {
    Deno.writeTextFileSync(`${directory}/${name}`, text);
  }
  return {
    directory,
    files: Object.keys(files).sort(),
    [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }),
  };
}

const target = hostTarget();
if (target === undefined || target.os !== "linux") {
  throw new Error("these tests are of Linux: build and run them there");
}
const work = temporaryPlace().directory;
export const compiled = await compileLauncher(ROOT.replace(/\/$/, ""), work, target);
Deno.removeSync(work, { recursive: true });
const script = shellLauncher(ROOT.replace(/\/$/, ""));

export const FLAGS = runFlags(ROOT);
export const FILES = { "main.js": "// begins here\n", "chunk-A.js": "x".repeat(300_000) };

export const LAUNCHERS = [
  {
    name: "C",
    make: (of: Runtime, what: Program) => singleFile(compiled, of, what, FLAGS),
  },
  {
    name: "shell",
    make: (of: Runtime, what: Program) => shellFile(script, of, what, FLAGS),
  },
] as const;

export function rig(
  launcher: (typeof LAUNCHERS)[number],
  files: Readonly<Record<string, string>> = FILES,
  text = RUNTIME,
): LauncherRig {
  using made = program(files);
  return new LauncherRig(launcher.make(runtime(text), made));
}

export function valuesOf(outcome: Outcome, kind: string): string[] {
  return outcome.lines.filter((line) => line.startsWith(`${kind} `))
    .map((line) => line.slice(kind.length + 1));
}

/** Names in a directory that are not hidden and not what the runtime keeps for itself. */
export function unpackedIn(directory: string): string[] {
  return [...Deno.readDirSync(directory)].map(({ name }) => name)
    .filter((name) => name !== ".lock" && name !== "compiled").sort();
}

/** The directory of the runtime's caches, for the one version in `cache`. */
export function compiledIn(cache: string): string {
  return `${cache}/compiled/${unpackedIn(cache)[0]}`;
}

/** The processes that were asked to fill the cache. */
export function fillsOf(cache: string): string[] {
  const path = `${cache}/compiled/fills`;
  return existsSync(path) ? Deno.readTextFileSync(path).match(/\d+/g) ?? [] : [];
}
