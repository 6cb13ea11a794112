/**
 * Runs test files side by side, one process each, because most of a test's time is waiting.
 * SAGUIN_LANES says how many run at once.
 */
import { HIGHEST, LOWEST } from "./ports.ts";

const LANES = Number(Deno.env.get("SAGUIN_LANES") ?? "4");
const SLOWEST_NAMED = 10;

export interface TestFile {
  /** How the summary names the file. */
  readonly name: string;
  /** The arguments of the `deno` that runs it. */
  readonly args: readonly string[];
  readonly cwd?: string;
}

/** Runs one file and prints its output in one piece when it has ended. */
async function runFile({ name, args, cwd }: TestFile, ports: string) {
  // The output goes to a file: a server that a failed test left behind would keep a pipe open.
  const printed = Deno.makeTempFileSync({ prefix: "saguin-test-" });
  const from = performance.now();
  const { success } = await new Deno.Command("sh", {
    args: ["-c", 'exec "$@" >"$0" 2>&1', printed, Deno.execPath(), ...args],
    cwd,
    env: { SAGUIN_PORTS: ports },
    stdin: "null",
  }).spawn().status;
  const heading = cwd === undefined ? "" : `${name}:\n`;
  console.log(heading + Deno.readTextFileSync(printed).trimEnd());
  Deno.removeSync(printed);
  return { name, seconds: (performance.now() - from) / 1000, success };
}

/**
 * Starts the files in the given order, each lane with ports of its own. Then names the slowest files
 * and those that failed. Returns whether all passed.
 */
export async function runSideBySide(files: readonly TestFile[]): Promise<boolean> {
  if (!Number.isInteger(LANES) || LANES < 1) {
    throw new Error("write SAGUIN_LANES as a whole number from 1 on");
  }
  if (files.length === 0) throw new Error("name at least one test file");
  const waiting = [...files];
  const ended: Awaited<ReturnType<typeof runFile>>[] = [];
  const ports = Math.floor((HIGHEST - LOWEST) / LANES);
  await Promise.all(Array.from({ length: LANES }, async (_, lane) => {
    const lowest = LOWEST + lane * ports;
    for (let file = waiting.shift(); file !== undefined; file = waiting.shift()) {
      ended.push(await runFile(file, `${lowest}-${lowest + ports}`));
    }
  }));

  console.log("\nThe slowest files:");
  ended.sort((a, b) => b.seconds - a.seconds);
  for (const { name, seconds } of ended.slice(0, SLOWEST_NAMED)) {
    console.log(`${seconds.toFixed(0).padStart(5)} s  ${name}`);
  }
  const failed = ended.filter(({ success }) => !success);
  for (const { name } of failed) console.log(`FAILED: ${name}`);
  console.log(`${ended.length - failed.length} of ${ended.length} test files ended well`);
  return failed.length === 0;
}
