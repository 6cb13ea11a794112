/** Splits a Jinja template into tokens. The whole path of a value is one token. */
import type { FieldPath } from "../../../topics/descriptions.ts";

/** Where a template reads. */
export interface Source {
  /** True for `value`, which is the payload's text, and false for `value_json`. */
  readonly isText: boolean;
  readonly steps: FieldPath;
  /** True if something stands in for a missing value, which then counts as defined. */
  readonly hasDefault: boolean;
}

export type TemplateToken =
  /** A symbol is a name, an operator or a delimiter. Text stands outside the delimiters. */
  | { readonly kind: "symbol" | "number" | "string" | "text"; readonly text: string }
  | { readonly kind: "source"; readonly source: Source; readonly text?: undefined };

const OPENING = /\{([{%#])[-+]?/g;
const CLOSING = /\s*(?:-?(\}\})|[-+]?(%\}))/y;
const NUMBER = /(?<=\.)\d+|(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?/;
const STRING = /'(?:[^'\\]|\\[^])*'|"(?:[^"\\]|\\[^])*"/;
const SYMBOL = /[\p{L}_][\p{L}\d_]*|[=!<>]=|\/\/|\*\*|[^\s'"]/u;
const TOKEN = new RegExp(`\\s*(?:(${NUMBER.source})|(${STRING.source})|(${SYMBOL.source}))`, "uy");

/** After a dot, Jinja finds these attributes of a Python dict before the keys of the same name. */
const DICT_ATTRIBUTE =
  /^(__.*__|clear|copy|fromkeys|get|items|keys|pop|popitem|setdefault|update|values)$/;

/** These two match tokens that are joined by spaces, with a literal written as its kind. */
const SUBSCRIPT = /^(\[ <(string|number)> \]|\. <number>)/;
const GET = /^\. get \( <string>( , (<string>|(- )?<number>|\{ \}|[Nn]one|[Tt]rue|[Ff]alse))? \)/;

export function isSymbol(token: TemplateToken | undefined, text: string): boolean {
  return token?.kind === "symbol" && token.text === text;
}

/** Returns undefined if something is unclosed, or if a path ends in a method of a dict. */
export function tokensOf(template: string): TemplateToken[] | undefined {
  const tokens: TemplateToken[] = [];
  for (let at: number | undefined = 0; at !== undefined;) {
    const opening = matchAt(OPENING, template, at);
    const text = template.slice(at, opening?.index).trim();
    if (text !== "") tokens.push({ kind: "text", text });
    if (opening === null) return withSources(tokens);
    at = opening.index + opening[0].length;
    if (opening[1] === "#") {
      const end = template.indexOf("#}", at);
      at = end < 0 ? undefined : end + 2;
    } else {
      tokens.push({ kind: "symbol", text: `{${opening[1]}` });
      at = readTag(template, at, tokens);
    }
  }
  return undefined;
}

function matchAt(pattern: RegExp, text: string, at: number): RegExpExecArray | null {
  pattern.lastIndex = at;
  return pattern.exec(text);
}

/** Adds the tokens up to the closing delimiter, and returns the position after it. */
function readTag(template: string, at: number, tokens: TemplateToken[]): number | undefined {
  for (let openBraces = 0;;) {
    const closing = openBraces === 0 && matchAt(CLOSING, template, at);
    if (closing) {
      tokens.push({ kind: "symbol", text: closing[1] ?? closing[2] });
      return at + closing[0].length;
    }
    const match = matchAt(TOKEN, template, at);
    if (match === null) return undefined;
    const [whole, number, string, symbol] = match;
    at += whole.length;
    if (symbol === "{") openBraces++;
    if (symbol === "}") openBraces--;
    if (number !== undefined) tokens.push({ kind: "number", text: number });
    // Escapes are not decoded. As a symbol, such a string fits no form.
    else if (string === undefined || /[\\\r]/.test(string)) {
      tokens.push({ kind: "symbol", text: symbol ?? string });
    } else tokens.push({ kind: "string", text: string.slice(1, -1) });
  }
}

function withSources(tokens: readonly TemplateToken[]): TemplateToken[] | undefined {
  const joined: TemplateToken[] = [];
  for (let at = 0; at < tokens.length;) {
    const token = tokens[at++];
    const isText = isSymbol(token, "value");
    if (!isText && !isSymbol(token, "value_json") || isSymbol(tokens[at - 2], ".")) {
      joined.push(token);
      continue;
    }
    const steps: (string | number)[] = [];
    let hasDefault = false;
    for (let next; !isText && (next = stepAt(tokens, at)); at += next.length) {
      steps.push(next.step);
      hasDefault ||= isSymbol(tokens[at + 1], "get");
    }
    if (isSymbol(tokens[at], ".") && DICT_ATTRIBUTE.test(tokens[at + 1].text!)) return undefined;
    joined.push({ kind: "source", source: { isText, steps, hasDefault } });
  }
  return joined;
}

/** Reads `.a`, `.0`, `['a']`, `[0]`, `.get('a')` or `.get('a', 0)`. The length counts tokens. */
function stepAt(tokens: readonly TemplateToken[], at: number) {
  const ahead = tokens.slice(at, at + 8);
  const shape = ahead.map(({ kind, text }) => kind === "symbol" ? text : `<${kind}>`).join(" ");
  const [, key, , argument] = ahead.map(({ text }) => text!);
  const match = SUBSCRIPT.exec(shape) ?? GET.exec(shape);
  if (match === null) {
    const isKey = /^\. [\p{L}_]/u.test(shape) && !isSymbol(ahead[2], "(");
    return isKey && !DICT_ATTRIBUTE.test(key) ? { step: key, length: 2 } : undefined;
  }
  const length = match[0].split(" ").length;
  if (ahead[1].kind !== "number") return { step: length > 3 ? argument : key, length };
  return /^(0|[1-9]\d{0,5})$/.test(key) ? { step: Number(key), length } : undefined;
}
