/**
 * What a terminal acts on, what shows as nothing or as a blank without being one, what turns the
 * direction of a line, and halves of characters.
 */
const UNSEEN = /(?! )[\p{Cc}\p{Cf}\p{Cs}\p{Z}\p{Default_Ignorable_Code_Point}\u2800]/gu;

const NAMED: Readonly<Record<string, string>> = { "\n": "\\n", "\t": "\\t" };

/** The text with every unseen character as the escape that JSON has for it. */
export function visible(text: string): string {
  return text.replace(UNSEEN, (found) => NAMED[found] ?? found.split("").map(escape).join(""));
}

function escape(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/** One line of JSON that means what `JSON.stringify` does and is safe to show. */
export function visibleJson(value: unknown): string {
  return visible(JSON.stringify(value));
}
