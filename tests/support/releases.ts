/** Unpacks a released commit, and runs its broker from source on today's Deno. */
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

export const LAST_RELEASE = "72071b89";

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

/** Unpacks a release's source below `run/released`, and returns the folder. */
export function releasedSource(commit: string): string {
  const folder = `${ROOT}run/released/${run("git", "rev-parse", commit).trim()}`;
  Deno.mkdirSync(folder, { recursive: true });
  // Another test may be unpacking the same release, or running it.
  using lock = Deno.openSync(`${folder}.lock`, { create: true, write: true });
  lock.lockSync(true);
  run("git", "archive", `--output=${folder}.tar`, commit, ":!tests", ":!bench");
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

/** Fills Deno's cache with the release's locked packages. A second run stays offline. */
function installDependencies(folder: string): void {
  const install = ["install", "--frozen", "--quiet", `--config=${folder}/deno.json`];
  const { success } = new Deno.Command(Deno.execPath(), { args: [...install, "--cached-only"] })
    .outputSync();
  if (!success) run(Deno.execPath(), ...install);
}
