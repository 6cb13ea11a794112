/**
 * Matches characters that are unsafe to display: control characters, invisible characters, blanks
 * other than the space, text-direction marks and unpaired surrogates.
 */
const UNSEEN = /(?! )[\p{Cc}\p{Cf}\p{Cs}\p{Z}\p{Default_Ignorable_Code_Point}\u2800]/gu;

const NAMED: Readonly<Record<string, string>> = { "\n": "\\n", "\t": "\\t" };

/** Returns the text with every control or invisible character replaced by its JSON escape. */
export function visible(text: string): string {
  return text.replace(UNSEEN, (found) => NAMED[found] ?? found.split("").map(escape).join(""));
}

function escape(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

export function inOneLine(text: string): string {
  return text.replace(/[\p{Cc}\s]+/gu, " ").trim();
}

export function visibleJson(value: unknown): string {
  return visible(JSON.stringify(value));
}

const LONGEST_QUOTE = 120;

/** Returns the visible text in double quotes, cut to a length at which a user still recognises it. */
export function quoted(text: string): string {
  const shown = text.length > LONGEST_QUOTE
    ? `${text.slice(0, LONGEST_QUOTE).toWellFormed()}...`
    : text;
  return `"${visible(shown)}"`;
}
