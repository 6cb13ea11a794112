/**
 * Tells a release's black-box tests from the others. A test is black-box if it reaches the executable,
 * itself or through the declarations that it names. Any other test would only try the release's own
 * source. The sources are formatted, so a top-level statement begins in a line's first column.
 */
import { dirname, join } from "node:path";

const NAMES_THE_EXECUTABLE = /SAGUIN_BIN|bin\/saguin/;
const STATEMENT =
  /^(?=(?:import|export|const|let|async|function|class|for|if|await|type|interface)\b|[\w.]+\()/m;
export const COMMENT = /^ *(?:\/\/.*|\/\*\*[^]*?\*\/)$/gm;
const IMPORT = /^(?:import|export) \{([^}]*)\} from "(\.[^"]+)"/;
const DECLARATION =
  /^(?:export )?(?:async |await )?(?:const|let|using|function\*?|class) (\w+|[{[][^=]*)/;

interface Analysis {
  /** The top-level statements. Joined, they are the whole file. */
  readonly statements: readonly string[];
  /** The indexes of the statements that reach the executable. */
  readonly reaching: ReadonlySet<number>;
  /** The names that these statements declare or import. */
  readonly names: ReadonlySet<string>;
}

const analyses = new Map<string, Analysis>();

function words(text: string): string[] {
  return text.match(/\w+/g) ?? [];
}

/** Returns the names that an import statement takes from other test code and that reach the executable. */
function importedNames(path: string, statement: string): string[] {
  const [, list, target] = IMPORT.exec(statement) ?? [];
  if (target === undefined || target.includes("./src/") || !target.endsWith(".ts")) return [];
  const { names } = analyse(join(dirname(path), target));
  return list.split(",").map(words).filter(([name]) => names.has(name)).map((all) => all.at(-1)!);
}

function analyse(path: string): Analysis {
  const known = analyses.get(path);
  if (known !== undefined) return known;
  const statements = Deno.readTextFileSync(path).split(STATEMENT);
  const analysis = { statements, reaching: new Set<number>(), names: new Set<string>() };
  analyses.set(path, analysis);
  const { reaching, names } = analysis;
  const codes = statements.map((statement) => statement.replace(COMMENT, ""));
  for (const name of codes.flatMap((code) => importedNames(path, code))) names.add(name);
  for (let before = -1; before !== reaching.size;) {
    before = reaching.size;
    for (const [index, code] of codes.entries()) {
      if (reaching.has(index) || /^(import|(export )?(type|interface|\{)) /.test(code)) continue;
      if (!NAMES_THE_EXECUTABLE.test(code) && !words(code).some((word) => names.has(word))) {
        continue;
      }
      reaching.add(index);
      for (const name of words(DECLARATION.exec(code)?.[1] ?? "")) names.add(name);
    }
  }
  return analysis;
}

/** Marks the file's other tests as ignored. Returns whether it has a black-box test. */
export function keepBlackBoxTests(path: string): boolean {
  const { statements, reaching } = analyse(path);
  const kept = statements.map((statement, index) =>
    reaching.has(index) ? statement : statement.replaceAll("Deno.test(", "Deno.test.ignore(")
  );
  Deno.writeTextFileSync(path, kept.join(""));
  return [...reaching].some((index) => !DECLARATION.test(statements[index]));
}
