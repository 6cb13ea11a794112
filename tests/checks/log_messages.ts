/** The manual explains every warning and error of the log, and none that the broker does not write. */
import { type Check, literals, search, type Tree } from "./tree.ts";

const PAGE = "rfcs/manual/log.md";
const REPEATS = /^src\/platform\/log\/repeats\.ts$/;
const SOURCES = /^src\/(?!platform\/log\/repeats).*\.ts$/;
const STRING = /"((?:[^"\\\n]|\\.)*)"/g;
const WARNS = String.raw`(?<!console)\.(?:warn|error)|\blog\[[^\]]+\]|\blogAnd(?:Retry|Wait)`;
/** The first argument of a call, which may choose among several texts, and a level behind it. */
const ARGUMENTS = String
  .raw`\(\s*(?<first>(?:${STRING.source}|[^",;)])*)(?<quiet>,\s*"(?:info|debug)")?`;
/** A method or function that passes its first parameter on as a warning or an error. */
const FORWARDER = new RegExp(
  String.raw`(#?\w+)\(\s*(\w+): string(?:(?!\n {0,2}\})[^])*?(?:${WARNS})\(\2\b`,
  "g",
);

/** The first argument of every call that writes a warning or an error. */
function* calls(tree: Tree) {
  for (const [path, source] of tree) {
    if (!SOURCES.test(path) || !new RegExp(WARNS).test(source)) continue;
    const callees = [WARNS, ...[...source.matchAll(FORWARDER)].map(([, name]) => name)];
    const call = new RegExp(`(?:${callees.join("|")})${ARGUMENTS}`, "g");
    for (const { place, match } of search(new Map([[path, source]]), SOURCES, call)) {
      if (match.groups!.quiet === undefined) yield { source, place, argument: match.groups!.first };
    }
  }
}

/** Long texts are written as sums of literals. */
const joined = (source: string) => source.replaceAll(/" \+\s+"/g, "");

export const logMessages: Check = (tree) => {
  const findings: string[] = [];
  const rows = [...search(tree, new RegExp(`^${PAGE}$`), /^\| `(.+?)` \|/gm)];
  const explained = new Set(rows.map(({ match }) => match[1]));
  for (const { source, place, argument } of calls(tree)) {
    if (argument.startsWith("`")) findings.push(`${place} a log message has to be a constant text`);
    const spelled = argument.replaceAll(
      /"[^"]*"|\b([A-Z][A-Z_]+)\b/g,
      (whole, name) => source.match(`const ${name} =\\s+("[^]*?");\n`)?.[1] ?? whole,
    );
    for (const [, message] of joined(spelled).matchAll(STRING)) {
      if (message.includes(" ") && !explained.has(message)) {
        findings.push(`${place} ${PAGE} has no row for "${message}"`);
      }
    }
  }
  const sources = new Map([...tree].map(([path, source]) => [path, joined(source)]));
  const written = new Set([...literals(sources, SOURCES)].map(({ text }) => text));
  const repeating = search(tree, REPEATS, /^ +"(.+)",$/gm);
  for (const { place, match: [, message] } of [...rows, ...repeating]) {
    if (!written.has(message)) findings.push(`${place} the broker does not say "${message}"`);
  }
  return findings;
};
