/**
 * Bundles the programs that tests start in place of the executable, because loading the source takes
 * almost half of such a start. A run without SAGUIN_BIN tests the source, and needs no bundler.
 */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, rmSync } from "node:fs";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const FOLDER = `${ROOT}run/bundled`;

/** These may import only from `src`, since a change to any other file would not renew the bundle. */
const ENTRIES = [
  "tests/crash/support/broker_entry.ts",
  "tests/crash/support/killing_worker.ts",
  "tests/support/stepping_main.ts",
  "worker.ts",
] as const;

let isCurrent = false;

function hashOfSources(): string {
  const sources = readdirSync(`${ROOT}src`, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile()).map(({ parentPath, name }) => `${parentPath}/${name}`);
  const hash = createHash("sha256");
  for (const path of [...sources.sort(), ...[...ENTRIES, "deno.lock"].map((name) => ROOT + name)]) {
    hash.update(path).update(Deno.readFileSync(path));
  }
  return hash.digest("hex");
}

function renewBundle(): void {
  const finished = `${FOLDER}/${hashOfSources()}`;
  Deno.mkdirSync(`${ROOT}run`, { recursive: true });
  using lock = Deno.openSync(`${FOLDER}.lock`, { create: true, write: true });
  lock.lockSync(true);
  if (existsSync(finished)) return;
  rmSync(FOLDER, { recursive: true, force: true });
  const flags = ["--quiet", "--platform=deno", "--minify", "--frozen", "--code-splitting"];
  execFileSync(Deno.execPath(), ["bundle", ...flags, `--outdir=${FOLDER}`, ...ENTRIES], {
    cwd: ROOT,
  });
  Deno.writeTextFileSync(finished, "");
}

/** Returns the command that runs one of these programs. */
export function programCommand(entry: typeof ENTRIES[number]): string[] {
  const run = [Deno.execPath(), "run", "--quiet", "--allow-all", "--cached-only"];
  if (!Deno.env.has("SAGUIN_BIN")) return [...run, ROOT + entry];
  if (!isCurrent) renewBundle();
  isCurrent = true;
  return [...run, "--no-config", "--no-lock", `${FOLDER}/${entry.replace(/ts$/, "js")}`];
}
