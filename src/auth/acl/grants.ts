/**
 * Compiles the rules of an ACL file for fast permission checks. A client may do what any of its
 * roles allows, unless one of them denies it.
 *
 * To save memory, all clients of a role share its compiled rules. Only rules with `%u` or `%c` are
 * stored for each client.
 */
import type { ChannelConfiguration } from "../../config/configuration.ts";
import { covers, matches } from "../../topics/filter.ts";
import {
  BROKER_VERBS,
  CHANNEL_VERBS,
  type ChannelRule,
  type Feature,
  type Rule,
  type TopicRule,
  type Verb,
} from "./file/document.ts";
import { EVERY_LEVEL, matchesKey, type WholeLevels } from "./key_patterns.ts";
import { PermittedTopics } from "./permitted_topics.ts";
import { denialFor, isTemplate, type Subject, substitute, withheld } from "./substitution.ts";

type TopicsByVerb = Map<Verb, PermittedTopics>;
type NarrowedRule = ChannelRule | TopicRule;

export class RoleGrants {
  readonly #channels = new Map<string, TopicsByVerb>();
  readonly #topics: TopicsByVerb = new Map();
  readonly #denied = new Set<Feature>();
  /** Undefined if the role has no deny rule, which is the usual case. */
  deniedTopics: TopicsByVerb | undefined;
  /** The rules with `%u` or `%c`, which are filled in separately for each client. */
  readonly templates: NarrowedRule[] = [];
  mayDisconnect = false;
  mayConnectAmqp = false;

  constructor(readonly name: string) {}

  add(rule: Rule): void {
    switch (rule.kind) {
      case "features":
        for (const feature of rule.denies) this.#denied.add(feature);
        return;
      case "broker":
        if (rule.verbs.includes(BROKER_VERBS.sessions)) this.mayDisconnect = true;
        if (rule.verbs.includes(BROKER_VERBS.amqp)) this.mayConnectAmqp = true;
        return;
      case "topic":
      case "channel":
        if (rule.filters.some(isTemplate)) this.templates.push(rule);
        else for (const verb of rule.verbs) this.#open(rule, verb);
    }
  }

  #open(rule: NarrowedRule, verb: Verb): void {
    const byVerb = this.#topicsByVerb(rule);
    const topics = byVerb.getOrInsertComputed(verb, () => new PermittedTopics());
    if (rule.kind === "channel" && rule.written === undefined) topics.whole = true;
    for (const filter of rule.filters) topics.add(filter);
  }

  #topicsByVerb(rule: NarrowedRule): TopicsByVerb {
    if (rule.kind === "topic") return rule.deny ? this.deniedTopics ??= new Map() : this.#topics;
    return this.#channels.getOrInsert(rule.channel, new Map());
  }

  permitted(verb: Verb, channel: string | undefined): PermittedTopics | undefined {
    return (channel === undefined ? this.#topics : this.#channels.get(channel))?.get(verb);
  }

  denies(feature: Feature): boolean {
    return this.#denied.has(feature);
  }
}

/** A rule and one of its filters, with `%u` and `%c` replaced for one client. */
interface OwnGrant {
  readonly rule: NarrowedRule;
  readonly filter: string;
}

/** A rule that is ignored for a client, because `%u` or `%c` cannot safely be replaced. */
export interface WithheldRule {
  readonly role: string;
  readonly rule: Rule;
}

/** One filter of a `topic` rule, still with `%u` and `%c`, and what its role may do there. */
export interface AllowingRule {
  readonly role: string;
  readonly filter: string;
  readonly verbs: readonly Verb[];
}

/** The rules of one client, combined from all its roles. */
export class Grants {
  readonly withheld: WithheldRule[] = [];
  readonly #own: OwnGrant[] = [];
  readonly #denied: TopicsByVerb[];

  constructor(readonly roles: readonly RoleGrants[], subject: Subject) {
    this.#denied = roles.flatMap(({ deniedTopics }) => deniedTopics ?? []);
    for (const { name, templates } of roles) {
      for (const rule of templates) {
        if (rule.kind === "topic" && rule.deny) {
          this.#deny(rule.verbs, rule.filters.map((filter) => denialFor(filter, subject)));
        } else if (withheld(rule.filters, subject) !== undefined) {
          this.withheld.push({ role: name, rule });
        } else {
          for (const each of rule.filters) {
            this.#own.push({ rule, filter: substitute(each, subject) });
          }
        }
      }
    }
  }

