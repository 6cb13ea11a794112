/**
 * Runs the named test files side by side (see `support/lanes.ts`).
 *
 *     deno run --allow-all tests/side_by_side.ts test [--flag of deno test]... FILE...
 */
import { inBatches } from "./support/batches.ts";
import { runSideBySide } from "./support/lanes.ts";

const command = Deno.args.filter((word) => !word.endsWith(".ts"));
const runs = inBatches(Deno.args.filter((word) => word.endsWith(".ts"))).map((files) => {
  // Several files on the command line would each load the broker again. Preloaded ones share it.
  const preloaded = files.slice(0, -1).map((file) => `--preload=./${file}`);
  return { name: files.join(" "), args: [...command, ...preloaded, files.at(-1)!] };
});
Deno.exit(await runSideBySide(runs) ? 0 : 1);
