/** Lists the releases, and chooses which of their tests run. */
import { fileURLToPath } from "node:url";
import { keepBlackBoxTests } from "./black_box.ts";
import { forBuildKind } from "./compiled_kind.ts";
import {
  changedSince,
  hasHistory,
  isUnchanged,
  type Release,
  testPaths,
  unpack,
} from "./release.ts";
import { RELEASE_0AE012C6 } from "./release_0ae012c6.ts";
import { RELEASE_169433F4 } from "./release_169433f4.ts";
import { RELEASE_1C7A1F63 } from "./release_1c7a1f63.ts";
import { RELEASE_391B364C } from "./release_391b364c.ts";
import { RELEASE_3D60CF96 } from "./release_3d60cf96.ts";
import { RELEASE_6D4F713 } from "./release_6d4f713.ts";
import { RELEASE_9B16071 } from "./release_9b16071.ts";
import { RELEASE_B0ECD1D1 } from "./release_b0ecd1d1.ts";
import { RELEASE_F744DC1F } from "./release_f744dc1f.ts";
import { ReleasedTests } from "./repeated.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

/** The oldest comes first. */
export const RELEASES: readonly Release[] = [
  RELEASE_9B16071,
  RELEASE_6D4F713,
  RELEASE_F744DC1F,
  RELEASE_3D60CF96,
  RELEASE_169433F4,
  RELEASE_0AE012C6,
  RELEASE_391B364C,
  RELEASE_1C7A1F63,
  RELEASE_B0ECD1D1,
];

interface Unpacked {
  readonly release: Release;
  readonly folder: string;
  readonly paths: readonly string[];
}

function unpacked(listed: Release): Unpacked {
  const release = forBuildKind(listed);
  return { release, folder: unpack(release), paths: testPaths(release) };
}

/**
 * Unpacks successive releases, switches off the tests that are not to run, and returns the files that
 * have a test left. `main.ts` describes the options.
 */
export function select(
  releases: readonly Release[],
  options: { changed?: boolean; quick?: boolean; distinct?: boolean },
): Unpacked[] {
  const all = releases.map(unpacked);
  const tests = options.distinct
    ? all.map(({ folder, paths }) => new ReleasedTests(folder, paths))
    : [];
  // A copy that is skipped in its turn has a copy in the release after it, and the last release skips none.
  const distinct = tests.slice(1).map((next, i) =>
    tests[i].notRepeatedBy(next, all[i + 1].release)
  );
  return all.map(({ release, folder, paths }, i) => {
    const wanted = (path: string) =>
      options.changed ? changedSince(release, folder, path) : distinct[i]?.get(path);
    const isLeftToNight = (path: string) =>
      options.quick && path.startsWith("tests/interop/") && isUnchanged(folder, path);
    return {
      release,
      folder,
      paths: paths.filter((path) =>
        !isLeftToNight(path) && keepBlackBoxTests(`${folder}/${path}`, wanted(path))
      ),
    };
  });
}

/** Returns today's test files without those that would only repeat what `make compat` runs. */
export function withoutReleased(todays: readonly string[]): string[] {
  if (!hasHistory()) return [...todays];
  const { release, folder, paths } = unpacked(RELEASES.at(-1)!);
  const repeated = new ReleasedTests(ROOT, todays.filter((path) => paths.includes(path)))
    .filesRepeatedBy(new ReleasedTests(folder, paths));
  console.log(
    `${repeated.length} of ${todays.length} files are left to the equal tests of ${release.commit}`,
  );
  return todays.filter((path) => !repeated.includes(path));
}
