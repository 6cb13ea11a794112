/** Determines how a binding key matches an MQTT topic that has dots within its levels. */

/** The maximum number of cached results. The cache helps because devices repeat their topics. */
const REMEMBERED = 8_192;

export class DottedLevels {
  readonly #known = new Map<string, readonly boolean[] | null>();

  /**
   * Says for each level of `topic` whether `bindingKey`, which matches the topic's routing key, spells it
   * out without wildcards. Returns undefined if the binding would also match with each level as one word.
   */
  spelledOut(bindingKey: string, topic: string): readonly boolean[] | undefined {
    const pair = `${topic}\0${bindingKey}`;
    let spelled = this.#known.get(pair);
    if (spelled === undefined) {
      if (this.#known.size >= REMEMBERED) this.#known.clear();
      this.#known.set(pair, spelled = compare(bindingKey.split("."), topic.split("/")));
    }
    return spelled ?? undefined;
  }
}

function compare(pattern: readonly string[], levels: readonly string[]): boolean[] | null {
  if (prefixMatches(pattern, levels)[pattern.length][levels.length]) return null;
  const words = levels.flatMap((level) => level.split("."));
  const before = prefixMatches(pattern, words);
  const behind = prefixMatches(pattern.toReversed(), words.toReversed());
  let end = 0;
  return levels.map((level) => {
    const own = level.split(".");
    const start = end;
    end += own.length;
    return !own.includes("*") &&
      pattern.some((_, at) =>
        before[at][start] && own.every((word, i) => pattern[at + i] === word) &&
        behind[pattern.length - at - own.length][words.length - end]
      );
  });
}

/** Element `[p][w]` says whether the first `p` words of the pattern match the first `w` words. */
function prefixMatches(pattern: readonly string[], words: readonly string[]): boolean[][] {
  const rows = [[true, ...words.map(() => false)]];
  for (const wanted of pattern) {
    const above = rows[rows.length - 1];
    const row = [wanted === "#" && above[0]];
    words.forEach((word, w) =>
      row.push(
        wanted === "#" ? row[w] || above[w + 1] : above[w] && (wanted === "*" || wanted === word),
      )
    );
    rows.push(row);
  }
  return rows;
}
