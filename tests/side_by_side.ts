/**
 * Runs the named test files and folders side by side (see `support/lanes.ts`).
 *
 *     deno run --allow-all tests/side_by_side.ts test [--flag[=value] of deno test]... PATH...
 */
import { inBatches } from "./support/batches.ts";
import { runSideBySide } from "./support/lanes.ts";
import { testFiles } from "./support/test_files.ts";

const [subcommand, ...words] = Deno.args;
const command = [subcommand, ...words.filter((word) => word.startsWith("-"))];
const paths = testFiles(words.filter((word) => !word.startsWith("-")));
const runs = inBatches(paths).map((files) => {
  // Several files on the command line would each load the broker again. Preloaded ones share it.
  const preloaded = files.slice(0, -1).map((file) => `--preload=./${file}`);
  const shortName = files.length > 1 ? `${files[0]} +${files.length - 1}` : files[0];
  return { name: files.join(" "), shortName, args: [...command, ...preloaded, files.at(-1)!] };
});
Deno.exit(await runSideBySide(runs) ? 0 : 1);
