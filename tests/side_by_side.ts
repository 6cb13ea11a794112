/**
 * Runs the named test files and folders side by side (see `support/lanes.ts`).
 *
 *     deno run --allow-all tests/side_by_side.ts test [--flag[=value] of deno test]... PATH...
 */
import { pathToFileURL } from "node:url";
import { inBatches } from "./support/batches.ts";
import { runSideBySide } from "./support/lanes.ts";
import { testFiles } from "./support/test_files.ts";

const [subcommand, ...words] = Deno.args;
const command = [subcommand, ...words.filter((word) => word.startsWith("-"))];
const paths = testFiles(words.filter((word) => !word.startsWith("-")));
const folder = Deno.makeTempDirSync({ prefix: "saguin-batches-" });

/**
 * Several files on the command line would each load the broker again, but preloaded ones share it.
 * One module imports them all, since Deno walks the imports anew for each `--preload`.
 */
function preloading(files: readonly string[], batch: number): string[] {
  if (files.length === 0) return [];
  const path = `${folder}/${batch}.mjs`;
  const imports = files.map((file) => `import ${JSON.stringify(pathToFileURL(file))};\n`);
  Deno.writeTextFileSync(path, imports.join(""));
  return [`--preload=${path}`];
}

const runs = inBatches(paths).map((files, batch) => ({
  name: files.join(" "),
  shortName: files.length > 1 ? `${files[0]} +${files.length - 1}` : files[0],
  args: [...command, ...preloading(files.slice(0, -1), batch), files.at(-1)!],
}));
const passed = await runSideBySide(runs).finally(() =>
  Deno.removeSync(folder, { recursive: true })
);
Deno.exit(passed ? 0 : 1);
