/**
 * Parses a YAML file into a tree of strings with their positions. `5`, `true` and `0660` stay
 * strings, because the configuration schema decides later what they mean.
 *
 * YAML features that hide what the file really says are reported as errors: anchors, aliases, merge
 * keys, multiple documents, and tags other than `!include`.
 */
import {
  type Document,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  type Node as YamlNode,
  type ParsedNode,
  parseDocument,
  type YAMLMap,
  type YAMLParseError,
} from "yaml";
import type { Findings, Place } from "./finding.ts";
import { blankFault } from "./typos.ts";
import { mosquittoFault } from "./mosquitto_format.ts";

/** The maximum size of a YAML file. A file with 100,000 channels is about half this size. */
export const LARGEST_FILE_BYTES = 16 * 1024 * 1024;

/** The maximum nesting depth of a YAML file. No configuration key is nested this deeply. */
const DEEPEST_NESTING = 24;
const TOO_DEEP = "is nested too deeply to be read; no key lies that deep";

/** The maximum number of YAML syntax errors that are reported for one file. */
const MOST_SYNTAX_FAULTS = 10;

export type DocumentNode = ScalarNode | MapNode | ListNode | EmptyNode;

export interface ScalarNode {
  readonly form: "scalar";
  readonly place: Place;
  readonly text: string;
  /**
   * True if the value is in quotes or is a block scalar. Such a value is never read as a number or
   * a boolean.
   */
  readonly quoted: boolean;
  /** True if the value has the tag `!include`. */
  readonly include: boolean;
  /** True if a variable, a flag or a default gave the value. Quotes then have no meaning. */
  readonly supplied?: true;
  /** The value before its references to variables were replaced. */
  readonly template?: string;
  /** True if a variable gave a secret. Messages then show `template` instead of `text`. */
  readonly secret?: boolean;
}

export interface MapEntry {
  readonly key: string;
  readonly place: Place;
  readonly value: DocumentNode;
}

export interface MapNode {
  readonly form: "map";
  readonly place: Place;
  readonly entries: readonly MapEntry[];
}

export interface ListNode {
  readonly form: "list";
  readonly place: Place;
  readonly items: readonly DocumentNode[];
}

/** The value of a key that has nothing after it, or has `null`. */
export interface EmptyNode {
  readonly form: "empty";
  readonly place: Place;
}

/**
 * Parses the bytes of one file. If they are not valid YAML, adds errors to `findings` and returns
 * undefined. An empty file gives an empty node.
 */
export function readDocument(
  bytes: Uint8Array,
  file: string,
  findings: Findings,
): DocumentNode | undefined {
  const top: Place = { file, line: 1, column: 1 };
  if (bytes.length > LARGEST_FILE_BYTES) {
    findings.add(top, undefined, `is larger than ${LARGEST_FILE_BYTES / 1024 ** 2}MiB; split it`);
    return undefined;
  }
  let text: string;
  try {
    text = new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    findings.add(top, undefined, "is not UTF-8 text; save it as UTF-8");
    return undefined;
  }
  const foreign = mosquittoFault(text);
  if (foreign !== undefined) {
    findings.add(top, undefined, foreign);
    return undefined;
  }
  findings.read(file, text);
  const lines = new LineCounter();
  let document: Document.Parsed<ParsedNode>;
  try {
    document = parseDocument(text, {
      lineCounter: lines,
      schema: "failsafe",
      uniqueKeys: false,
      logLevel: "error",
      prettyErrors: false,
    });
  } catch (error) {
    // The parser throws only when deeply nested collections overflow the stack.
    if (!(error instanceof RangeError)) throw error;
    findings.add(top, undefined, TOO_DEEP);
    return undefined;
  }
  const reader = new DocumentReader(file, lines, findings);
  if (document.errors.length > 0) {
    reader.syntax(document.errors);
    return undefined;
  }
  return reader.node(document.contents, top, "", 0);
}

/**
 * Matches the YAML parser's error for an unquoted brace inside a value, as in `{filter: a/{b,c}}`.
 * Syntax errors after this one are not reported, because the same brace causes them.
 */
const BRACKET_IN_TEXT = /^Unexpected flow-(map|seq)-start/;

function syntaxFault(code: string, message: string): string {
  if (code === "MULTIPLE_DOCS") {
    return "begins a second document; a configuration is one document, remove the --- line";
  }
  if (code === "TAB_AS_INDENT") return "is indented by a tab; indent with spaces";
  if (BRACKET_IN_TEXT.test(message)) {
    return "has a { or [ in the middle of a text; put the whole text in quotes";
  }
  const sentence = message.split("\n")[0].replace(/:$/, "");
  return `is not YAML: ${sentence}`;
}

class DocumentReader {
  constructor(
    private readonly file: string,
    private readonly lines: LineCounter,
    private readonly findings: Findings,
  ) {}

