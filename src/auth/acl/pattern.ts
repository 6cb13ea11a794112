/** Patterns over names, where `*` is any run of characters, none included. */
import type { Steps } from "../../platform/steps.ts";

/** Longest pattern, in UTF-16 code units: far above any naming scheme. */
export const LONGEST_PATTERN = 1_024;

export class Pattern {
  /** What stands between the stars, the ends included; one piece is a plain name. */
  readonly #pieces: readonly string[];
  /** Characters that are not stars: of two patterns that match, the one with more is in force. */
  readonly literals: number;

  constructor(readonly text: string) {
    this.#pieces = text.split("*");
    this.literals = this.#pieces.reduce((sum, piece) => sum + [...piece].length, 0);
  }

  get exact(): boolean {
    return this.#pieces.length === 1;
  }

  /** The pattern without its stars: the only name of `literals` characters that it can match. */
  get shortest(): string {
    return this.#pieces.join("");
  }

  /** What stands before the first star. */
  get beginning(): string {
    return this.#pieces[0];
  }

  /** What stands behind the last star. */
  get end(): string {
    return this.#pieces[this.#pieces.length - 1];
  }

  matches(name: string): boolean {
    const pieces = this.#pieces;
    if (pieces.length === 1) return name === this.text;
    const { beginning, end } = this;
    if (name.length < beginning.length + end.length) return false;
    if (!name.startsWith(beginning) || !name.endsWith(end)) return false;
    // Each piece at its first place leaves the most room for those behind it.
    let at = beginning.length;
    const last = name.length - end.length;
    for (let i = 1; i < pieces.length - 1; i++) {
      const found = name.indexOf(pieces[i], at);
      if (found < 0 || found + pieces[i].length > last) return false;
      at = found + pieces[i].length;
    }
    return true;
  }
}

/** Two patterns that some name matches both, and neither of which is the more literal. */
export interface Tie {
  readonly first: Pattern;
  readonly second: Pattern;
}

/** Values under texts that are looked up by the beginning, or the end, of a longer text. */
class Affixes<T> {
  readonly #values = new Map<string, T>();
  readonly #lengths = new Set<number>();

  at(affix: string, make: () => T): T {
    if (!this.#values.has(affix)) this.#values.set(affix, make());
    this.#lengths.add(affix.length);
    return this.#values.get(affix)!;
  }

  *of(text: string, side: "beginning" | "end"): Generator<T> {
    for (const length of this.#lengths) {
      if (length > text.length) continue;
      const affix = side === "end" ? text.slice(text.length - length) : text.slice(0, length);
      if (this.#values.has(affix)) yield this.#values.get(affix)!;
    }
  }
}

/** Finds patterns by what stands before their first and behind their last star, without a scan. */
export class PatternIndex<T> {
  readonly #beginnings = new Affixes<Affixes<T[]>>();

  add(beginning: string, end: string, value: T): void {
    this.#beginnings.at(beginning, () => new Affixes()).at(end, () => []).push(value);
  }

  /** Those added under a beginning that `first` begins with and an end that `last` ends with. */
  *within(first: string, last: string): Generator<T> {
    for (const ends of this.#beginnings.of(first, "beginning")) {
      for (const values of ends.of(last, "end")) yield* values;
    }
  }
}

/** Rivals of one pattern that are looked at; a file in which all tie is wrong enough by then. */
const MOST_RIVALS = 64;

/**
 * The ties among `patterns`, whose texts differ: at most one for each pattern, with an earlier
 * one in the order given.
 */
export function* ties(patterns: readonly Pattern[]): Steps<Tie[]> {
  const order = new Map(patterns.map((pattern, i) => [pattern, i]));
  const found = new Map<Pattern, Pattern>();
  const note = (a: Pattern, b: Pattern) => {
    const [first, second] = order.get(a)! < order.get(b)! ? [a, b] : [b, a];
    if (a !== b && !found.has(second)) found.set(second, first);
  };
  for (const group of Map.groupBy(patterns, ({ literals }) => literals).values()) {
    const open = group.filter((one) => !one.exact);
    if (open.length === 0) continue;
    const exact = new Map(group.filter((one) => one.exact).map((one) => [one.text, one]));
    // Stars take up whatever stands between, so two patterns share a name where one beginning
    // continues the other and one end does. Longer ends are found cut to each length there is.
    const whole = new PatternIndex<Pattern>();
    const cut = new Map<number, PatternIndex<Pattern>>();
    for (const length of new Set(open.map(({ end }) => end.length))) {
      cut.set(length, new PatternIndex());
    }
    for (const pattern of open) {
      const { beginning, end } = pattern;
      whole.add(beginning, end, pattern);
      for (const [length, index] of cut) {
        if (length < end.length) index.add(beginning, end.slice(end.length - length), pattern);
      }
      yield;
    }
    for (const pattern of open) {
      const { beginning, end, shortest } = pattern;
      if (exact.has(shortest)) note(exact.get(shortest)!, pattern);
      for (const index of [whole, cut.get(end.length)!]) {
        for (const rival of index.within(beginning, end).take(MOST_RIVALS)) note(rival, pattern);
      }
      yield;
    }
  }
  return [...found]
    .map(([second, first]) => ({ first, second }))
    .sort((a, b) => order.get(a.second)! - order.get(b.second)!);
}
