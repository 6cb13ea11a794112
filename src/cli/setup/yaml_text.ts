/** Changes single values in the text of a valid YAML file, and leaves every other character alone. */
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
} from "yaml";

/** A number is the index in a list. */
export type YamlPath = readonly (string | number)[];

export class YamlText {
  constructor(public text: string) {}

  at(path: YamlPath): Node | undefined {
    return this.#parse().getIn(path, true) as Node | undefined;
  }

  /** `change` gets the keys above each value, and returns undefined to keep it. */
  replaceValues(
    change: (value: string, keys: string[], isInclude: boolean) => string | undefined,
  ): void {
    const changes: [Scalar, string][] = [];
    visit(this.#parse(), {
      Scalar(role, node, above) {
        if (role === "key") return;
        const keys = above.filter(isPair).map(({ key }) => String((key as Scalar).value));
        const value = change(String(node.value), keys, node.tag === "!include");
        if (value !== undefined) changes.push([node, value]);
      },
    });
    for (const [node, value] of changes.reverse()) this.#replace(node, value);
  }

  /** Adds the mappings that are missing on the way. */
  set(path: YamlPath, value: string): void {
    let node: unknown = this.#parse().contents;
    let pair: Pair | undefined;
    let isInFlow = false;
    for (const [depth, key] of path.entries()) {
      const missing = path.slice(depth).map((key) => written(String(key)));
      if (isSeq(node)) {
        node = node.items[key as number];
        continue;
      }
      if (!isMap(node)) return this.#fill(pair, isInFlow, missing, written(value));
      isInFlow = node.flow === true;
      pair = node.items.find((item) => (item.key as Scalar).value === key);
      if (pair === undefined) {
        const [start] = node.range!;
        if (!isInFlow) {
          return this.#addLines(endOf(node), this.#columnOf(start), missing, written(value));
        }
        const comma = node.items.length > 0 ? ", " : "";
        return this.#splice(start + 1, start + 1, flowEntry(missing, written(value)) + comma);
      }
      node = pair.value;
    }
    this.#replace(node as Scalar, value);
  }

  #parse() {
    return parseDocument(this.text, { schema: "failsafe" });
  }

  #replace(node: Scalar, value: string): void {
    if (node.value === value) return;
    const [start, end] = node.range!;
    const text = node.type === "QUOTE_DOUBLE" ? JSON.stringify(value) : written(value);
    // The range of a block scalar includes its last line end.
    this.#splice(start, start + this.text.slice(start, end).trimEnd().length, text);
  }

  /** Gives keys to a pair without a value, or to an empty file. */
  #fill(pair: Pair | undefined, isInFlow: boolean, keys: string[], value: string): void {
    if (pair === undefined) return this.#addLines(this.text.length, 0, keys, value);
    const [keyStart, keyEnd] = (pair.key as Scalar).range!;
    const empty = pair.value as Scalar | null;
    if (isInFlow || empty?.value !== "") {
      this.#splice(keyEnd, empty?.range?.[1] ?? keyEnd, `: {${flowEntry(keys, value)}}`);
    } else this.#addLines(keyEnd, this.#columnOf(keyStart) + 2, keys, value);
  }

  /** Writes below the line of the character before `end`. */
  #addLines(end: number, indent: number, keys: string[], value: string): void {
    const last = this.text.slice(0, end).replace(/\r?\n$/, "").length;
    const at = last + this.text.slice(last).search(/\r?\n|$/);
    const lineEnd = this.text.includes("\r\n") ? "\r\n" : "\n";
    const lines = keys.map((key, depth) => `${lineEnd}${" ".repeat(indent + 2 * depth)}${key}:`);
    this.#splice(at, at, `${lines.join("")} ${value}`);
  }

  #columnOf(offset: number): number {
    return offset - this.text.lastIndexOf("\n", offset) - 1;
  }

  #splice(start: number, end: number, text: string): void {
    this.text = this.text.slice(0, start) + text + this.text.slice(end);
  }
}

/** The range of a block also covers comments after it, which may be about the next key. */
function endOf(node: unknown): number {
  if (isPair(node)) {
    const isEmpty = node.value === null ||
      isScalar(node.value) && node.value.range![0] === node.value.range![1];
    return endOf(isEmpty ? node.key : node.value);
  }
  if ((isMap(node) || isSeq(node)) && !node.flow) return endOf(node.items.at(-1));
  return (node as Node).range![1];
}

function flowEntry([key, ...below]: string[], value: string): string {
  return `${key}: ${below.length === 0 ? value : `{${flowEntry(below, value)}}`}`;
}

function written(text: string): string {
  return /^[\w/][\w./-]*$/.test(text) && text !== "null" ? text : JSON.stringify(text);
}
