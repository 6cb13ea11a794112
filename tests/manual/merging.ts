/** Merges a YAML block of the manual into a configuration, as getting-started.md tells a reader to. */
import { isMap, isScalar, parse, parseDocument, stringify, visit } from "yaml";
import { type Example, examples, pages, ROOT } from "./pages.ts";

export type Mapping = Record<string, unknown>;

export const isMapping = (value: unknown): value is Mapping =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/** The paragraph before a block has these words if the block is not to be merged. */
const NOT_MERGED = "a file of its own";

/** The setup's site has what a block adds, if its paragraph says so or it is on the page of steps by hand. */
const NOT_FOR_THE_SETUP = /On a site that (it|the setup) has not made|by-hand\.md$/;

/** A key or an item with this comment gives way to the one that the file has. */
const OPTIONAL = "unless you have one";

/** The keys that stand above an indented block, by the key that its paragraph names. */
const PARENTS = {
  "below `tcp:`": "broker:\n  mqtt:\n    listen:\n      tcp:\n",
};

export interface Block {
  readonly name: string;
  readonly value: Mapping;
  /** The paths of the keys and items that are `OPTIONAL`. An item's step is its name. */
  readonly optional: ReadonlySet<string>;
}

/** Returns the paragraph before a block, as one line. */
export function leadOf({ page, line }: Example): string {
  const lines = Deno.readTextFileSync(ROOT + page).split("\n");
  return lines.slice(0, line - 1).join("\n").replace(/<!--.*-->\s*$/, "")
    .trimEnd().split("\n\n").at(-1)!.replaceAll("\n", " ");
}

/** Returns a YAML block, after the page's previous one if its paragraph says that it needs that. */
export function withPrevious(example: Example): Example {
  if (!leadOf(example).includes("builds on the previous example")) return example;
  const previous = examples(example.page)
    .findLast(({ language, line }) => language === "yaml" && line < example.line)!;
  return { ...example, text: previous.text + example.text };
}

export function withParents(text: string, lead: string): string {
  const parent = Object.entries(PARENTS).find(([words]) => text[0] === " " && lead.includes(words));
  return (parent?.[1] ?? "") + text;
}

export function blockOf(
  { page, line, text }: Pick<Example, "page" | "line" | "text">,
  lead = "",
): Block {
  const whole = withParents(text, lead);
  const document = parseDocument(whole);
  const optional = new Set<string>();
  const stepOf = (node) => isScalar(node.key) ? node.key.value : isMap(node) && node.get("name");
  const note = (node, start: number, above) => {
    if (!whole.slice(start).split("\n")[0].includes(OPTIONAL)) return;
    optional.add([...above, node].map(stepOf).filter(Boolean).join("."));
  };
  visit(document, {
    Pair: (_, pair, above) => note(pair, pair.key.range[0], above),
    Map: (_, map, above) => void (map.flow && map.has("name") && note(map, map.range[0], above)),
  });
  return { name: `${page}:${line}`, value: document.toJS(), optional };
}

/** Returns the blocks for a starting file. An ACL file is no part of a configuration. */
export function blocksFor(startingFile: string): Block[] {
  return pages().flatMap((page) => {
    return examples(page).flatMap((example) => {
      if (example.language !== "yaml" || /^roles:/m.test(example.text)) return [];
      const lead = leadOf(example);
      const isMeant = startingFile !== "the setup" || !NOT_FOR_THE_SETUP.test(lead + page);
      return isMeant && !lead.includes(NOT_MERGED) ? [blockOf(withPrevious(example), lead)] : [];
    });
  });
}

/** Returns the merged file, and the part of the block that the reader has copied into it. */
export function merged(file: Mapping, block: Block): { whole: Mapping; copied: Mapping } {
  const merge = (
    mine: unknown,
    theirs: unknown,
    path: string,
  ): [whole: unknown, copied: unknown] => {
    if (mine === undefined || mine === null) return [theirs, theirs];
    if (block.optional.has(path)) return [mine, undefined];
    if (Array.isArray(theirs) && theirs.every(isMapping)) {
      const items = Array.isArray(mine) ? mine : [{ name: "first", ...mine }];
      const added = theirs.filter(({ name }) => !block.optional.has(`${path}.${name}`));
      return [[...items, ...added], added];
    }
    if (!isMapping(mine) || !isMapping(theirs)) return [theirs, theirs];
    const [whole, copied]: Mapping[] = [{ ...mine }, {}];
    for (const [key, value] of Object.entries(theirs)) {
      [whole[key], copied[key]] = merge(mine[key], value, path === "" ? key : `${path}.${key}`);
    }
    return [whole, copied];
  };
  const [whole, copied] = merge(file, block.value, "");
  return structuredClone({ whole, copied }) as { whole: Mapping; copied: Mapping };
}

/** Returns the text of a configuration after a reader has merged the block `text` into it. */
export function mergedText(file: string, text: string): string {
  return stringify(merged(parse(file), blockOf({ page: "", line: 1, text })).whole);
}
