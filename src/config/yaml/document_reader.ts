/** Converts the YAML library's nodes into the nodes of `document.ts`, and reports their errors. */
import {
  CST,
  isAlias,
  isCollection,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  type Node as YamlNode,
  type YAMLMap,
  type YAMLParseError,
  type YAMLSeq,
} from "yaml";
import type { DocumentNode, MapEntry } from "./document.ts";
import { holdsSecret } from "../secrets.ts";
import { keyAlone } from "../values/pairs.ts";
import { Findings, type Place } from "./finding.ts";
import { blankFault } from "./typos.ts";
import { PiecewiseParser, type YamlCollection } from "./pieces.ts";

/** No configuration key is nested this deeply. */
const DEEPEST_NESTING = 24;
export const TOO_DEEP = "is nested too deeply to be read; no key lies that deep";

const MOST_SYNTAX_FAULTS = 10;

/** The limit protects memory, because each level takes some. */
const DEEPEST_PARSED = 10_000;

/** The number of errors after which the rest of a large file is not read. */
const MOST_FAULTS = 10_000;

/** Nodes share equal strings to save memory, because most keys and many values repeat. */
const SHARED_TEXTS = 1_024;

/** From this many children on, those of a collection can be kept in a compact form. */
const MANY_CHILDREN = 16;

interface Children {
  readonly place: Place;
  readonly items: DocumentNode[];
  readonly entries: MapEntry[];
  readonly keys: Map<string, Place>;
}

/**
 * Matches the YAML parser's error for an unquoted brace inside a value, as in `{filter: a/{b,c}}`.
 * Syntax errors after this one are not reported, because the same brace causes them.
 */
const BRACKET_IN_TEXT = /^Unexpected flow-(map|seq)-start/;

/** The parser quotes the file after a colon, and that text may be a secret. */
const EXCERPT = /(?<=\w):( .*)?$/s;

function syntaxFault(code: string, message: string): string {
  if (code === "MULTIPLE_DOCS") {
    return "begins a second document; a configuration is one document, remove the --- line";
  }
  if (code === "TAB_AS_INDENT") return "is indented by a tab; indent with spaces";
  if (BRACKET_IN_TEXT.test(message)) {
    return "has a { or [ in the middle of a text; put the whole text in quotes";
  }
  if (code === "TAG_RESOLVE_FAILED") {
    return "begins with !, which YAML reserves; write it in quotes";
  }
  if (code === "BAD_DQ_ESCAPE") return "is not YAML: Invalid escape sequence; write \\ as \\\\";
  const sentence = message.split("\n")[0].replace(EXCERPT, "");
  return `is not YAML: ${sentence}`;
}

export class DocumentReader {
  private readonly lines = new LineCounter();
  /** The errors that are not syntax errors. They are reported only if the syntax is valid. */
  private readonly findings = new Findings();
  readonly #parser: PiecewiseParser;
  readonly #syntaxErrors: YAMLParseError[] = [];
  /** The converted items of each collection that is still being parsed. */
  readonly #begun = new Map<CST.Token | undefined, Children>();
  readonly #texts = new Map<string, string>();
  #wasCut = false;

  /** `keep` converts each child of a large collection to the form that is kept in memory. */
  constructor(
    private readonly file: string,
    text: string,
    private readonly keep = (node: DocumentNode) => node,
  ) {
    this.#parser = new PiecewiseParser(text, this.lines.addNewLine);
  }

