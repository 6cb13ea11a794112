/** A typing or pasting mistake. It is reported in place of the misleading errors that it causes. */

interface Typo {
  readonly line: number;
  readonly column: number;
  readonly message: string;
}

/**
 * Matches characters that look like a space or are invisible, but that YAML treats as ordinary
 * text.
 */
const BLANK = "[\\u00a0\\u2000-\\u200b\\u202f\\u205f\\u2060\\u3000\\ufeff]";
const BLANK_AT_AN_END = new RegExp(`^${BLANK}|${BLANK}$`);

export function blankFault(text: string): string | undefined {
  const found = BLANK_AT_AN_END.exec(text);
  return found === null ? undefined : saysOfBlank(found[0]);
}

function saysOfBlank(character: string): string {
  const code = character.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0");
  const name = /[\u00a0\u202f]/.test(character) ? "a no-break space" : "an invisible character";
  return `has ${name} (U+${code}), as text copied from a page does; ` +
    "delete it, and type a plain space where one belongs";
}

/** The first capture group of a pattern marks the position of the typo. */
const TYPOS: readonly (readonly [RegExp, (found: string) => string])[] = [
  [new RegExp(`((?<![\\p{L}\\d])${BLANK}|${BLANK}(?![\\p{L}\\d]))`, "du"), saysOfBlank],
  [
    /(?:^ *|[{,] *)([a-z_]\w*):(?!\/\/|\s|$|[,}]|[\w:]*:(?: |$))/d,
    (key) => `has no space after the colon of ${key}; write "${key}: " and then the value`,
  ],
  [/^(```)/d, () => "is the fence of a Markdown block; remove the line"],
  [/^ *([a-z_]\w*) *=(?!=*$)/d, (key) => `has = after ${key}; write "${key}: " and then the value`],
  // The marks are escaped, since one character beyond ASCII doubles the memory of its whole bundle file.
  [
    /: +([\u201c\u201d\u201e\u2018\u2019])/d,
    (mark) => `has the typographic quotation mark ${mark}; write a plain "`,
  ],
  [/(\r)./d, () => "ends a line with a carriage return alone; save the file with Unix line ends"],
];

/** The parts of a line that can hold any text, which the search for typos skips. */
const FREE_TEXT = /"[^"]*"|'[^']*'|\[[^[\]{]*\]|(?<=^| )#[^\r]*/g;

/**
 * Only this many characters of a line are searched, which keeps the patterns fast. Hand-written
 * lines are shorter.
 */
const LONGEST_LINE = 2_000;

/** Returns the first typo of each kind, in the lines whose numbers `suspect` accepts. */
export function typosIn(text: string, suspect: (line: number) => boolean): Typo[] {
  const lines = text.split(/\r?\n/).map((line, i) =>
    suspect(i + 1)
      ? line.slice(0, LONGEST_LINE).replace(FREE_TEXT, (free) => "~".repeat(free.length))
      : ""
  );
  return TYPOS.flatMap(([pattern, says]) => {
    const [first, ...others] = lines.flatMap((line, i) => pattern.test(line) ? [i] : []);
    if (first === undefined) return [];
    const found = pattern.exec(lines[first])!;
    const more = others.length === 0 ? "" : ` (${others.length + 1} lines have this)`;
    return { line: first + 1, column: found.indices![1]![0] + 1, message: says(found[1]) + more };
  });
}
