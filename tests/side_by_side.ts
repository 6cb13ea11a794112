/**
 * Runs test files side by side, a process each: most of a test's time is waiting.
 *
 *     deno run --allow-all tests/side_by_side.ts test [--flag of deno test]... FILE...
 *
 * SAGUIN_LANES says how many run at once. What a file prints stands together, when it has ended; the
 * slowest files and those that failed are named last.
 */
import { HIGHEST, LOWEST } from "./support/ports.ts";

const LANES = Number(Deno.env.get("SAGUIN_LANES") ?? "4");
const SLOWEST_NAMED = 10;

const waiting = Deno.args.filter((word) => word.endsWith(".ts"));
const command = Deno.args.filter((word) => !word.endsWith(".ts"));
const ended: { file: string; seconds: number; success: boolean }[] = [];

/** Takes one file after another, with a part of the ports that no other lane has. */
async function lane(number: number): Promise<void> {
  const ports = Math.floor((HIGHEST - LOWEST) / LANES);
  const lowest = LOWEST + number * ports;
  for (let file = waiting.shift(); file !== undefined; file = waiting.shift()) {
    // A file and no pipe, which a server that a failed test left behind would hold open for ever.
    const printed = Deno.makeTempFileSync({ prefix: "saguin-test-" });
    const from = performance.now();
    const { success } = await new Deno.Command("sh", {
      args: ["-c", 'exec "$@" >"$0" 2>&1', printed, Deno.execPath(), ...command, file],
      env: { SAGUIN_PORTS: `${lowest}-${lowest + ports}` },
      stdin: "null",
    }).spawn().status;
    ended.push({ file, seconds: (performance.now() - from) / 1000, success });
    console.log(Deno.readTextFileSync(printed).trimEnd());
    Deno.removeSync(printed);
  }
}

if (!Number.isInteger(LANES) || LANES < 1) {
  throw new Error("write SAGUIN_LANES as a whole number from 1 on");
}
if (waiting.length === 0) throw new Error("name at least one test file");
await Promise.all(Array.from({ length: LANES }, (_, number) => lane(number)));

console.log("\nThe slowest files:");
ended.sort((a, b) => b.seconds - a.seconds);
for (const { file, seconds } of ended.slice(0, SLOWEST_NAMED)) {
  console.log(`${seconds.toFixed(0).padStart(5)} s  ${file}`);
}
const failed = ended.filter(({ success }) => !success);
for (const { file } of failed) console.log(`FAILED: ${file}`);
console.log(`${ended.length - failed.length} of ${ended.length} test files ended well`);
Deno.exit(failed.length === 0 ? 0 : 1);
