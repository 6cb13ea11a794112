/**
 * Compiles the rules of an ACL file for fast permission checks. A client may do what any of its
 * roles allows, unless one of them denies it.
 *
 * To save memory, all clients of a role share its compiled rules. Only rules with `%u` (user name)
 * or `%c` (client id) are stored for each client.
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
} from "./document.ts";
import { EVERY_LEVEL, matchesKey, type WholeLevels } from "./key_patterns.ts";
import { Reach } from "./reach.ts";
import { denialFor, isTemplate, type Subject, substitute, withheld } from "./substitution.ts";

type Reaches = Map<Verb, Reach>;
type NarrowedRule = ChannelRule | TopicRule;

/**
 * The compiled ACL rules of one role. Rules with `%u` (user name) or `%c` (client id) are kept as
 * templates, which are filled in for each client.
 */
export class RoleGrants {
  readonly #channels = new Map<string, Reaches>();
  readonly #topics: Reaches = new Map();
  readonly #denied = new Set<Feature>();
  /**
   * The topics that the role's deny rules forbid. It is undefined if the role has no such rule,
   * which is the usual case.
   */
  deniedTopics: Reaches | undefined;
  /**
   * The role's rules that contain `%u` (user name) or `%c` (client id). They are filled in
   * separately for each client.
   */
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
    const reaches = this.#reaches(rule);
    let reach = reaches.get(verb);
    if (reach === undefined) reaches.set(verb, reach = new Reach());
    if (rule.kind === "channel" && rule.written === undefined) reach.whole = true;
    for (const filter of rule.filters) reach.add(filter);
  }

  #reaches(rule: NarrowedRule): Reaches {
    if (rule.kind === "topic") return rule.deny ? this.deniedTopics ??= new Map() : this.#topics;
    let reaches = this.#channels.get(rule.channel);
    if (reaches === undefined) this.#channels.set(rule.channel, reaches = new Map());
    return reaches;
  }

  reach(verb: Verb, channel: string | undefined): Reach | undefined {
    return (channel === undefined ? this.#topics : this.#channels.get(channel))?.get(verb);
  }

  denies(feature: Feature): boolean {
    return this.#denied.has(feature);
  }
}

/**
 * An ACL rule and one of its topic filters, with `%u` and `%c` replaced by one client's user name
 * and client id.
 */
interface OwnGrant {
  readonly rule: NarrowedRule;
  readonly filter: string;
}

/**
 * An ACL rule that is ignored for a client, because the client's user name or client id cannot
 * safely replace `%u` or `%c`.
 */
export interface WithheldRule {
  readonly role: string;
  readonly rule: Rule;
}

/** The allow rules and deny rules of one client, combined from all its roles. */
export class Grants {
  readonly withheld: WithheldRule[] = [];
  readonly #own: OwnGrant[] = [];
  readonly #denied: Reaches[];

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
    const reach = new Reach();
    for (const filter of filters) reach.add(filter);
    this.#denied.push(new Map(verbs.map((verb) => [verb, reach])));
  }

  /** Whether reading is denied for any topic that `filter` matches. */
  deniesPartOf(filter: string): boolean {
    return this.#denied.some((denied) => denied.get("read")?.touches(filter));
  }

  /**
   * Whether the client may perform the action `verb` on `topic`. `channel` names the configured
   * channel that stores the topic, or is undefined for an ordinary MQTT topic.
   */
  includes(verb: Verb, topic: string, channel: string | undefined): boolean {
    for (const denied of this.#denied) {
      if (denied.get(verb === "delete" ? "write" : verb)?.includes(topic)) return false;
    }
    for (const role of this.roles) {
      if (role.reach(verb, channel)?.includes(topic)) return true;
    }
    for (const { rule, filter } of this.#own) {
      if (isAbout(rule, verb, channel) && matches(filter, topic)) return true;
    }
    return false;
  }

  deniesWriting(topic: string): boolean {
    return this.#denied.some((denied) => denied.get("write")?.includes(topic));
  }

  deniesReading(topic: string): boolean {
    return this.#denied.some((denied) => denied.get("read")?.includes(topic));
  }

  /**
   * Whether an ACL deny rule forbids reading `topic` when it is converted to an AMQP routing key.
   * For example, a rule that denies `a/b` also denies `a.b`, because both have the key `a.b`.
   */
  deniesReadingKey(topic: string): boolean {
    return this.#denied.some((denied) => denied.get("read")?.includesKey(topic, EVERY_LEVEL));
  }

  /**
   * Whether an ACL deny rule forbids publishing to `topic` when it is converted to an AMQP routing
   * key. For example, a rule that denies `a/b` also denies `a.b`, because both have the key `a.b`.
   */
  deniesKey(topic: string): boolean {
    return this.#denied.some((denied) => denied.get("write")?.includesKey(topic, EVERY_LEVEL));
  }

  /**
   * Returns true if an ACL rule allows the action `verb` on `topic`, with `.` and `/` treated as
   * the same character. For example, a rule for `a/b` also matches `a.b`, because both topics
   * become the AMQP routing key `a.b`.
   * @param channel selects the rules to check: the `channel:` rules for this channel, or the
   *   `topic:` rules if it is undefined
   */
  includesKey(
    verb: Verb,
    topic: string,
    channel: ChannelConfiguration | undefined,
    whole: WholeLevels,
  ): boolean {
    const matching = (filter: string) => matchesKey(filter, topic, whole);
    for (const role of this.roles) {
      const reach = role.reach(verb, channel?.name);
      if (reach?.whole ? channel!.filters.some(matching) : reach?.includesKey(topic, whole)) {
        return true;
      }
    }
    return this.#own.some(({ rule, filter }) =>
      isAbout(rule, verb, channel?.name) && matching(filter)
    );
  }

  /**
   * Whether the client may perform the action `verb` on at least one topic of `channel`, which
   * names a configured group of topics.
   */
  #some(verb: Verb, channel: string): boolean {
    return this.roles.some((role) => role.reach(verb, channel) !== undefined) ||
      this.#own.some(({ rule }) => isAbout(rule, verb, channel));
  }

  /**
   * Whether a single rule allows the action `verb` on every topic that `filter` matches. `channel`
   * names the configured channel that stores these topics, or is undefined for ordinary MQTT
   * topics.
   */
  covers(verb: Verb, channel: string | undefined, filter: string): boolean {
    return this.roles.some((role) => role.reach(verb, channel)?.covers(filter)) ||
      this.#own.some((grant) => isAbout(grant.rule, verb, channel) && covers(grant.filter, filter));
  }

  /**
   * Returns the actions, such as `read` and `write`, that the client may perform on a channel (a
   * configured group of topics). They are in display order.
   */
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
