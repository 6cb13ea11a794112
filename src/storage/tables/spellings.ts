import type { DocumentPath } from "../../config/ingest/table.ts";

/** A value's place in the JSON text. `end` is the position after its last character. */
interface Span {
  readonly start: number;
  readonly end: number;
  /** An object's members or an array's items. The map is built on first use. */
  inner?: Map<string | number, Span>;
}

/**
 * Looks up the original text of values in a valid JSON document. `JSON.parse` loses that text: it
 * turns `2024.10` into 2024.1, and rounds long integers.
 */
export class Spellings {
  readonly #root: Span;

  constructor(private readonly doc: string) {
    this.#root = { start: 0, end: doc.length };
  }

  /**
   * Returns the JSON text of the value at `path`, without white space between its parts. Returns
   * undefined if the document has no such value.
   */
  at(path: DocumentPath): string | undefined {
    let span: Span | undefined = this.#root;
    for (const step of path) {
      span = (span.inner ??= this.#list(span)).get(step);
      if (span === undefined) return undefined;
    }
    return this.#compact(span);
  }

  #list({ start }: Span): Map<string | number, Span> {
    const { doc } = this;
    const inner = new Map<string | number, Span>();
    let at = this.#afterSpace(start);
    const isObject = doc[at] === "{";
    if (!isObject && doc[at] !== "[") return inner;
    while (doc[at] !== "}" && doc[at] !== "]") {
      at = this.#afterSpace(at + 1);
      if (doc[at] === "}" || doc[at] === "]") break;
      let key: string | number = inner.size;
      if (isObject) {
        const written = doc.slice(at, at = endOfString(doc, at));
        key = written.includes("\\") ? JSON.parse(written) as string : written.slice(1, -1);
        at = this.#afterSpace(this.#afterSpace(at) + 1);
      }
      const end = this.#endOfValue(at);
      inner.set(key, { start: at, end });
      at = end;
    }
    return inner;
  }

  /** Returns the position of the comma or closing bracket that ends the value at `at`. */
  #endOfValue(at: number): number {
    const { doc } = this;
    for (let depth = 0;; at++) {
      const character = doc[at];
      if (character === '"') at = endOfString(doc, at) - 1;
      else if (character === "{" || character === "[") depth++;
      else if (character === "}" || character === "]") {
        if (depth-- === 0) return at;
      } else if (character === "," && depth === 0) return at;
    }
  }

  #afterSpace(at: number): number {
    while (this.doc[at] <= " ") at++;
    return at;
  }

  #compact({ start, end }: Span): string {
    const { doc } = this;
    let text = "";
    let copied = start;
    for (let at = start; at < end; at++) {
      if (doc[at] === '"') at = endOfString(doc, at) - 1;
      else if (doc[at] <= " ") {
        text += doc.slice(copied, at);
        copied = at + 1;
      }
    }
    return text + doc.slice(copied, end);
  }
}

/**
 * Returns the position just after the JSON string that begins at `at`. A missing closing quote is
 * tolerated.
 */
export function endOfString(text: string, at: number): number {
  for (at++; at < text.length && text[at] !== '"'; at++) if (text[at] === "\\") at++;
  return at + 1;
}