  place(offset: number): Place {
    const { line, col } = this.lines.linePos(offset);
    return { file: this.file, line: Math.max(line, 1), column: Math.max(col, 1) };
  }

  /**
   * Reports the first syntax error of each line. Further errors on a line are usually consequences
   * of the first.
   */
  syntax(errors: readonly YAMLParseError[]): void {
    const lines = new Set<number>();
    for (const error of errors) {
      const place = this.place(error.pos[0]);
      if (error.message.includes("call stack")) {
        this.findings.add(place, undefined, TOO_DEEP);
        return;
      }
      if (lines.has(place.line) || lines.size === MOST_SYNTAX_FAULTS) continue;
      lines.add(place.line);
      this.findings.add(place, undefined, syntaxFault(error.code, error.message));
      if (error.code === "TAB_AS_INDENT" || BRACKET_IN_TEXT.test(error.message)) return;
    }
  }

  node(yaml: YamlNode | null, otherwise: Place, path: string, depth: number): DocumentNode {
    if (yaml === null) return { form: "empty", place: otherwise };
    const place = yaml.range ? this.place(yaml.range[0]) : otherwise;
    const shown = path === "" ? undefined : path;
    if (depth > DEEPEST_NESTING) {
      this.findings.add(place, shown, "is nested deeper than any key; remove it");
      return { form: "empty", place };
    }
    if (isAlias(yaml)) {
      const says = "is an alias, which is not read here; write the value out";
      this.findings.add(place, shown, says, `*${yaml.source}`);
      return { form: "empty", place };
    }
    if ("anchor" in yaml && yaml.anchor !== undefined) {
      const says = "is an anchor, which is not read here; write each value out where it holds";
      this.findings.add(place, shown, says, `&${yaml.anchor}`);
    }
    const include = yaml.tag === "!include";
    if (yaml.tag !== undefined && !PLAIN_TAGS.has(yaml.tag) && !include) {
      const says = "is a tag, which is not read here; the only one is !include";
      this.findings.add(place, shown, says, yaml.tag);
    }
    if (isMap(yaml)) {
      return { form: "map", place, entries: this.#entries(yaml, place, path, depth) };
    }
    if (isSeq(yaml)) {
      const items = yaml.items.map((item, i) =>
        this.node(item as YamlNode, place, `${path}[${i + 1}]`, depth + 1)
      );
      return { form: "list", place, items };
    }
    if (!isScalar(yaml)) throw new TypeError("a YAML node of an unknown kind");
    const text = String(yaml.value ?? "");
    const quoted = yaml.type !== "PLAIN";
    if (!quoted && !include && (text === "" || text === "~" || text === "null")) {
      return { form: "empty", place };
    }
    const blank = quoted ? undefined : blankFault(text);
    if (blank !== undefined) this.findings.add(place, shown, blank);
    if (!text.isWellFormed()) {
      this.findings.add(place, shown, "holds half of a character; write valid Unicode", text);
    }
    return { form: "scalar", place, text, quoted, include };
  }

  #entries(map: YAMLMap, place: Place, path: string, depth: number): readonly MapEntry[] {
    const entries: MapEntry[] = [];
    const first = new Map<string, Place>();
    for (const pair of map.items) {
      const yamlKey = pair.key as YamlNode | null;
      const keyPlace = yamlKey?.range ? this.place(yamlKey.range[0]) : place;
      const shown = path === "" ? undefined : path;
      if (!isScalar(yamlKey) || yamlKey.anchor !== undefined || isTagged(yamlKey)) {
        this.findings.add(keyPlace, shown, "has a key that is not a plain name; write a name");
        continue;
      }
      const key = String(yamlKey.value ?? "");
      const below = path === "" ? key : `${path}.${key}`;
      if (key === "<<") {
        const says = "is a merge key, which is not read here; write the keys out";
        this.findings.add(keyPlace, below, says);
        continue;
      }
      if (!key.isWellFormed()) {
        this.findings.add(keyPlace, below, "holds half of a character; write valid Unicode");
        continue;
      }
      const earlier = first.get(key);
      if (earlier !== undefined) {
        const says = `is written twice, first at line ${earlier.line}; keep one of them`;
        this.findings.add(keyPlace, below, says);
        continue;
      }
      first.set(key, keyPlace);
      const value = this.node(pair.value as YamlNode | null, keyPlace, below, depth + 1);
      entries.push({ key, place: keyPlace, value });
    }
    return entries;
  }
}

const PLAIN_TAGS = new Set([
  "tag:yaml.org,2002:str",
  "tag:yaml.org,2002:map",
  "tag:yaml.org,2002:seq",
]);

function isTagged(node: YamlNode): boolean {
  return node.tag !== undefined && !PLAIN_TAGS.has(node.tag);
}
