/**
 * Runs the black-box tests and example configurations of the last release against today's
 * executable, which SAGUIN_BIN names. With arguments, it runs the files of any release whose
 * `COMMIT/tests/PATH` contains one of them, so `tests/` runs all. `--changed` leaves out the tests
 * that today's files still contain, for a CI that has just run those.
 *
 *     deno run --allow-all tests/compat/main.ts [--changed] [TEXT]...
 */
import { resolve } from "node:path";
import { executable } from "../support/broker_process.ts";
import { runSideBySide, type TestFile } from "../support/lanes.ts";
import { forBuildKind } from "./compiled_kind.ts";
import { blackBoxFiles, hasHistory, installDependencies, type Release, unpack } from "./release.ts";
import { RELEASE_0AE012C6 } from "./release_0ae012c6.ts";
import { RELEASE_169433F4 } from "./release_169433f4.ts";
import { RELEASE_1C7A1F63 } from "./release_1c7a1f63.ts";
import { RELEASE_391B364C } from "./release_391b364c.ts";
import { RELEASE_3D60CF96 } from "./release_3d60cf96.ts";
import { RELEASE_6D4F713 } from "./release_6d4f713.ts";
import { RELEASE_9B16071 } from "./release_9b16071.ts";
import { RELEASE_F744DC1F } from "./release_f744dc1f.ts";

const RELEASES: readonly Release[] = [
  RELEASE_9B16071,
  RELEASE_6D4F713,
  RELEASE_F744DC1F,
  RELEASE_3D60CF96,
  RELEASE_169433F4,
  RELEASE_0AE012C6,
  RELEASE_391B364C,
  RELEASE_1C7A1F63,
];
/** These files start first, so that no long file runs alone at the end. */
const SLOW = /\/(interop|crash|bridge|model)\//;
const TEST = ["test", "--allow-all", "--cached-only", "--no-check"];
const TEXTS = Deno.args.filter((word) => word !== "--changed");

if (!hasHistory()) {
  console.log(
    "compat: NOT RUN. It needs the released commits, so use a full clone of the project.",
  );
  Deno.exit(0);
}

/** Returns the release's files that the arguments ask for, ready to run. */
function testFiles(release: Release): TestFile[] {
  const { commit, exceptions } = release;
  const cwd = unpack(release);
  installDependencies(cwd);
  const files = blackBoxFiles(release, cwd, Deno.args.includes("--changed"))
    .map((path) => ({ name: `${commit}/${path}`, args: [...TEST, path], cwd }))
    .filter(({ name }) => TEXTS.length === 0 || TEXTS.some((text) => name.includes(text)));
  console.log(`compat: ${files.length} files of ${commit}, with ${exceptions.length} exceptions`);
  return files;
}

// The tests run in other folders, so they need an absolute path.
Deno.env.set("SAGUIN_BIN", resolve(executable()));
// A released test cannot be tuned any more, so it may wait longer for a busy machine.
Deno.env.set("SAGUIN_PATIENCE", Deno.env.get("SAGUIN_PATIENCE") ?? "3");
const files = RELEASES.slice(TEXTS.length === 0 ? -1 : 0).map(forBuildKind).flatMap(testFiles);
if (files.length === 0) throw new Error(`no released test matches ${TEXTS.join(" or ")}`);
files.sort((a, b) => Number(SLOW.test(b.name)) - Number(SLOW.test(a.name)));
Deno.exit(await runSideBySide(files) ? 0 : 1);