  /**
   * Parses about `characters` more characters. Returns false if there is nothing more to parse.
   * @throws RangeError if the file is nested too deeply
   */
  advance(characters: number): boolean {
    if (!this.#parser.advance(characters)) return false;
    const { open } = this.#parser;
    if (open.length > DEEPEST_PARSED) throw new RangeError(TOO_DEEP);
    let path = "";
    for (const [depth, collection] of open.slice(0, DEEPEST_NESTING + 1).entries()) {
      this.#convertFinished(collection, path, depth);
      path = this.#pathOfLastItem(collection, path);
    }
    return !this.#hasTooManyFaults;
  }

  /** Returns the document, or undefined if it is not valid YAML. Adds all errors to `findings`. */
  finish(findings: Findings): DocumentNode | undefined {
    let root: DocumentNode | undefined;
    if (!this.#hasTooManyFaults) {
      const { node, errors } = this.#parser.finish();
      for (const error of errors) this.#syntaxErrors.push(error);
      if (errors.length === 0) root = this.node(node, this.place(0), "", 0);
    }
    if (this.#syntaxErrors.length > 0) {
      if (this.#wasCut) this.#syntaxErrors.sort((a, b) => a.pos[0] - b.pos[0]);
      this.syntax(this.#syntaxErrors, findings);
      return undefined;
    }
    for (const { place, key, message, value } of this.findings.all) {
      findings.add(place, key, message, value);
    }
    return root;
  }

  get #hasTooManyFaults(): boolean {
    return this.#syntaxErrors.length + this.findings.all.length > MOST_FAULTS;
  }

  #convertFinished(collection: YamlCollection, path: string, depth: number): void {
    const { offset } = collection;
    const piece = this.#parser.takeFinished(collection);
    if (piece === undefined) return;
    this.#wasCut = true;
    for (const error of piece.errors) this.#syntaxErrors.push(error);
    if (this.#syntaxErrors.length > 0) return;
    const children = this.#begun.get(collection) ?? noChildren(this.place(offset));
    this.#begun.set(collection, children);
    const { items, entries } = children;
    const firstItem = items.length;
    const firstEntry = entries.length;
    this.#addChildren(piece.node as YAMLMap | YAMLSeq, children, path, depth);
    // The reader cuts a small collection only if a step ends inside it.
    if (items.length + entries.length < MANY_CHILDREN) return;
    for (let i = firstItem; i < items.length; i++) items[i] = this.keep(items[i]);
    for (let i = firstEntry; i < entries.length; i++) {
      const { key, place, value } = entries[i];
      entries[i] = { key, place, value: this.keep(value) };
    }
  }

  #pathOfLastItem(collection: YamlCollection, path: string): string {
    const isList = collection.type === "flow-collection"
      ? collection.start.type === "flow-seq-start"
      : collection.type === "block-seq";
    if (isList) {
      const earlier = this.#begun.get(collection)?.items.length ?? 0;
      return `${path}[${earlier + Math.max(1, collection.items.length)}]`;
    }
    // An error in the key is reported later, when its item is finished.
    const key = CST.resolveAsScalar(collection.items.at(-1)?.key, false, () => {})?.value ?? "";
    return path === "" ? key : `${path}.${key}`;
  }

  #shared(text: string): string {
    const known = this.#texts.get(text);
    if (known !== undefined) return known;
    if (this.#texts.size >= SHARED_TEXTS) this.#texts.clear();
    this.#texts.set(text, text);
    return text;
  }

  place(offset: number): Place {
    const { line, col } = this.lines.linePos(offset);
    return { file: this.file, line: Math.max(line, 1), column: Math.max(col, 1) };
  }

  /**
   * Reports the first syntax error of each line. Further errors on a line are usually consequences
   * of the first.
   */
  syntax(errors: readonly YAMLParseError[], findings: Findings): void {
    const lines = new Set<number>();
    for (const error of errors) {
      const place = this.place(error.pos[0]);
      if (error.message.includes("call stack")) {
        findings.add(place, undefined, TOO_DEEP);
        return;
      }
      if (lines.has(place.line) || lines.size === MOST_SYNTAX_FAULTS) continue;
      lines.add(place.line);
      findings.add(place, undefined, syntaxFault(error.code, error.message));
      if (error.code === "TAB_AS_INDENT" || BRACKET_IN_TEXT.test(error.message)) return;
    }
  }

  node(yaml: YamlNode | null, otherwise: Place, path: string, depth: number): DocumentNode {
    if (yaml === null) return { form: "empty", place: otherwise };
    const begun = this.#begun.get(yaml.srcToken);
    this.#begun.delete(yaml.srcToken);
    const place = begun?.place ?? (yaml.range ? this.place(yaml.range[0]) : otherwise);
    const shown = path === "" ? undefined : path;
    if (depth > DEEPEST_NESTING) {
      this.findings.add(place, shown, "is nested deeper than any key; remove it");
      return { form: "empty", place };
    }
    if (isAlias(yaml)) {
      const says = "is an alias, which is not read here; write the value out";
      this.#refuseMark(place, shown, says, `*${yaml.source}`);
      return { form: "empty", place };
    }
    if ("anchor" in yaml && yaml.anchor !== undefined) {
      const says = "is an anchor, which is not read here; write each value out where it holds";
      this.#refuseMark(place, shown, says, `&${yaml.anchor}`);
    }
    const include = yaml.tag === "!include";
    if (yaml.tag !== undefined && !PLAIN_TAGS.has(yaml.tag) && !include) {
      const says = "is a tag, which is not read here; the only one is !include";
      this.#refuseMark(place, shown, says, yaml.tag);
    }
    if (isMap(yaml) || isSeq(yaml)) {
      const children = begun ?? noChildren(place);
      this.#addChildren(yaml, children, path, depth);
      // A copy of an array has no spare capacity.
      return isMap(yaml)
        ? { form: "map", place, entries: children.entries.slice() }
        : { form: "list", place, items: children.items.slice() };
    }
    if (!isScalar(yaml)) throw new TypeError("a YAML node of an unknown kind");
    const text = this.#shared(String(yaml.value ?? ""));
    const quoted = yaml.type !== "PLAIN";
    if (!quoted && !include && (text === "" || text === "~" || text === "null")) {
      return { form: "empty", place };
    }
    const blank = quoted ? undefined : blankFault(text);
    if (blank !== undefined) this.findings.add(place, shown, blank);
    if (!text.isWellFormed()) {
      const value = holdsSecret(path) ? undefined : text;
      this.findings.add(place, shown, "holds half of a character; write valid Unicode", value);
    }
    return { form: "scalar", place, text, quoted, include };
  }

  /** Reports an alias, an anchor or a tag. A generated secret may begin like one of these. */
  #refuseMark(place: Place, key: string | undefined, says: string, written: string): void {
    if (!holdsSecret(key)) return this.findings.add(place, key, says, written);
    const mark = /^[*&]/.test(written) ? written[0] : "!";
    this.findings.add(
      place,
      key,
      `begins with ${mark}, which YAML reserves; write a text in quotes, and use no aliases`,
    );
  }

