/**
 * Runs the named test files side by side (see `support/lanes.ts`).
 *
 *     deno run --allow-all tests/side_by_side.ts test [--flag of deno test]... [--unreleased] FILE...
 *
 * `--unreleased` leaves out the files whose tests `make compat` runs too.
 */
import { inBatches } from "./support/batches.ts";
import { runSideBySide } from "./support/lanes.ts";

const UNRELEASED = "--unreleased";

const command = Deno.args.filter((word) => !word.endsWith(".ts") && word !== UNRELEASED);
const named = Deno.args.filter((word) => word.endsWith(".ts"));
const paths = Deno.args.includes(UNRELEASED)
  ? (await import("./compat/selection.ts")).withoutReleased(named)
  : named;
const runs = inBatches(paths).map((files) => {
  // Several files on the command line would each load the broker again. Preloaded ones share it.
  const preloaded = files.slice(0, -1).map((file) => `--preload=./${file}`);
  return { name: files.join(" "), args: [...command, ...preloaded, files.at(-1)!] };
});
Deno.exit(await runSideBySide(runs) ? 0 : 1);
