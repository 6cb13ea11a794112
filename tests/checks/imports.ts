/** Checks what benches and tests import, because the compiler does not read them. */
import { type Check, resolve, search, TOKEN, type Tree } from "./tree.ts";

const UNTYPED = /^(bench|tests)\/.*\.ts$/;
const IMPORT = /^import (?:type )?\{([^}]*)\} from "(\.[^"]+\.ts)"/;
/** Strings are stepped over, because some hold the source of a made-up file. */
const IMPORT_OR_TOKEN = new RegExp(`${IMPORT.source}|${TOKEN.source}`, "gm");
const DECLARATION = /^export (?:abstract |async )?(?:const enum|\w+\*?) (\w+)/gm;
const EXPORT_LIST = /^export (?:type |const )?[{[]([^}\]]*)/gm;
const EXPORT_ALL = /^export (?:type )?\* from "([^"]+)"/gm;

function exportsOf(tree: Tree, path: string): string[] {
  const all = (pattern: RegExp) =>
    Array.from((tree.get(path) ?? "").matchAll(pattern), ([, found]) => found);
  return [
    ...all(DECLARATION),
    ...all(EXPORT_LIST).flatMap((list) => list.match(/\w+(?=\s*(,|$))/g) ?? []),
    ...all(EXPORT_ALL).flatMap((from) => exportsOf(tree, resolve(path, from))),
  ];
}

export const importedNames: Check = (tree) =>
  [...search(tree, UNTYPED, IMPORT_OR_TOKEN)].flatMap(({ path, place, match: [, list, from] }) => {
    if (from === undefined) return [];
    const source = resolve(path, from);
    const exported = exportsOf(tree, source);
    return Array.from(list.matchAll(/(?:^|,)\s*(?:type )?(\w+)/g), ([, name]) => name)
      .filter((name) => !exported.includes(name))
      .map((name) => `${place} ${source} does not export ${name}`);
  });