  #deny(verbs: readonly Verb[], filters: readonly string[]): void {
    const topics = new PermittedTopics();
    for (const filter of filters) topics.add(filter);
    this.#denied.push(new Map(verbs.map((verb) => [verb, topics])));
  }

  deniesPartOf(filter: string): boolean {
    return this.#denied.some((denied) => denied.get("read")?.touches(filter));
  }

  /** `channel` is undefined for an ordinary topic. */
  includes(verb: Verb, topic: string, channel: string | undefined): boolean {
    for (const denied of this.#denied) {
      if (denied.get(verb === "delete" ? "write" : verb)?.includes(topic)) return false;
    }
    for (const role of this.roles) {
      if (role.permitted(verb, channel)?.includes(topic)) return true;
    }
    for (const { rule, filter } of this.#own) {
      if (isAbout(rule, verb, channel) && matches(filter, topic)) return true;
    }
    return false;
  }

  /**
   * Returns a `topic` rule that would allow `verb` on a topic, or on all of a filter, if there were no
   * channels. It does not look at deny rules.
   */
  topicRuleFor(verb: Verb, wanted: string): AllowingRule | undefined {
    for (const role of this.roles) {
      const filter = role.permitted(verb, undefined)?.filterCovering(wanted);
      if (filter === undefined) continue;
      const verbs = (["read", "write"] as const)
        .filter((each) => role.permitted(each, undefined)?.covers(filter));
      return { role: role.name, filter, verbs };
    }
    const grant = this.#own.find(({ rule, filter }) =>
      isAbout(rule, verb, undefined) && covers(filter, wanted)
    );
    if (grant === undefined) return undefined;
    const { rule } = grant;
    return {
      role: this.roles.find(({ templates }) => templates.includes(rule))!.name,
      filter: rule.filters[this.#own.filter((each) => each.rule === rule).indexOf(grant)],
      verbs: rule.verbs,
    };
  }

  hasRuleFor({ name, type }: ChannelConfiguration): boolean {
    return CHANNEL_VERBS[type].some((verb) => this.#some(verb, name)) ||
      this.withheld.some(({ rule }) => rule.kind === "channel" && rule.channel === name);
  }

  deniesWriting(topic: string): boolean {
    return this.#denied.some((denied) => denied.get("write")?.includes(topic));
  }

  deniesReading(topic: string): boolean {
    return this.#denied.some((denied) => denied.get("read")?.includes(topic));
  }

  deniesReadingKey(topic: string): boolean {
    return this.#denied.some((denied) => denied.get("read")?.includesKey(topic, EVERY_LEVEL));
  }

  deniesKey(topic: string): boolean {
    return this.#denied.some((denied) => denied.get("write")?.includesKey(topic, EVERY_LEVEL));
  }

  /**
   * Checks only the allow rules, with `.` and `/` treated as the same character. An undefined
   * `channel` selects the `topic:` rules.
   */
  includesKey(
    verb: Verb,
    topic: string,
    channel: ChannelConfiguration | undefined,
    whole: WholeLevels,
  ): boolean {
    const matching = (filter: string) => matchesKey(filter, topic, whole);
    for (const role of this.roles) {
      const topics = role.permitted(verb, channel?.name);
      if (topics?.whole ? channel!.filters.some(matching) : topics?.includesKey(topic, whole)) {
        return true;
      }
    }
    return this.#own.some(({ rule, filter }) =>
      isAbout(rule, verb, channel?.name) && matching(filter)
    );
  }

  #some(verb: Verb, channel: string): boolean {
    return this.roles.some((role) => role.permitted(verb, channel) !== undefined) ||
      this.#own.some(({ rule }) => isAbout(rule, verb, channel));
  }

  /** Whether a single rule allows `verb` on every topic that `filter` matches. */
  covers(verb: Verb, channel: string | undefined, filter: string): boolean {
    return this.roles.some((role) => role.permitted(verb, channel)?.covers(filter)) ||
      this.#own.some((grant) => isAbout(grant.rule, verb, channel) && covers(grant.filter, filter));
  }

  /** In display order. */
  verbs(channel: ChannelConfiguration): readonly Verb[] {
    return CHANNEL_VERBS[channel.type].filter((verb) =>
      // A job goes to any free worker, so `consume` must cover the whole queue.
      verb === "consume"
        ? channel.filters.every((claimed) =>
          this.covers(verb, channel.name, claimed) && !this.deniesPartOf(claimed)
        )
        : this.#some(verb, channel.name)
    );
  }
}

function isAbout(rule: NarrowedRule, verb: Verb, channel: string | undefined): boolean {
  const of = rule.kind === "channel" ? rule.channel : undefined;
  return of === channel && rule.verbs.includes(verb);
}
