/**
 * The bundler makes each entry import every chunk that it reaches, also through other chunks. The
 * runtime keeps most of a kilobyte for each import, and a bundle has thousands of these.
 */

/** The imports of other files of the bundle, with which a minified file begins. */
const IMPORT = /import(\{[^}]*\}from)?"\.\/([\w-]+\.js)";/gy;

/**
 * Removes each import that binds no name, if an earlier import of the same file leads to its chunk.
 * The bundler's chunks have no cycles, so the same modules run in the same order.
 *
 * @param files the code of each file of a bundle, by its name
 */
export function withoutRepeatedImports(files: ReadonlyMap<string, string>): Map<string, string> {
  const imports = new Map(
    Array.from(files, ([name, code]) => [name, [...code.matchAll(IMPORT)].map((each) => each[2])]),
  );
  return new Map(Array.from(files, ([name, code]) => {
    const reached = new Set<string>();
    const reach = (target: string) => {
      if (reached.has(target)) return;
      reached.add(target);
      imports.get(target)!.forEach(reach);
    };
    const kept = code.replace(IMPORT, (statement, names: string | undefined, target: string) => {
      if (names === undefined && reached.has(target)) return "";
      reach(target);
      return statement;
    });
    return [name, kept];
  }));
}
