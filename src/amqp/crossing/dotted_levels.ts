/**
 * Detects AMQP bindings that match an MQTT topic only because the topic contains a dot. This can
 * happen because the topics `a.b/c` and `a/b/c` both become the routing key `a.b.c`.
 */

/**
 * The maximum number of cached comparisons between a binding key and a topic. The cache helps
 * because devices publish to the same topics repeatedly.
 */
const REMEMBERED = 8_192;

export class DottedLevels {
  readonly #known = new Map<string, readonly boolean[] | null>();

  /**
   * Detects a binding that matches an MQTT topic only because a topic level contains a dot.
   *
   * For example, the topic `a.b/c` has two levels, `a.b` and `c`. Its routing key `a.b.c` has three
   * words, so the binding key `a.b.*` matches. The binding key spells out the level `a.b`, but
   * covers `c` with a wildcard. The result is therefore `[true, false]`.
   * @param bindingKey must match the routing key of `topic`
   * @returns one flag for each topic level, true if the binding key spells out that level. Returns
   *   undefined if the match does not depend on dots.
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

/**
 * Matches the words of an AMQP binding pattern against the words of a routing key. In the returned
 * table, `[p][w]` is true if the first `p` pattern words match the first `w` key words.
 */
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
