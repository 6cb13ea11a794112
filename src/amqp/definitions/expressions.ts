/** Compiles the regular expressions of RabbitMQ's policies and permissions. */
import { ApiError } from "../management/json.ts";
import { Automaton, UnsupportedExpression } from "./automaton.ts";

/** The escapes that mean the same in RabbitMQ (PCRE) and in JavaScript. */
const SAME_ESCAPE = /^\\(?:[dDwWsSbBnrtf]|x[0-9a-fA-F]{2}|[^0-9A-Za-z])/;

/** Maps the anchors of RabbitMQ's regular expressions (PCRE) to their JavaScript equivalents. */
const ANCHORS: Readonly<Record<string, string>> = { "\\A": "^", "\\z": "$", "\\Z": "$" };

/**
 * Matches the parts of a regular expression that may mean different things in RabbitMQ and in
 * JavaScript. These are backslash escapes, POSIX classes such as `[:alpha:]`, and classes that
 * begin with `]`.
 */
const SPECIAL = /\\x[0-9a-fA-F]{2}|\\.|\[:\^?[a-z]+:\]|\[\^?\]/gs;

/**
 * Compiles a regular expression that was written for RabbitMQ. The function refuses syntax that
 * JavaScript would accept with another meaning.
 * @throws ApiError if the expression is invalid or not supported
 */
export function expressionFrom(source: unknown, what: string): Automaton {
  if (typeof source !== "string") throw new ApiError(400, `${what} is not a text`);
  const ignoresCase = source.startsWith("(?i)");
  const translated = source.slice(ignoresCase ? 4 : 0).replace(SPECIAL, (part) => {
    if (SAME_ESCAPE.test(part) || part in ANCHORS) return ANCHORS[part] ?? part;
    throw new ApiError(400, `${what} '${source}' uses ${part}, which saguin does not support`);
  });
  try {
    return new Automaton(translated, ignoresCase ? "i" : "");
  } catch (error) {
    if (error instanceof UnsupportedExpression) {
      throw new ApiError(
        400,
        `${what} '${source}' ${error.message}, so saguin does not support it`,
      );
    }
    if (!(error instanceof SyntaxError)) throw error;
    throw new ApiError(400, `${what} '${source}' is not a regular expression that saguin supports`);
  }
}
