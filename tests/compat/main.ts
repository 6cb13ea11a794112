/**
 * Runs the black-box tests and example configurations of the last release against today's
 * executable, which SAGUIN_BIN names. With arguments, it runs the files of any release whose
 * `COMMIT/tests/PATH` contains one of them, so `tests/` runs all.
 *
 *     deno run --allow-all tests/compat/main.ts [--changed [--quick] | --distinct | --tag] [--list] [TEXT]...
 *
 * `--changed` leaves out the tests that today's files still contain, for a CI that has just run those.
 * `--quick` also leaves out the unchanged files of tests/interop/, which would only run older examples.
 * `--distinct` leaves out those that a later release repeats.
 * `--tag` takes each release's examples, and the last release's tests that today's do not repeat.
 * `--list` names the files and runs none.
 */
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { executable } from "../support/broker_process.ts";
import { runSideBySide } from "../support/lanes.ts";
import { hasHistory, installDependencies } from "./release.ts";
import { RELEASES, select } from "./selection.ts";

/** These files start first, so that no long file runs alone at the end. */
const SLOW = /\/(interop|crash|bridge|manual|model|upgrade)\//;
const TEST = ["test", "--allow-all", "--cached-only", "--no-check"];

const FLAG = { type: "boolean" } as const;
const { values: options, positionals: texts } = parseArgs({
  options: { changed: FLAG, quick: FLAG, distinct: FLAG, tag: FLAG, list: FLAG },
  allowPositionals: true,
});
if ([options.changed, options.distinct, options.tag].filter(Boolean).length > 1) {
  throw new Error("give only one of --changed, --distinct and --tag");
}

if (!hasHistory()) {
  console.log(
    "compat: NOT RUN. It needs the released commits, so use a full clone of the project.",
  );
  Deno.exit(0);
}

// The tests run in other folders, so they need an absolute path.
Deno.env.set("SAGUIN_BIN", resolve(executable()));
// A released test cannot be tuned any more, so it may wait longer for a busy machine.
Deno.env.set("SAGUIN_PATIENCE", Deno.env.get("SAGUIN_PATIENCE") ?? "3");
const selected = select(RELEASES.slice(texts.length === 0 ? -1 : 0), options);
// The later releases have the longer files.
const files = selected.toReversed().flatMap(
  ({ release: { commit, exceptions }, folder, paths }) => {
    const asked = paths.map((path) => ({
      name: `${commit}/${path}`,
      args: [...TEST, path],
      cwd: folder,
    }))
      .filter(({ name }) => texts.length === 0 || texts.some((text) => name.includes(text)));
    console.log(`compat: ${asked.length} files of ${commit}, with ${exceptions.length} exceptions`);
    if (asked.length > 0) installDependencies(folder);
    return asked;
  },
);
if (files.length === 0) throw new Error(`no released test matches ${texts.join(" or ")}`);
files.sort((a, b) => Number(SLOW.test(b.name)) - Number(SLOW.test(a.name)));
if (options.list) console.log(files.map(({ name }) => name).join("\n"));
else Deno.exit(await runSideBySide(files) ? 0 : 1);