  #addChildren(yaml: YAMLMap | YAMLSeq, children: Children, path: string, depth: number): void {
    if (isMap(yaml)) return this.#addEntries(yaml, children, path, depth);
    const { items, place } = children;
    for (const item of yaml.items) {
      items.push(this.node(item as YamlNode, place, `${path}[${items.length + 1}]`, depth + 1));
    }
  }

  #addEntries(map: YAMLMap, children: Children, path: string, depth: number): void {
    const { place, entries, keys: first } = children;
    for (const pair of map.items) {
      const yamlKey = pair.key as YamlNode | null;
      const keyPlace = yamlKey?.range ? this.place(yamlKey.range[0]) : place;
      const shown = path === "" ? undefined : path;
      if (!isScalar(yamlKey) || yamlKey.anchor !== undefined || isTagged(yamlKey)) {
        this.findings.add(keyPlace, shown, "has a key that is not a plain name; write a name");
        continue;
      }
      const key = this.#shared(String(yamlKey.value ?? ""));
      const below = path === "" ? key : `${path}.${holdsSecret(path) ? keyAlone(key) : key}`;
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
        // A second block was most likely pasted, and dropping either one would lose its settings.
        const isBlock = isCollection(pair.value) && !pair.value.flow;
        const remedy = isBlock ? "merge the two into one" : "keep one of them";
        const says = `is written twice, first at line ${earlier.line}; ${remedy}`;
        this.findings.add(keyPlace, below, says);
        continue;
      }
      first.set(key, keyPlace);
      const value = this.node(pair.value as YamlNode | null, keyPlace, below, depth + 1);
      entries.push({ key, place: keyPlace, value });
    }
  }
}

function noChildren(place: Place): Children {
  return { place, items: [], entries: [], keys: new Map() };
}

const PLAIN_TAGS = new Set([
  "tag:yaml.org,2002:str",
  "tag:yaml.org,2002:map",
  "tag:yaml.org,2002:seq",
]);

function isTagged(node: YamlNode): boolean {
  return node.tag !== undefined && !PLAIN_TAGS.has(node.tag);
}
