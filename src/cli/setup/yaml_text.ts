/**
 * Changes the text of a valid YAML file, and leaves every other character alone. The parser finds the
 * places. Its own output is not used, because that would lay the whole file out anew.
 */
import {
  isMap,
  isPair,
  isScalar,
  isSeq,
  type Node,
  type Pair,
  parseDocument,
  type Scalar,
  visit,
  type YAMLMap,
} from "yaml";
import { quote } from "../../config/yaml/text.ts";

/** A number is the index in a list. */
export type YamlPath = readonly (string | number)[];

export class YamlText {
  constructor(public text: string) {}

  at(path: YamlPath): Node | undefined {
    return parsed(this.text).getIn(path, true) as Node | undefined;
  }

  /** `change` gets the keys above each value, and returns undefined to keep it. */
  replaceValues(
    change: (value: string, keys: string[], isInclude: boolean) => string | undefined,
  ): void {
    const changes: [Scalar, string][] = [];
    visit(parsed(this.text), {
      Scalar(role, node, above) {
        if (role === "key") return;
        const keys = above.filter(isPair).map(keyOf);
        const value = change(String(node.value), keys, node.tag === "!include");
        if (value !== undefined) changes.push([node, value]);
      },
    });
    for (const [node, value] of changes.reverse()) this.#replace(node, value);
  }

  /** Adds or replaces a single value, and adds the mappings that are missing on the way. */
  set(path: YamlPath, value: string): void {
    const node = this.at(path);
    if (isScalar(node) && node.source !== "") this.#replace(node, value);
    else this.#add(path.slice(0, -1), `${written(String(path.at(-1)))}: ${written(value)}`);
  }

  /**
   * Adds those keys of `lines` that the mapping at `path` lacks, at any depth and with their comments.
   * Written values stay. A new key follows the one that it follows in `lines`, or else comes last.
   *
   * @param lines a mapping in YAML's block style, with any indentation
   */
  addMissing(path: YamlPath, lines: string): void {
    const source = new YamlText(lines);
    const merge = (path: YamlPath, map: YAMLMap, start: number) => {
      let previous: string | undefined;
      for (const pair of map.items) {
        const below = [...path, keyOf(pair)];
        const [present, end] = [this.at(below), source.#lineEnd(endOf(pair))];
        const keyStart = (pair.key as Scalar).range![0];
        if (isEmpty(present)) {
          const own = lines.slice(start, end).replace(/^\s*\n/, "");
          this.#add(path, unindented(own, source.#columnOf(keyStart)), previous);
        } else if (isMap(present) && isMap(pair.value) && !pair.value.flow) {
          merge(below, pair.value, source.#lineEnd(keyStart + 1));
        }
        [previous, start] = [keyOf(pair), end];
      }
    };
    merge(path, source.at([]) as YAMLMap, 0);
  }

  /**
   * Adds items to the end of the list at `path`. A mapping there becomes the list's first item.
   *
   * @param lines a list in YAML's block style, with any indentation
   */
  append(path: YamlPath, lines: string): void {
    const items = unindented(lines.trimEnd(), lines.search(/\S/));
    const node = this.at(path);
    if (isEmpty(node)) return this.#add(path.slice(0, -1), below(path.slice(-1), items));
    const [start, end] = [node!.range![0], endOf(node)];
    if (isMap(node)) {
      const text = this.text.slice(start, end);
      this.#splice(start, end, node.flow ? `[${text}]` : `- ${text.replace(/\n(?=.)/g, "\n  ")}`);
      return this.append(path, lines);
    }
    if (!isSeq(node)) throw new TypeError(`${path.join(".")} is no list`);
    if (!node.flow) return this.#addLines(end, this.#columnOf(start), items);
    const at = node.items.length > 0 ? endOf(node.items.at(-1)) : start + 1;
    this.#splice(at, at, (node.items.length > 0 ? ", " : "") + inFlowStyle(items));
  }

  /** Gives the mapping at `path` one key, which it lacks or has without a value. */
  #add(path: YamlPath, lines: string, after?: string): void {
    const node = this.at(path);
    if (!isMap(node)) {
      if (path.length > 0) return this.#add(path.slice(0, -1), below(path.slice(-1), lines));
      // A file without a key may still have the marks of a document's start and end.
      const end = this.text.search(/^\.\.\.\s|$(?![^])/m);
      return this.#addLines(end, 0, lines);
    }
    const [added] = (parsed(lines).contents as YAMLMap).items;
    const pair = node.items.find((pair) => keyOf(pair) === keyOf(added));
    if (node.flow) return this.#addInFlow(node, pair, inFlowStyle(lines));
    const column = this.#columnOf((node.items[0].key as Scalar).range![0]);
    if (pair === undefined) {
      const previous = node.items.find((pair) => keyOf(pair) === after) ?? node;
      const isSection = path.length === 0 && lines.includes("\n");
      return this.#addLines(endOf(previous), column, isSection ? `\n${lines}` : lines);
    }
    // The key's line stays, because it may have a comment.
    const keyEnd = (pair.key as Scalar).range![1];
    const colonEnd = this.text.indexOf(":", keyEnd) + 1;
    const value = lines.slice((added.key as Scalar).range![1] + 1);
    const [onKeyLine, ...rest] = value.split("\n");
    this.#splice(colonEnd, Math.max(colonEnd, endOf(pair)), rest.length > 0 ? "" : onKeyLine);
    if (rest.length > 0) this.#addLines(keyEnd, column, rest.join("\n"));
  }

  #addInFlow(map: YAMLMap, empty: Pair | undefined, entry: string): void {
    const [start, end] = map.range!;
    // In a list, a mapping with one key needs no braces.
    const hasBraces = this.text[start] === "{";
    if (!hasBraces) this.#splice(end, end, "}");
    if (empty !== undefined) {
      const [keyStart, keyEnd] = (empty.key as Scalar).range!;
      this.#splice(keyStart, (empty.value as Scalar | null)?.range?.[1] ?? keyEnd, entry);
    } else {
      const at = hasBraces ? start + 1 : start;
      this.#splice(at, at, map.items.length > 0 ? `${entry}, ` : entry);
    }
    if (!hasBraces) this.#splice(start, start, "{");
  }

