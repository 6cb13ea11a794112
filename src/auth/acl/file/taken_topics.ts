/**
 * A `topic` rule grants nothing on the topics of a channel. This file finds the `channel` rules that
 * grant the same there.
 */
import type { ChannelConfiguration, Configuration } from "../../../config/configuration.ts";
import type { Steps } from "../../../platform/async/steps.ts";
import { covers } from "../../../topics/filter.ts";
import { holdersOf, type TopicHolders } from "../../../topics/holder.ts";
import type { AclDocument, Role, Rule, Verb } from "./document.ts";
import { forAnyLevel } from "../substitution.ts";

export interface TakenTopics {
  readonly role: string;
  readonly channel: string;
  /** The filter of the `topic` rule, with braces expanded. */
  readonly topic: string;
  /** The rule to add to the role, in YAML. */
  readonly add: string;
}

/** Lists what channels take from the `topic` rules, unless a `channel` rule gives it back. */
export function* takenTopics(
  { channels, auth }: Configuration,
  document: AclDocument,
): Steps<TakenTopics[]> {
  const taken: TakenTopics[] = [];
  if (channels.length === 0) return taken;
  const holders = holdersOf(channels);
  // A login source can give a user any role alone.
  const companions = auth === undefined ? yield* companionsOf(document) : undefined;
  for (const role of document.roles.values()) {
    const roles = companions?.get(role) ?? [role];
    // Only these rules can give topics back, and a role may have very many others.
    const others = roles.flatMap(({ rules }) =>
      rules.filter((rule) => rule.kind === "channel" || rule.kind === "topic" && rule.deny)
    );
    for (const rule of role.rules) {
      if (rule.kind !== "topic" || rule.deny) continue;
      for (const topic of rule.filters) {
        for (const [channel, add] of channelRulesFor(topic, rule.verbs, holders, others)) {
          taken.push({ role: role.name, channel, topic, add });
        }
      }
      yield;
    }
  }
  return taken;
}

/** Returns for each role those roles that all of its users have, including itself. */
function* companionsOf(document: AclDocument): Steps<Map<Role, readonly Role[]>> {
  const companions = new Map<Role, readonly Role[]>();
  for (const { entries, anonymous } of [document, ...document.listeners.values()]) {
    for (const { roles } of anonymous ? [...entries, anonymous] : entries) {
      for (const role of roles) {
        companions.set(role, companions.get(role)?.filter((each) => roles.includes(each)) ?? roles);
      }
      yield;
    }
  }
  return companions;
}

/**
 * Returns the rules, by channel, that allow in the channels what `verbs` allow on `filter` elsewhere.
 * @param others rules that apply anyway; what they allow or deny is left out
 */
export function channelRulesFor(
  filter: string,
  verbs: readonly Verb[],
  holders: TopicHolders<ChannelConfiguration>,
  others: readonly Rule[] = [],
): Map<string, string> {
  const rules = new Map<string, string>();
  const literal = Map.groupBy(holders.holding(filter), ({ value }) => value);
  for (
    const [channel, wide] of Map.groupBy(holders.holding(forAnyLevel(filter)), ({ value }) => value)
  ) {
    const whole = channel.filters.every((claimed) => covers(filter, claimed));
    const missing = verbs.flatMap((verb) => verbsIn(channel, verb, whole)).filter((verb) =>
      !(literal.get(channel) ?? wide).every(({ filter: part }) =>
        others.some((rule) => decides(rule, channel.name, verb, [part, filter]))
      )
    );
    if (missing.length === 0) continue;
    const narrowed = whole ? "" : `, filter: ${inQuotes(filter)}`;
    const name = inQuotes(channel.name);
    rules.set(channel.name, `{channel: ${name}${narrowed}, allow: [${missing.join(", ")}]}`);
  }
  return rules;
}

/** The log escapes double quotes, so a rule with them could not be pasted from there. */
function inQuotes(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

/** Translates a verb of a `topic` rule. `whole` is true if the rule covers all of the channel. */
function verbsIn(channel: ChannelConfiguration, verb: Verb, whole: boolean): Verb[] {
  switch (channel.type) {
    case "append":
      return verb === "write" && channel.deadLetterOf !== undefined ? [] : [verb];
    case "latest":
      return verb === "write" ? ["write", "delete"] : [verb];
    case "queue":
      return verb === "write" ? [verb] : whole ? ["consume"] : [];
  }
}

/** Whether `rule` allows or denies `verb` on all topics of one of the `filters`. */
function decides(rule: Rule, channel: string, verb: Verb, filters: readonly string[]): boolean {
  if (rule.kind !== "channel" && rule.kind !== "topic") return false;
  const reaches = rule.filters.some((own) => filters.some((filter) => covers(own, filter)));
  if (rule.kind === "channel") {
    return rule.channel === channel && rule.verbs.includes(verb) &&
      (reaches || rule.written === undefined);
  }
  const denied = verb === "delete" ? "write" : verb === "consume" ? "read" : verb;
  return rule.deny && rule.verbs.includes(denied) && reaches;
}
