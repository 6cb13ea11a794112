/** Holds the rules of rfcs/rules/ against the names of tests, and keeps their ids out of comments. */
import { type Check, comments, literals, search, type Tree } from "./checks/tree.ts";

export const ID = String.raw`(?:[A-Z]{1,2}|0[1-9][ab]? )[1-9]\d{0,2}(?:\.\d+)*`;
const CITATION = new RegExp(String.raw`(?<![\w.:%-])(${ID})(?: to (${ID}))?(?![\w-])`, "g");
/** Tests are declared through many helpers, so any sentence that begins with ids is a test's name. */
const NAME = new RegExp(String.raw`^(?:\$\{.+?\}:? )?${ID}[ ,:].*[a-z]{3}`);
/** In a name that is declared directly, an id may stand anywhere. */
const DECLARED = /(?:Deno\.test|\.step)\(\s*(["`])(.*?)\1/g;
/** The tests of the checks cite made-up rules. */
const TESTS = /^tests\/(?!checks\/).*\.ts$/;
const RELEASE_TESTS = "tests/release_tests.txt";
const OTHER_DOCUMENT = /\b(?:0[1-9][ab]? sections? \d+|DESIGN\b|spec README|[iI]nvariants? \d+)/g;

const prefixOf = (id: string) => id.replace(/[\d.]+$/, "");

function readRules(tree: Tree) {
  return [...search(tree, /^rfcs\/rules\//, /^- \*\*(.+?)\*\* /gm)].map(
    ({ place, match: [, id] }) => ({ id, place }),
  );
}

/** The ids in a text, ranges spelled out. Only the letters of `prefixes` count: V8 is no rule. */
function* cited(text: string, prefixes: ReadonlySet<string>): Generator<string> {
  for (const [, first, last = first] of text.matchAll(CITATION)) {
    if (!prefixes.has(prefixOf(first))) continue;
    yield first;
    const stem = first.replace(/\d+$/, "");
    const end = Number(last.slice(stem.length));
    for (let n = Number(first.slice(stem.length)) + 1; n <= end; n++) yield stem + n;
  }
}

/** Returns a test of whether a place lies in a file that CI leaves to a release. */
function leftToRelease(tree: Tree): (place: string) => boolean {
  const prefixes = tree.get(RELEASE_TESTS)?.match(/^tests[^%\n]+/gm) ?? [];
  return (place) => prefixes.some((prefix) => place.startsWith(prefix));
}

/** Every rule has a test in CI, and every id in a test's name is that of a rule. */
export const coverageOfRules: Check = (tree) => {
  const findings: string[] = [];
  const rules = readRules(tree);
  const ids = new Set<string>();
  for (const { id, place } of rules) {
    if (ids.has(id)) findings.push(`${place} ${id} is the id of two rules`);
    ids.add(id);
  }
  const prefixes = new Set(rules.map(({ id }) => prefixOf(id)));
  const proved = new Set<string>();
  const isLeftOut = leftToRelease(tree);
  const prove = (place: string, name: string) => {
    for (const id of cited(name, prefixes)) {
      if (!ids.has(id)) findings.push(`${place} ${id} is the id of no rule in rfcs/rules/`);
      if (!isLeftOut(place)) proved.add(id);
    }
  };
  for (const { place, text } of literals(tree, TESTS)) {
    if (!NAME.test(text)) continue;
    const [first] = text.match(ID)!;
    if (!prefixes.has(prefixOf(first))) {
      findings.push(`${place} ${first} is in no area of rfcs/rules/`);
    }
    prove(place, text);
  }
  for (const { place, match: [, , name] } of search(tree, TESTS, DECLARED)) prove(place, name);
  for (const { id, place } of rules) {
    if (!proved.has(id)) findings.push(`${place} ${id} is in the name of no test that CI runs`);
  }
  return [...new Set(findings)];
};

/** A comment says its rule in words, so that the reader has nothing to look up. */
export const idsInComments: Check = (tree) => {
  const prefixes = new Set(readRules(tree).map(({ id }) => prefixOf(id)));
  return [...comments(tree)].flatMap(({ place, text }) =>
    [...cited(text, prefixes), ...text.match(OTHER_DOCUMENT) ?? []].map((id) =>
      `${place} a comment cites ${id}: say the rule in words`
    )
  );
};
