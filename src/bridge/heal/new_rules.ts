/** Tells which outbound rules are new, so that a saguin gets the values from before them. */
import type { BridgeConfiguration } from "../../config/resolve/bridges.ts";
import type { Provider } from "../../storage/contract.ts";
import { decodedLevel, HEALING } from "../../storage/notes/bridge_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { covers, intersects, matches } from "../../topics/filter.ts";
import { TopicMapping } from "../../topics/template.ts";
import type { OutboundRule } from "../outbound/rule.ts";

/** A rule as it was when it was added. `except` has the filters of the rules before it. */
export type NewRule = NonNullable<NoteOf<typeof HEALING>["newRules"]>[number];

/**
 * Returns the rules that forward topics which no earlier rule has. The earlier rules are those of a
 * bridge with the same name or the same peer, so a new name makes no rule new.
 * @throws StorageFailure
 */
export async function findNewRules(
  home: Provider,
  { name, peers }: BridgeConfiguration,
  rules: readonly OutboundRule[],
): Promise<NewRule[]> {
  const earlier = new Set<string>();
  let hasNote = false;
  for await (const { topic, note } of new NoteStore(home, HEALING).sound("+/+/+/healing")) {
    const isOwn = decodedLevel(topic, 0) === name;
    if (!isOwn && !peers.some(({ text }) => text === decodedLevel(topic, 1))) continue;
    hasNote ||= isOwn;
    // A rule stays new if it is corrected or renamed before its first connection.
    const untried = note.met ? [] : note.newRules ?? [];
    for (const [filter] of note.starts) {
      if (!untried.some(({ rule }) => rule.filter === filter)) earlier.add(filter);
    }
  }
  // The first releases stored only positions.
  for (const { resumed, filter } of hasNote ? [] : rules) if (resumed) earlier.add(filter);
  return rules.flatMap(({ filter, settings: { topic } }) => {
    const except = [...earlier].filter((each) => intersects(each, filter));
    return except.some((each) => covers(each, filter)) ? [] : { rule: { filter, topic }, except };
  });
}

/** Returns a test for whether a local topic was new to one of `rules`, under this name at the peer. */
export function newTopicTest(
  rules: readonly NewRule[],
): (topic: string, remote: string | undefined) => boolean {
  const mappings = rules.map(({ rule }) => new TopicMapping(rule.filter, rule.topic));
  return (topic, remote) =>
    mappings.some((mapping, at) =>
      mapping.matches(topic) && mapping.map(topic) === remote &&
      !rules[at].except.some((filter) => matches(filter, topic))
    );
}
