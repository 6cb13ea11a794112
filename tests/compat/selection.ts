/** Lists the releases, and chooses which of their tests run. */
import { keepBlackBoxTests } from "./black_box.ts";
import { exampleStatements } from "./changed.ts";
import { forBuildKind } from "./compiled_kind.ts";
import { changedSince, isUnchanged, type Release, testPaths, unpack } from "./release.ts";
import { RELEASE_0AE012C6 } from "./release_0ae012c6.ts";
import { RELEASE_169433F4 } from "./release_169433f4.ts";
import { RELEASE_1C7A1F63 } from "./release_1c7a1f63.ts";
import { RELEASE_391B364C } from "./release_391b364c.ts";
import { RELEASE_3D60CF96 } from "./release_3d60cf96.ts";
import { RELEASE_6D4F713 } from "./release_6d4f713.ts";
import { RELEASE_9B16071 } from "./release_9b16071.ts";
import { RELEASE_B0ECD1D1 } from "./release_b0ecd1d1.ts";
import { RELEASE_F744DC1F } from "./release_f744dc1f.ts";
import { RELEASE_FD7531D2 } from "./release_fd7531d2.ts";
import { ReleasedTests } from "./repeated.ts";
import { TODAY, todaysPaths, todaysRewrittenHelpers } from "./today.ts";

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
  RELEASE_FD7531D2,
];

interface Unpacked {
  readonly release: Release;
  readonly folder: string;
  readonly paths: readonly string[];
}

/** The indexes of the statements that are to run, by file. */
type Wanted = Map<string, ReadonlySet<number>>;

/** A copy that is skipped in its turn has a copy in the release after it, and the last release skips none. */
function distinctTests(all: readonly Unpacked[]): Wanted[] {
  const tests = all.map(({ folder, paths }) => new ReleasedTests(folder, paths));
  return tests.slice(1).map((next, i) => tests[i].notRepeatedBy(next, all[i + 1].release));
}

/** The releases' stored files need no test here, because today's tests open them all. */
function testsOfATag(all: readonly Unpacked[]): Wanted[] {
  const older = all.slice(0, -1).map(({ folder, paths }) =>
    new Map(paths.map((path) => [path, exampleStatements(`${folder}/${path}`)]))
  );
  const { folder, paths } = all.at(-1)!;
  const last = new ReleasedTests(folder, paths).notRepeatedBy(
    new ReleasedTests(TODAY, todaysPaths()),
    { exceptions: [], rewrittenHelpers: todaysRewrittenHelpers() },
  );
  return [...older, last];
}

/**
 * Unpacks successive releases, switches off the tests that are not to run, and returns the files that
 * have a test left. `main.ts` describes the options.
 */
export function select(
  releases: readonly Release[],
  options: { changed?: boolean; quick?: boolean; distinct?: boolean; tag?: boolean },
  below?: string,
): Unpacked[] {
  const all = releases.map(forBuildKind)
    .map((release) => ({ release, folder: unpack(release, below), paths: testPaths(release) }));
  const chosen = options.tag ? testsOfATag(all) : options.distinct ? distinctTests(all) : [];
  return all.map(({ release, folder, paths }, i) => {
    const wanted = (path: string) =>
      options.changed ? changedSince(release, folder, path) : chosen[i]?.get(path);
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
