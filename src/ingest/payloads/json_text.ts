import { MOST_ROW_TEXT, TooManyRows } from "./decoded.ts";

export const DEEPEST = 200;
/** Short pieces of text are joined early, because each takes more memory than its characters. */
const PIECES_AT_ONCE = 4096;
/** A longer piece is not joined, because each level of a nested value would copy it again. */
const LONGEST_JOINED = 4096;

/** A value that is serialised already. Its text takes far less memory than its objects did. */
export class SerialisedJson {
  constructor(readonly text: string) {}
}

export function serialised(value: unknown): SerialisedJson {
  return new SerialisedJson(jsonText(value));
}

/**
 * Serialises a decoded value as JSON. Integers keep all their digits, bytes become base64, and NaN
 * becomes null. Any other iterable than a Map or bytes becomes an array.
 * @throws TooManyRows as soon as the text is longer than one message may add to a table
 * @throws RangeError if the value is nested too deeply
 */
export function jsonText(value: unknown): string {
  const writer = new JsonWriter();
  writer.write(value, 0);
  return writer.text();
}

class JsonWriter {
  #joined = "";
  #pieces: string[] = [];
  #length = 0;

  text(): string {
    return this.#joined + this.#pieces.join("");
  }

  write(value: unknown, depth: number): void {
    if (depth > DEEPEST) throw new RangeError(`nested deeper than ${DEEPEST}`);
    if (typeof value === "bigint" || typeof value === "boolean" || Number.isFinite(value)) {
      this.#add(String(value));
    } else if (typeof value !== "object" || value === null) {
      this.#add(JSON.stringify(value ?? null));
    } else if (value instanceof SerialisedJson) this.#add(value.text);
    else if (value instanceof Uint8Array) this.#add(`"${value.toBase64()}"`);
    else if (value instanceof Map) this.#members(value, depth);
    else if (Symbol.iterator in value) this.#items(value as Iterable<unknown>, depth);
    else this.#fields(value as Record<string, unknown>, depth);
  }

  #fields(fields: Record<string, unknown>, depth: number): void {
    let before = "{";
    for (const key of Object.keys(fields)) {
      const field = fields[key];
      if (field === undefined) continue;
      this.#add(`${before}${literalOf(key)}:`);
      this.write(field, depth + 1);
      before = ",";
    }
    this.#add(before === "{" ? "{}" : "}");
  }

  #items(items: Iterable<unknown>, depth: number): void {
    let before = "[";
    for (const item of items) {
      this.#add(before);
      this.write(item, depth + 1);
      before = ",";
    }
    this.#add(before === "[" ? "[]" : "]");
  }

  #members(members: Iterable<[unknown, unknown]>, depth: number): void {
    let before = "{";
    for (const [key, member] of members) {
      if (member === undefined) continue;
      this.#add(before);
      this.#add(key instanceof SerialisedJson ? key.text : literalOf(String(key)));
      this.#add(":");
      this.write(member, depth + 1);
      before = ",";
    }
    this.#add(before === "{" ? "{}" : "}");
  }

  #add(piece: string): void {
    if ((this.#length += piece.length) > MOST_ROW_TEXT) throw new TooManyRows();
    if (piece.length > LONGEST_JOINED) this.#joined = this.text() + piece;
    else if (this.#pieces.push(piece) < PIECES_AT_ONCE) return;
    else this.#joined = this.text();
    this.#pieces = [];
  }
}

/** Most keys need no escapes, and the test for that is quicker than `JSON.stringify`. */
function literalOf(key: string): string {
  return /^[\w /.-]*$/.test(key) ? `"${key}"` : JSON.stringify(key);
}
