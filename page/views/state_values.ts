// Finds the values of a state that a device has not sent yet, such as a dry leak sensor's `true`.

/** Only certain pairs are listed. The opposite of `open` is `closed` for some, and `close` for others. */
const PAIRS = [["true", "false"], ["on", "off"], ["online", "offline"], ["yes", "no"], ["1", "0"]];

const SPELLINGS = [
  (word: string) => word,
  (word: string) => word.toUpperCase(),
  (word: string) => word[0].toUpperCase() + word.slice(1),
];

/** The opposite keeps the case, and the line break or NUL that the firmware appends. */
function oppositeOf(value: string): string | undefined {
  const [, word, end] = /^(\w+)([\s\0]*)$/.exec(value) ?? [];
  const pair = SPELLINGS.flatMap((spelt) => PAIRS.map((each) => each.map(spelt)))
    .find((each) => each.includes(word));
  return pair && pair.find((each) => each !== word) + end;
}

/** Returns the values that were seen. Each of a pair brings its opposite. */
export function offeredValues(seen: readonly string[]): string[] {
  return [...new Set([...seen, ...seen.flatMap((value) => oppositeOf(value) ?? [])])].sort();
}

/**
 * Returns the opposite of `value`, if a rule would take a living device for the bad one.
 * @param subject is the name of what is watched. A Shelly says `true` or `false` on `.../online`.
 */
export function probablyMeant(
  subject: string,
  value: string,
  isHealthy: boolean,
): string | undefined {
  const [plain, asFlag] = isHealthy
    ? [/^offline\b/i, /^(false|0)\b/i]
    : [/^online\b/i, /^(true|1)\b/i];
  const isInverted = plain.test(value) || /\bonline$/i.test(subject) && asFlag.test(value);
  return isInverted ? oppositeOf(value) : undefined;
}
