/**
 * Runs test files side by side, one process each, because most of a test's time is waiting.
 * SAGUIN_LANES says how many run at once. SAGUIN_VERBOSE=1 also prints each process's files and
 * processor time, and the output of those that pass. SAGUIN_HUNG_SECONDS says when one is killed.
 */
import { CAMPAIGN } from "./campaign.ts";
import { HIGHEST, LOWEST } from "./ports.ts";

const LANES = Number(Deno.env.get("SAGUIN_LANES") ?? "6");
const VERBOSE = Deno.env.get("SAGUIN_VERBOSE") === "1";
/** Three times what the slowest file takes. A file that hangs fails then, with its output so far. */
const HUNG_MS = Number(Deno.env.get("SAGUIN_HUNG_SECONDS") ?? 30 * 60 * CAMPAIGN) * 1000;
/** Runs a command with its output in the file `$0` and its process id beside it, and prints its times. */
const TIMED =
  `sh -c 'echo $$ >"$0.pid"; exec "$@" >"$0" 2>&1' "$0" "$@"; code=$?; times; exit $code`;

export interface TestFile {
  /** How the summary names the file. */
  readonly name: string;
  /** How the line of progress names it, if `name` lists several files. */
  readonly shortName?: string;
  /** The arguments of the `deno` that runs it. */
  readonly args: readonly string[];
  readonly cwd?: string;
}

interface FileResult {
  readonly name: string;
  readonly success: boolean;
  readonly passed: number;
  readonly failed: number;
  /** The processor seconds of the file and of the programs that it started. */
  readonly busy: number;
}

/** The last line of `deno test`, such as `ok | 3 passed (8 steps) | 0 failed (1s)`. */
const SUMMARY = /^(?:ok|FAILED) \| (\d+) passed[^|]*\| (\d+) failed.*$/m;

/** Runs one file and prints one line. If the file fails, its whole output follows. */
async function runFile(
  { name, shortName = name, args, cwd }: TestFile,
  ports: string,
  countFinished: () => string,
): Promise<FileResult> {
  // The output goes to a file: a server that a failed test left behind would keep a pipe open.
  const path = Deno.makeTempFileSync({ prefix: "saguin-test-" });
  const from = performance.now();
  const limit = setTimeout(() => {
    console.log(`KILLED after ${secondsSince(from)} s: ${name}`);
    Deno.kill(Number(Deno.readTextFileSync(`${path}.pid`)), "SIGKILL");
  }, HUNG_MS);
  const { success, stdout } = await new Deno.Command("sh", {
    args: ["-c", TIMED, path, Deno.execPath(), ...args],
    cwd,
    env: { SAGUIN_PORTS: ports, NO_COLOR: "1" },
    stdin: "null",
  }).output().finally(() => clearTimeout(limit));
  const busy = processorSeconds(new TextDecoder().decode(stdout));
  const output = Deno.readTextFileSync(path);
  Deno.removeSync(path);
  Deno.removeSync(`${path}.pid`);
  const [, passed = "0", failed = "0"] = SUMMARY.exec(output) ?? [];
  const time = `${secondsSince(from).padStart(3)} s${VERBOSE ? `, ${busy.toFixed(1)} s busy` : ""}`;
  const verdict = `${success ? "ok    " : "FAILED"} ${passed.padStart(3)} passed`;
  console.log(`${countFinished()} ${verdict} ${time}  ${VERBOSE ? name : shortName}`);
  if (!success || VERBOSE) console.log(output.replace(SUMMARY, "").trimEnd() + "\n");
  // A file can fail outside its tests, for example at an import.
  const failures = success ? 0 : Math.max(1, Number(failed));
  return { name, success, passed: Number(passed), failed: failures, busy };
}

/** Adds up the output of the shell's `times`, such as `0m1.50s 0m0.25s`. */
function processorSeconds(times: string): number {
  return [...times.matchAll(/(\d+)m([\d.]+)s/g)]
    .reduce((sum, [, minutes, seconds]) => sum + 60 * Number(minutes) + Number(seconds), 0);
}

function secondsSince(from: number): string {
  return ((performance.now() - from) / 1000).toFixed(0);
}

/**
 * Starts the files in the given order, each lane with ports of its own. Then names the files that
 * failed, and prints the total in the form of `deno test`. Returns whether all passed.
 */
export async function runSideBySide(files: readonly TestFile[]): Promise<boolean> {
  if (!Number.isInteger(LANES) || LANES < 1) {
    throw new Error("write SAGUIN_LANES as a whole number from 1 on");
  }
  if (files.length === 0) throw new Error("name at least one test file");
  const from = performance.now();
  const waiting = [...files];
  const results: FileResult[] = [];
  let finished = 0;
  const countFinished = () =>
    `${++finished}`.padStart(`${files.length}`.length) + `/${files.length}`;
  const ports = Math.floor((HIGHEST - LOWEST) / LANES);
  await Promise.all(Array.from({ length: LANES }, async (_, lane) => {
    const lowest = LOWEST + lane * ports;
    for (let file = waiting.shift(); file !== undefined; file = waiting.shift()) {
      results.push(await runFile(file, `${lowest}-${lowest + ports}`, countFinished));
    }
  }));

  const failedFiles = results.filter(({ success }) => !success);
  for (const { name } of failedFiles) console.log(`FAILED: ${name}`);
  const sum = (count: "passed" | "failed" | "busy") =>
    results.reduce((all, each) => all + each[count], 0);
  const total = `${sum("passed")} passed | ${sum("failed")} failed`;
  const verdict = failedFiles.length === 0 ? "ok" : "FAILED";
  const time = `${secondsSince(from)} s, ${sum("busy").toFixed(0)} s busy`;
  console.log(`${verdict} | ${total} (${results.length} runs, ${time})`);
  return failedFiles.length === 0;
}
