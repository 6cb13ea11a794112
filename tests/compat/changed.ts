/**
 * Finds the released tests that may ask for something that today's do not. Such a test has lost a line
 * since the release, uses code of its file that has, or reads the release's examples. Imports, comments,
 * names of tests and layout do not count, and neither do changes to helpers in other files.
 */
import { withFormerRigs, withoutLayout, withoutNames } from "./spelling.ts";
import { codesOf, DECLARATION, reachIn, Search } from "./statements.ts";

const TESTS_EXAMPLES = /\/tests\/(manual|interop\/examples)\//;
const NAMES_EXAMPLES = /rfcs\/|README|manual|fixtures\/(?!stored)/;
const EXAMPLES = new Search(NAMES_EXAMPLES);

/** Whether `today` has all lines of `released` in their order. */
function contains(today: string, released: string): boolean {
  const missing = released.split("\n").filter(Boolean);
  for (const line of today.split("\n")) if (line === missing[0]) missing.shift();
  return missing.length === 0;
}

function spellings(code: string) {
  const written = withFormerRigs(withoutNames(code));
  return { written, compact: withoutLayout(written) };
}

/** Returns the indexes of the statements that try the release's examples. */
export function exampleStatements(path: string): ReadonlySet<number> {
  const codes = codesOf(Deno.readTextFileSync(path));
  if (TESTS_EXAMPLES.test(path)) return new Set(codes.keys());
  // Many files only borrow a configuration through a helper, and are not about the examples.
  const isAboutExamples = codes.some((code) => NAMES_EXAMPLES.test(code));
  return isAboutExamples ? EXAMPLES.inFile(path).reaching : new Set();
}

/**
 * Returns the indexes of the statements that have to run.
 * @param path the unpacked file, in which the exceptions have been made
 * @param released its source without them
 * @param today the source of today's file, which is empty if that is gone
 */
export function changedStatements(path: string, released: string, today: string): Set<number> {
  const codes = codesOf(Deno.readTextFileSync(path));
  const [releasedCodes, todaysCodes] = [released, today].map((source) =>
    codesOf(source).map(spellings)
  );
  const all = new Set(codes.keys());
  if (codes.length !== releasedCodes.length) return all;
  const edited = todaysCodes.filter((todays) =>
    !releasedCodes.some(({ compact }) => compact === todays.compact)
  );
  const isLost = releasedCodes.map(({ written, compact }, index) => {
    const equals = [compact, spellings(codes[index]).compact];
    return compact !== "" && !todaysCodes.some((todays) => equals.includes(todays.compact)) &&
      !edited.some((todays) =>
        contains(todays.written, written) || contains(todays.compact, compact)
      );
  });
  const changed = reachIn(codes, (_, index) => isLost[index]).reaching
    .union(exampleStatements(path));
  // A hook or a bare call may affect tests that do not name it.
  const affectsAll = (code: string) => !DECLARATION.test(code) && !code.includes("Deno.test(");
  return [...changed].some((index) => affectsAll(codes[index])) ? all : changed;
}
