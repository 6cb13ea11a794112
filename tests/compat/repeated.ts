/**
 * Finds the tests of a release that the next release repeats. Such a test has the same code there, and
 * so has all that it uses, after the exceptions of both releases. An added line is a difference too,
 * since it could set a key that brings the earlier behaviour back.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { basename, dirname, extname, join, relative } from "node:path";
import { blackBoxStatements } from "./black_box.ts";
import { exampleStatements } from "./changed.ts";
import type { Release } from "./release.ts";
import { type Part, ReleasedCode } from "./used_code.ts";

const SHARES_STATE = /^(let |(const .* = )?await |Deno\.test\.beforeAll)/;
const DATA_FOLDERS = ["tests", "fixtures", "rfcs", "packaging"];

type Changes = Pick<Release, "exceptions" | "rewrittenHelpers">;

interface ReleasedTest {
  readonly index: number;
  /** The test's statement, and the hooks and other statements that affect all tests of its file. */
  readonly parts: readonly Part[];
  readonly code: string;
}

/** The black-box tests of an unpacked release, or of today. Compare them before any is switched off. */
export class ReleasedTests {
  readonly #code: ReleasedCode;
  readonly #byPath: Map<string, ReleasedTest[]>;

  /** @param paths the test files that are to run */
  constructor(readonly folder: string, paths: readonly string[]) {
    this.#code = new ReleasedCode(folder);
    this.#byPath = new Map(paths.map((path) => [path, this.#testsIn(path)]));
  }

  /**
   * Returns the indexes of each file's statements that have to run although `next` is tested.
   * @param release that of `next`
   */
  notRepeatedBy(next: ReleasedTests, release: Changes): Map<string, Set<number>> {
    const copies = Map.groupBy([...next.#byPath.values()].flat(), ({ code }) => code);
    const changedData = namesOfChangedData(this.folder, next.folder);
    const known = new Map<Part, boolean>();
    const readsChangedData = (part: Part) => {
      if (!known.has(part)) known.set(part, changedData.test(part.code));
      return known.get(part)!;
    };
    const rewritten = rewrittenHelpers(release);
    const isRepeated = (test: ReleasedTest) =>
      copies.get(test.code)?.some((copy) => {
        const used = [...this.#code.usedBy(test.parts)];
        const later = [...next.#code.usedBy(copy.parts)];
        const added = without(later, used).filter((part) => next.#code.runsUnnamed(part));
        return [...without(used, later), ...added].every(({ path }) => rewritten.has(path)) &&
          !used.some(readsChangedData);
      });
    return new Map([...this.#byPath].map(([path, tests]) => {
      const examples = exampleStatements(join(this.folder, path));
      const left = tests.filter((test) => examples.has(test.index) || !isRepeated(test));
      // A test may build on what the tests before it have left.
      const needsAll = left.length > 0 &&
        this.#code.module(path).statements.some(({ code }) => SHARES_STATE.test(code));
      return [path, new Set((needsAll ? tests : left).map(({ index }) => index))];
    }));
  }

  #testsIn(path: string): ReleasedTest[] {
    const blackBox = blackBoxStatements(join(this.folder, path));
    if (blackBox.size === 0) return [];
    const { statements, bare } = this.#code.module(path);
    const forAll = bare.filter(({ code }) => !/Deno\.test(\.ignore)?\(/.test(code));
    return [...blackBox].map((index) => {
      const parts = [statements[index], ...forAll];
      return { index, parts, code: parts.map(({ compact }) => compact).join("\n") };
    });
  }
}

/** Returns the parts that have no equal among `others`. Code may move, but each equal counts once. */
function without(parts: readonly Part[], others: readonly Part[]): Part[] {
  const equals = Map.groupBy(others, ({ compact }) => compact);
  return parts.filter(({ compact }) => equals.get(compact)?.pop() === undefined);
}

/** The list speaks of the helpers as they were released, so it does not hold for one with an exception. */
function rewrittenHelpers(next: Changes): Set<string> {
  const excepted = next.exceptions.map(({ file }) => file);
  const files = Object.keys(next.rewrittenHelpers ?? {}).filter((file) => !excepted.includes(file));
  return new Set(files.map((file) => join("tests", file)));
}

/** Matches code that may read a script or a data file which is different in the folder `next`, or gone. */
function namesOfChangedData(folder: string, next: string): RegExp {
  const changed = DATA_FOLDERS.map((name) => join(folder, name)).filter(existsSync)
    .flatMap((below) => readdirSync(below, { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile() && !entry.name.endsWith(".ts"))
    .map(({ parentPath, name }) => relative(folder, join(parentPath, name)))
    .filter((path) =>
      !existsSync(join(next, path)) ||
      !readFileSync(join(folder, path)).equals(readFileSync(join(next, path)))
    );
  const patterns = changed.flatMap((path) => {
    const [name, parent, ending] = [basename(path), basename(dirname(path)), extname(path)]
      .map((text) => RegExp.escape(text));
    // Tests write files with the names of those in packaging/, such as saguin.yaml.
    if (/^(packaging|fixtures\/containers)\//.test(path)) return [`${parent}/${name}`];
    // A name may be computed, after its folder or before its ending.
    return [`\\b${name}\\b`, `(?<!run/)\\b${parent}/["\`$]`, `import\\.meta.*\\}${ending}\``];
  });
  return new RegExp([...new Set(patterns), "README\\.md"].join("|"));
}
