/** Writes the topics of several devices as few filters. */
import type { Steps } from "../../../platform/async/steps.ts";

/** Deeper topics stay as they are. */
const DEEPEST = 12;

/** Returns the filters that have `+` for one level of a topic. */
function widened(topic: string): string[] {
  const levels = topic.split("/");
  if (levels.length < 2 || levels.length > DEEPEST || topic.includes("+")) return [];
  return levels.map((_, i) => levels.with(i, "+").join("/"));
}

export class FilterFinder {
  /** The known topics that each filter would take. */
  readonly #taken = new Map<string, string[]>();

  static *of(wanted: Iterable<string>, known: Iterable<string>): Steps<FilterFinder> {
    const finder = new FilterFinder();
    for (const topic of wanted) {
      for (const filter of widened(topic)) finder.#taken.getOrInsert(filter, []);
      yield;
    }
    for (const topic of known) {
      for (const filter of widened(topic)) finder.#taken.get(filter)?.push(topic);
      yield;
    }
    return finder;
  }

  /**
   * @param topics each with its device. A `+` stands only for the level that names the devices.
   * @param isForbidden is asked about the other known topics that a filter would take
   */
  *filtersFor(
    topics: ReadonlyMap<string, unknown>,
    isForbidden: (topic: string) => boolean,
    mayWiden: (filter: string) => boolean = () => true,
  ): Steps<string[]> {
    const candidates = new Map<string, string[]>();
    for (const topic of topics.keys()) {
      for (const filter of widened(topic)) candidates.getOrInsert(filter, []).push(topic);
      yield;
    }
    const left = new Set(topics.keys());
    const filters: string[] = [];
    const shared = [...candidates].filter(([, { length }]) => length > 1);
    for (const [filter, own] of shared.sort(([, a], [, b]) => b.length - a.length)) {
      const isTaken = own.every((topic) => left.has(topic)) && mayWiden(filter) &&
        new Set(own.map((topic) => topics.get(topic))).size === own.length &&
        this.#taken.get(filter)!.every((topic) => topics.has(topic) || !isForbidden(topic));
      if (isTaken) filters.push(filter);
      for (const topic of isTaken ? own : []) left.delete(topic);
      yield;
    }
    return [...filters, ...left];
  }
}
