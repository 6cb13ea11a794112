/**
 * An MQTT topic becomes an AMQP routing key by replacing `/` with `.`, so `a.b/c` and `a/b/c` get
 * the same key. This file finds out whether a binding matches a topic only because of such a dot
 * inside a level.
 */

/**
 * The maximum number of cached comparisons between a binding key and a topic. The cache helps
 * because devices publish to the same topics repeatedly.
 */
const REMEMBERED = 8_192;

export class DottedLevels {
  readonly #known = new Map<string, readonly boolean[] | null>();

  /**
   * Compares a binding key with an MQTT topic that has dots inside its levels, such as `a.b/c`. The
   * binding must match the topic's routing key. Returns undefined if the binding matches even when
   * those dots are not treated as separators. In the other case, returns one flag for each topic
   * level: true if the binding key contains that level literally, without wildcards.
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
