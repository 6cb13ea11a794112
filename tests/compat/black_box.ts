/**
 * Tells a release's black-box tests from the others. A test is black-box if it reaches the executable.
 * Any other test would only try the release's own source.
 */
import { DECLARATION, Search, statementsOf } from "./statements.ts";

const EXECUTABLE = new Search(/SAGUIN_BIN|bin\/saguin/);

/** Returns the indexes of the statements that reach the executable when the file is run. */
export function blackBoxStatements(path: string): Set<number> {
  const statements = statementsOf(Deno.readTextFileSync(path));
  const { reaching } = EXECUTABLE.inFile(path);
  return new Set([...reaching].filter((index) => !DECLARATION.test(statements[index])));
}

/**
 * Marks the file's other tests as ignored. Returns whether a black-box test is left.
 * @param wanted the indexes of the statements that may run, if not all may
 */
export function keepBlackBoxTests(path: string, wanted?: ReadonlySet<number>): boolean {
  const statements = statementsOf(Deno.readTextFileSync(path));
  const { reaching } = EXECUTABLE.inFile(path);
  const running = reaching.intersection(wanted ?? reaching);
  const kept = statements.map((statement, index) => {
    // A function may define tests for a caller that is wanted.
    const stays = (DECLARATION.test(statement) ? reaching : running).has(index);
    return stays ? statement : statement.replaceAll("Deno.test(", "Deno.test.ignore(");
  });
  Deno.writeTextFileSync(path, kept.join(""));
  // An exception may have switched the only black-box test off.
  return [...running].some((index) =>
    !DECLARATION.test(statements[index]) && !statements[index].startsWith("Deno.test.ignore(")
  );
}
