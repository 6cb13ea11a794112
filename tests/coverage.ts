/**
 * Runs the named test files side by side, and says which lines of `src` none of them ran. Brokers and
 * worker threads count too, unless they are killed. Each test file leaves an lcov file in run/coverage/.
 *
 *     deno run --allow-all tests/coverage.ts PATH...
 */
import { fileURLToPath } from "node:url";
import { runSideBySide } from "./support/lanes.ts";
import { testFiles } from "./support/test_files.ts";

const ROOT = fileURLToPath(new URL("../", import.meta.url));
const OUTPUT = "run/coverage";
const NEVER_RUN = `${OUTPUT}/never_run.txt`;

const deno = (...args: string[]) => new Deno.Command(Deno.execPath(), { args }).spawn().status;

/** Runs one file. Its raw data is megabytes for each broker, so only the lcov file is kept. */
async function measure(file: string): Promise<boolean> {
  const raw = `${OUTPUT}/${file.replaceAll("/", ".")}`;
  const tested = await deno(
    ...["test", "--allow-all", "--cached-only", "--no-check"],
    ...["--preload", "./tests/support/stop_for_coverage.ts"],
    ...[`--coverage=${raw}`, "--coverage-raw-data-only", file],
  );
  // The default of --exclude would drop latest.ts, whose name ends like a test's.
  const sources = [`--include=${ROOT}src/`, "--exclude=^$"];
  // This fails for a test that loads nothing of `src`, which then has no lcov file.
  await deno("coverage", "--lcov", ...sources, `--output=${raw}.lcov`, raw);
  Deno.removeSync(raw, { recursive: true });
  return tested.success;
}

/** For each source file that a test loaded: its lines, and whether any test ran them. */
function merged(): Map<string, Map<number, boolean>> {
  const sources = new Map<string, Map<number, boolean>>();
  for (const { name } of Deno.readDirSync(OUTPUT)) {
    for (const record of Deno.readTextFileSync(`${OUTPUT}/${name}`).split("SF:").slice(1)) {
      const source = record.slice(ROOT.length, record.indexOf("\n"));
      const lines = sources.getOrInsert(source, new Map());
      for (const [, line, count] of record.matchAll(/^DA:(\d+),(\d+)/gm)) {
        lines.set(Number(line), lines.get(Number(line)) || count !== "0");
      }
    }
  }
  return sources;
}

function report(): void {
  const folders = new Map<string, { run: number; all: number }>();
  const neverRun: string[] = [];
  for (const [source, lines] of [...merged()].sort(([a], [b]) => a.localeCompare(b))) {
    const folder = folders.getOrInsert(source.split("/", 2).join("/"), { run: 0, all: 0 });
    const text = Deno.readTextFileSync(source).split("\n");
    for (const [line, wasRun] of lines) {
      folder.all++;
      if (wasRun) folder.run++;
      else neverRun.push(`${source}:${line}: ${text[line - 1]}\n`);
    }
  }
  for (const [name, { run, all }] of folders) {
    console.log(`${(100 * run / all).toFixed(1).padStart(5)} % of ${all} lines in ${name}`);
  }
  Deno.writeTextFileSync(NEVER_RUN, neverRun.join(""));
  console.log(`${NEVER_RUN} has the other lines. A file that no test loads is not counted.`);
}

if (Deno.args[0] === "--one") Deno.exit(await measure(Deno.args[1]) ? 0 : 1);

const files = testFiles(Deno.args);
Deno.mkdirSync(OUTPUT, { recursive: true });
for (const { name } of Deno.readDirSync(OUTPUT)) {
  Deno.removeSync(`${OUTPUT}/${name}`, { recursive: true });
}
const passed = await runSideBySide(files.map((name) => (
  { name, args: ["run", "--allow-all", "--cached-only", import.meta.filename!, "--one", name] }
)));
report();
Deno.exit(passed ? 0 : 1);
