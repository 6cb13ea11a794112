/**
 * Recognises the common forms of Home Assistant's value templates. Any client may have written
 * one, so nothing is executed: the parser visits each token once, and never goes back.
 */
import type { Formula } from "./formula.ts";
import { calculated, filtered, numberConstant } from "./template_filters.ts";
import {
  both,
  chosen,
  compared,
  type Constant,
  constantOf,
  defined,
  formulaOf,
  lookedUp,
  negated,
  pathOfSource,
  refuse,
  type Term,
  UNRECOGNISED,
} from "./template_terms.ts";
import { isSymbol, type TemplateToken, tokensOf } from "./template_tokens.ts";

/** This leaves room for a table of some hundred words. */
export const LONGEST_TEMPLATE = 8192;

/** This bounds the parser's stack. Real templates nest three or four levels. */
const DEEPEST_NESTING = 32;

/** Beside these, a raw value such as an uptime is not what the entity's name says. */
const CLOCKS = ["now", "utcnow", "as_timestamp"];

const NOTHING: Constant = { kind: "constant", value: "" };

const NAMED_CONSTANTS = new Map<string, Constant>(
  ([["True", true], ["False", false], ["None", null]] as const).flatMap(([word, value]) =>
    [word, word.toLowerCase()].map((name) => [name, { kind: "constant", value, word }] as const)
  ),
);

/** Returns undefined unless the template reads exactly one value. It never throws. */
export function recognise(template: string): Formula | undefined {
  const tokens = template.length <= LONGEST_TEMPLATE ? tokensOf(template) : undefined;
  if (tokens === undefined) return undefined;
  try {
    return formulaOf(new Parser(tokens).template());
  } catch (error) {
    if (error !== UNRECOGNISED) throw error;
    return unknownFormula(tokens);
  }
}

function unknownFormula(tokens: readonly TemplateToken[]): Formula | undefined {
  if (tokens.some((token) => CLOCKS.some((name) => isSymbol(token, name)))) return undefined;
  const paths = tokens.flatMap((it) => it.kind === "source" ? [pathOfSource(it.source)] : []);
  const distinct = new Set(paths.map((path) => JSON.stringify(path)));
  return distinct.size === 1 ? { form: "unknown", path: paths[0] } : undefined;
}

/** The methods follow Jinja's grammar, from the loosest binding to the tightest. */
class Parser {
  #at = 0;
  #depth = 0;
  #variable?: { readonly name: string; readonly term: Term };

  constructor(private readonly tokens: readonly TemplateToken[]) {}

  template(): Term {
    if (this.#takes("{%", "set")) {
      const name = this.#name();
      this.#expect("=", "{");
      this.#variable = { name, term: this.#dict() };
      this.#expect("%}");
    }
    const term = this.#body();
    return this.#at === this.tokens.length ? term : refuse();
  }

