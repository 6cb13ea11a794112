/** The pages that users read, and the fenced examples in them. */
import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("../../", import.meta.url));

export interface Example {
  readonly page: string;
  /** Of the opening fence, from 1. */
  readonly line: number;
  /** The last heading above it. */
  readonly heading: string;
  readonly language: string;
  readonly text: string;
  /** The test that a `<!-- tested: FILE -->` directly above it names. */
  readonly testedBy: string | undefined;
}

/** The README and every page of the manual, relative to the repository. */
export function pages(root = ROOT): string[] {
  const manual = readdirSync(root + "rfcs/manual", { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".md")).sort();
  return ["README.md", ...manual.map((name) => `rfcs/manual/${name}`)];
}

const HEADING_OR_FENCE =
  /^#+ (.+)$|(?:<!-- tested: (\S+) -->\s*?\n)?^( *)```(\w*).*\n([^]*?)^\3```$/gm;

/** Returns a page with empty lines in place of its fenced blocks. */
export function proseOf(source: string): string {
  return source.replace(HEADING_OR_FENCE, (all, title) => title ? all : all.replace(/.+/g, ""));
}

/** Every fenced block of a page, also those that are indented in a list. */
export function examples(page: string, source = Deno.readTextFileSync(ROOT + page)): Example[] {
  const found: Example[] = [];
  let heading = "";
  for (const match of source.matchAll(HEADING_OR_FENCE)) {
    const [whole, title, testedBy, indent, language, body] = match;
    if (title !== undefined) {
      heading = title;
      continue;
    }
    const line = source.slice(0, match.index + whole.indexOf("```")).split("\n").length;
    const text = body.replaceAll(new RegExp(`^${indent}`, "gm"), "");
    found.push({ page, line, heading, language, text, testedBy });
  }
  return found;
}

const ECHOED = /\b(?:echo|printf) '([^']*)' *(?:>>?|\| *(?:sudo )?tee(?: -a)?) *\S+\.ya?ml\b/g;
const HERE_DOCUMENT = /^(?=.*\.ya?ml\b).*<<-? *['"]?(\w+).*\n([^]*?)^(?:> )?\1$/gm;

/** Returns the YAML that the commands of a block write to files. */
export function writtenYaml({ language, text }: Example): string[] {
  if (language !== "sh" && language !== "console") return [];
  return [
    ...text.matchAll(ECHOED).map(([, yaml]) => yaml.replaceAll("\\n", "\n")),
    ...text.matchAll(HERE_DOCUMENT).map(([, , yaml]) => yaml.replaceAll(/^> /gm, "")),
  ];
}

/** The text of the first block of `language` below `heading`. @throws Error when there is none */
export function example(page: string, heading: string, language: string): string {
  const found = examples(page).find((one) => one.heading === heading && one.language === language);
  if (found === undefined) throw new Error(`${page} has no ${language} block below "${heading}"`);
  return found.text;
}
