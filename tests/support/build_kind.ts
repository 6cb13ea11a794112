/**
 * What differs between the kinds of executable (rfcs/0008-one-file.md). `make test-kinds` runs every
 * test file that imports this one against the stand-in for a compiled file.
 */
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import type { BuildKind } from "../../src/version.ts";
import { executable } from "./broker_process.ts";

const CGROUP_SCRIPT = fileURLToPath(new URL("../../packaging/cgroup.sh", import.meta.url));

let kind: BuildKind | undefined;

/** Returns the kind that the executable under test gives in its `--version`. */
export function buildKind(): BuildKind {
  if (kind !== undefined) return kind;
  const version = execFileSync(executable(), ["--version"], { encoding: "utf8" });
  const found = /, (source|portable|compiled|npm), /.exec(version);
  if (found === null) throw new Error(`--version names no kind of build: ${version}`);
  return kind = found[1] as BuildKind;
}

/** The stand-in of packaging/stand_in.ts is a script, which no real compiled file is. */
export function isStandIn(): boolean {
  using file = Deno.openSync(executable());
  const start = new Uint8Array(2);
  file.readSync(start);
  return new TextDecoder().decode(start) === "#!" && buildKind() === "compiled";
}

/**
 * Returns the words to put before the executable so that it learns its limits on memory and open files.
 * A compiled file has no launcher that finds them, so it is started as the image starts it.
 */
export function passingLimits(): string[] {
  return buildKind() === "compiled" ? ["sh", "-c", '. "$0"; exec "$@"', CGROUP_SCRIPT] : [];
}