  /** Consumes the symbols if all of them come next. */
  #takes(...symbols: string[]): boolean {
    const isNext = symbols.every((symbol, i) => isSymbol(this.tokens[this.#at + i], symbol));
    if (isNext) this.#at += symbols.length;
    return isNext;
  }

  #takesOneOf(...symbols: string[]): string | undefined {
    return symbols.find((symbol) => this.#takes(symbol));
  }

  #expect(...symbols: string[]): void {
    if (!this.#takes(...symbols)) refuse();
  }

  #name(): string {
    const token = this.tokens[this.#at++];
    return token?.kind === "symbol" && /^\w+$/.test(token.text) ? token.text : refuse();
  }

  #nested(parse: () => Term): Term {
    if (++this.#depth > DEEPEST_NESTING) refuse();
    const term = parse();
    this.#depth--;
    return term;
  }

  #body(): Term {
    const token = this.tokens[this.#at];
    if (token?.kind === "text") {
      this.#at++;
      return { kind: "constant", value: token.text, word: token.text };
    }
    if (this.#takes("{{")) return this.#expressionUpTo("}}");
    if (!this.#takes("{%", "if")) return NOTHING;
    const test = this.#conjunction();
    this.#expect("%}");
    const ifTrue = this.#nested(() => this.#body());
    const ifFalse = this.#takes("{%", "else", "%}") ? this.#nested(() => this.#body()) : NOTHING;
    this.#expect("{%", "endif", "%}");
    return chosen(test, ifTrue, ifFalse);
  }

  #expressionUpTo(closing: string): Term {
    const term = this.#expression();
    this.#expect(closing);
    return term;
  }

  #expression(): Term {
    return this.#nested(() => {
      const term = this.#conjunction();
      if (!this.#takes("if")) return term;
      const test = this.#conjunction();
      return chosen(test, term, this.#takes("else") ? this.#expression() : NOTHING);
    });
  }

  #conjunction(): Term {
    let term = this.#negation();
    while (this.#takes("and")) term = both(term, this.#negation());
    return term;
  }

  #negation(): Term {
    return this.#takes("not") ? negated(this.#nested(() => this.#negation())) : this.#comparison();
  }

  #comparison(): Term {
    const left = this.#sum();
    if (this.#takes("not", "in")) return negated(compared(left, "in", this.#sum()));
    const operator = this.#takesOneOf("==", "!=", ">", ">=", "<", "<=", "in");
    return operator ? compared(left, operator, this.#sum()) : left;
  }

  #sum(): Term {
    let term = this.#product();
    for (let operator; (operator = this.#takesOneOf("+", "-"));) {
      term = calculated(term, operator, this.#product());
    }
    return term;
  }

  #product(): Term {
    let term = this.#filters();
    for (let operator; (operator = this.#takesOneOf("*", "/"));) {
      term = calculated(term, operator, this.#filters());
    }
    return term;
  }

  #filters(): Term {
    let term = this.#takes("-")
      ? calculated(numberConstant(0), "-", this.#primary())
      : this.#primary();
    while (this.#takes("|")) {
      const name = this.#name();
      term = filtered(term, name, this.#takes("(") ? this.#arguments(name) : []);
    }
    if (this.#takes("is", "defined")) return defined(term);
    return this.#takes("is", "not", "defined") ? negated(defined(term)) : term;
  }

  /** Drops a named `default`, which only stands in for what is no number. */
  #arguments(name: string): Term[] {
    const terms: Term[] = [];
    this.#each(")", () => {
      if (/^(float|int|round|multiply)$/.test(name) && this.#takes("default", "=")) {
        constantOf(this.#expression());
      } else terms.push(this.#expression());
    });
    return terms;
  }

  #each(closing: string, parseItem: () => void): void {
    while (!this.#takes(closing)) {
      parseItem();
      if (!this.#takes(",")) return this.#expect(closing);
    }
  }

  #primary(): Term {
    const token = this.tokens[this.#at++] ?? refuse();
    if (token.kind === "source") {
      const type = token.source.isText ? "text" : "json";
      return { ...token.source, kind: "reading", type, change: "none" };
    }
    const { kind, text } = token;
    if (kind === "string") return { kind: "constant", value: text, word: text };
    if (kind === "number") return numberConstant(Number(text), /^\d+$/.exec(text)?.[0]);
    if (text === "[") return this.#list("]", []);
    if (text === "{") return this.#lookUp(this.#dict());
    if (text === "(") {
      const term = this.#expression();
      if (this.#takes(",")) return this.#list(")", [constantOf(term)]);
      this.#expect(")");
      return term;
    }
    if (text === this.#variable?.name) {
      const { term } = this.#variable;
      // Each use costs a pass over the table, so there is only one.
      this.#variable = undefined;
      return this.#lookUp(term);
    }
    if ((text === "float" || text === "int") && this.#takes("(")) {
      const [term, ...rest] = this.#arguments(text);
      return filtered(term ?? refuse(), text, rest);
    }
    return NAMED_CONSTANTS.get(text) ?? refuse();
  }

  #list(closing: string, items: Constant[]): Term {
    this.#each(closing, () => items.push(constantOf(this.#expression())));
    return { kind: "list", items };
  }

  #dict(): Term {
    const entries: [Constant, Constant][] = [];
    this.#each("}", () => {
      entries.push([constantOf(this.#expressionUpTo(":")), constantOf(this.#expression())]);
    });
    return { kind: "dict", entries };
  }

  #lookUp(dict: Term): Term {
    this.#expect("[");
    return lookedUp(dict, this.#expressionUpTo("]"));
  }
}