  #replace(node: Scalar, value: string): void {
    if (node.value === value) return;
    const [start, end] = node.range!;
    const text = node.type === "QUOTE_DOUBLE" ? quote(value) : written(value);
    // The range of a block scalar includes its last line end.
    this.#splice(start, start + this.text.slice(start, end).trimEnd().length, text);
  }

  /**
   * Writes below the line of the character before `end`. Comments with a deeper indentation belong to
   * that line, so they are passed too.
   */
  #addLines(end: number, column: number, lines: string): void {
    let at = this.#lineEnd(end);
    at += new RegExp(`^(\\s*\\n {${column + 1},}#.*)*`).exec(this.text.slice(at))![0].length;
    const lineEnd = this.text.includes("\r\n") ? "\r\n" : "\n";
    this.#splice(at, at, `\n${indented(lines, column)}`.replaceAll("\n", lineEnd));
  }

  #lineEnd(end: number): number {
    const last = this.text.slice(0, end).replace(/\r?\n$/, "").length;
    return last + this.text.slice(last).search(/\r?\n|$/);
  }

  #columnOf(offset: number): number {
    const lineStart = this.text.lastIndexOf("\n", offset) + 1;
    return this.text.slice(lineStart, offset).replace(/^\ufeff/, "").length;
  }

  #splice(start: number, end: number, text: string): void {
    this.text = this.text.slice(0, start) + text + this.text.slice(end);
  }
}

function parsed(text: string) {
  return parseDocument(text, { schema: "failsafe" });
}

function keyOf({ key }: Pair): string {
  return String((key as Scalar).value);
}

function isEmpty(node: unknown): boolean {
  return node === undefined || node === null ||
    isScalar(node) && node.type === "PLAIN" && ["", "~", "null"].includes(node.source!);
}

/** The range of a block also covers comments after it, which may be about the next key. */
function endOf(node: unknown): number {
  if (isPair(node)) {
    const isBlank = node.value === null ||
      isScalar(node.value) && node.value.range![0] === node.value.range![1];
    return endOf(isBlank ? node.key : node.value);
  }
  if ((isMap(node) || isSeq(node)) && !node.flow) return endOf(node.items.at(-1));
  return (node as Node).range![1];
}

function below([key]: YamlPath, lines: string): string {
  return `${written(String(key))}:\n${indented(lines, 2)}`;
}

function indented(lines: string, columns: number): string {
  return lines.replace(/^(?=.)/gm, " ".repeat(columns));
}

function unindented(lines: string, columns: number): string {
  return lines.replace(new RegExp(`^ {0,${columns}}`, "gm"), "");
}

/** Returns the entries of a mapping or a list on one line, where their comments have no place. */
function inFlowStyle(lines: string): string {
  const flow = (node: unknown): string => {
    if (isPair(node)) return `${flow(node.key)}: ${flow(node.value)}`;
    if (isMap(node)) return `{${node.items.map(flow).join(", ")}}`;
    if (isSeq(node)) return `[${node.items.map(flow).join(", ")}]`;
    if (isEmpty(node)) return "null";
    const { type, source } = node as Scalar;
    return type === "PLAIN" ? written(source!) : quote(source!);
  };
  return flow(parsed(lines).contents).slice(1, -1);
}

function written(text: string): string {
  return /^[\w/][\w./-]*$/.test(text) && text !== "null" ? text : quote(text);
}
