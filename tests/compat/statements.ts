/**
 * Splits test code into its top-level statements, and finds those that reach something, themselves or
 * through the declarations that they name. The sources are formatted, so a top-level statement begins
 * in a line's first column.
 */
import { dirname, join } from "node:path";

const STATEMENT =
  /^(?=(?:import|export|const|let|async|function|abstract|class|enum|for|if|await|type|interface)\b|[\w.]+\()/m;
const COMMENT = /^ *(?:\/\/.*|\/\*\*[^]*?\*\/)$/gm;
const IMPORT = /^(?:import|export) \{([^}]*)\} from "(\.[^"]+)"/;
export const DECLARATION =
  /^(?:export )?(?:async |await |abstract )?(?:const|let|using|function\*?|class|enum) (\w+|[{[][^=]*)/;

export const RUNS_NOTHING = /^(import|(export )?(type|interface|\{)) /;

interface Reach {
  /** The indexes of the statements that reach what is sought. */
  readonly reaching: ReadonlySet<number>;
  /** The names that these statements declare or import. */
  readonly names: ReadonlySet<string>;
}

/** Joined, the statements are the whole source. */
export function statementsOf(source: string): string[] {
  return source.split(STATEMENT);
}

/** Releases up to 0.6.0 ask for a file's path in another way, which changes nothing that a test asks for. */
const PATH_OF_URL = /fileURLToPath\(\s*(new URL\([^()]*\)),?\s*\)/g;

/** Returns the statements without their comments, and with one spelling for the path of a file. */
export function codesOf(source: string): string[] {
  return statementsOf(source).map((statement) =>
    statement.replace(COMMENT, "").replace(PATH_OF_URL, "$1.pathname").trim()
  );
}

export function words(text: string): string[] {
  return text.match(/\w+/g) ?? [];
}

/** Finds the statements of one file that reach a sought statement or one of the `imported` names. */
export function reachIn(
  codes: readonly string[],
  isSought: (code: string, index: number) => boolean,
  imported: readonly string[] = [],
): Reach {
  const reaching = new Set<number>();
  const names = new Set(imported);
  for (let before = -1; before !== reaching.size;) {
    before = reaching.size;
    for (const [index, code] of codes.entries()) {
      if (reaching.has(index) || RUNS_NOTHING.test(code)) continue;
      if (!isSought(code, index) && !words(code).some((word) => names.has(word))) continue;
      reaching.add(index);
      for (const name of words(DECLARATION.exec(code)?.[1] ?? "")) names.add(name);
    }
  }
  return { reaching, names };
}

/** Finds the statements that reach a pattern, also through other test code that they import. */
export class Search {
  readonly #byPath = new Map<string, Reach>();

  constructor(private readonly pattern: RegExp) {}

  inFile(path: string): Reach {
    const known = this.#byPath.get(path);
    if (known !== undefined) return known;
    // This ends a cycle of imports.
    this.#byPath.set(path, { reaching: new Set(), names: new Set() });
    const codes = codesOf(Deno.readTextFileSync(path));
    const imported = codes.flatMap((code) => this.#importedNames(path, code));
    const reach = reachIn(codes, (code) => this.pattern.test(code), imported);
    this.#byPath.set(path, reach);
    return reach;
  }

  #importedNames(path: string, code: string): string[] {
    const [, list, target] = IMPORT.exec(code) ?? [];
    if (target === undefined || target.includes("./src/") || !target.endsWith(".ts")) return [];
    const { names } = this.inFile(join(dirname(path), target));
    return list.split(",").map(words).filter(([name]) => names.has(name)).map((all) => all.at(-1)!);
  }
}
