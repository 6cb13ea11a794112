/** Applies the topic rules that a login carries. */
import type { LoginRights, LoginTopicRule } from "../../storage/contract.ts";
import { covers, intersects, matches } from "../../topics/filter.ts";
import { QUEUE_FORM, queueNameIn } from "../../topics/queue_filter.ts";
import type { PublishRates } from "../publish_rates.ts";
import type { ChannelsByName, ClientRules, MissingChannelRule, TopicVerb } from "./client_rules.ts";
import { CHANNEL_VERBS, type Feature, type Verb } from "./file/document.ts";
import type { WithheldRule } from "./grants.ts";
import { EVERY_LEVEL, matchesKey, type WholeLevels } from "./key_patterns.ts";
import type { Subject } from "./substitution.ts";

const PLACEHOLDER = /\$\{([^}]*)\}/g;

/**
 * The permissions of a login that has topic rules. As in EMQX, the first rule that matches decides,
 * and the login's other rights decide if none does. A `deny` of the ACL file always wins.
 */
export class LoginRules implements ClientRules {
  readonly listed = true;
  readonly #writing: readonly LoginTopicRule[];
  readonly #reading: readonly LoginTopicRule[];
  /** True if the other rights decide about a topic that no rule matches. */
  readonly #passesOn: boolean;

  /**
   * @param other the login's rights without its topic rules
   * @param hasAclFile false if `other` allows everything only because there is no ACL file. A topic
   *   that no rule matches is then denied.
   */
  constructor(
    { topics = [], topicsOnly }: LoginRights,
    subject: Subject,
    private readonly other: ClientRules,
    private readonly channels: ChannelsByName,
    private readonly hasAclFile: boolean,
  ) {
    const rules = topics.flatMap((rule) => filledIn(rule, subject) ?? []);
    this.#writing = rules.filter(({ action }) => action !== "read");
    this.#reading = rules.filter(({ action }) => action !== "write");
    this.#passesOn = hasAclFile && topicsOnly !== true;
  }

  mayPublish(topic: string, channel: string | undefined, empty: boolean): boolean {
    const rule = this.#writeRule(topic);
    if (rule === undefined) return this.#passesOn && this.other.mayPublish(topic, channel, empty);
    return !rule.deny && !this.other.deniesWriting?.(topic);
  }

  #writeRule(topic: string): LoginTopicRule | undefined {
    return this.#writing.find(({ filter, literal }) =>
      literal ? filter === topic : matches(filter, topic)
    );
  }

  #writeRuleOfKey(topic: string, whole: WholeLevels): LoginTopicRule | undefined {
    return this.#writing.find(({ filter, literal, deny }) =>
      !(literal && hasWildcard(filter)) && matchesKey(filter, topic, deny ? EVERY_LEVEL : whole)
    );
  }

  missingRule(topic: string, channel: string, verb: TopicVerb): MissingChannelRule | undefined {
    const rule = verb === "write"
      ? this.#writeRule(topic)
      : this.#readRule((filter) => matches(filter, topic));
    const isUpToFile = this.#passesOn && rule === undefined;
    return isUpToFile ? this.other.missingRule?.(topic, channel, verb) : undefined;
  }

  missingRulesOfFilter(filter: string): MissingChannelRule[] {
    const queue = filter.startsWith(QUEUE_FORM)
      ? this.channels.get(queueNameIn(filter))
      : undefined;
    const isUpToFile = this.#passesOn && this.#subscribeRule(filter) === undefined &&
      !queue?.filters.some((own) => this.#subscribeRule(own)?.deny);
    return isUpToFile ? this.other.missingRulesOfFilter?.(filter) ?? [] : [];
  }

  mayPublishKey(topic: string, empty: boolean, whole: WholeLevels): boolean {
    const rule = this.#writeRuleOfKey(topic, whole);
    if (rule === undefined) return this.#passesOn && this.other.mayPublishKey(topic, empty, whole);
    return !rule.deny && !this.other.deniesKey(topic);
  }

  deniesKey(topic: string): boolean {
    return this.#writeRuleOfKey(topic, EVERY_LEVEL)?.deny === true || this.other.deniesKey(topic);
  }

  #readRule(matching: (filter: string) => boolean): LoginTopicRule | undefined {
    return this.#reading.find((rule) => !deniesOnlyItsFilter(rule) && matching(rule.filter));
  }

  deniesReading(topic: string): boolean {
    return this.#readRule((filter) => matches(filter, topic))?.deny === true ||
      this.other.deniesReading(topic);
  }

  deniesReadingKey(topic: string): boolean {
    return this.#readRule((filter) => matchesKey(filter, topic, EVERY_LEVEL))?.deny === true ||
      this.other.deniesReadingKey(topic);
  }

  mayRead(topic: string, channel: string | undefined): boolean {
    const rule = this.#readRule((filter) => matches(filter, topic));
    if (rule === undefined) return this.#passesOn && this.other.mayRead(topic, channel);
    return !rule.deny && !this.other.deniesReading(topic);
  }

  /** Returns the first rule that allows all of `wanted`, or that denies a part of it. */
  #subscribeRule(wanted: string): LoginTopicRule | undefined {
    return this.#reading.find((rule) => {
      const { filter, deny, literal } = rule;
      if (deny && !deniesOnlyItsFilter(rule)) return intersects(filter, wanted);
      return literal ? filter === wanted : covers(filter, wanted);
    });
  }

  maySubscribe(filter: string): boolean {
    if (filter.startsWith(QUEUE_FORM)) return this.mayConsume(queueNameIn(filter));
    if (!this.narrows) return this.grantsFilter(filter);
    const rule = this.#subscribeRule(filter);
    return !(rule && deniesOnlyItsFilter(rule)) && this.other.maySubscribe(filter);
  }

  grantsFilter(filter: string): boolean {
    const rule = this.#subscribeRule(filter);
    if (rule === undefined) return this.#passesOn && this.other.grantsFilter?.(filter) === true;
    return !rule.deny && !this.other.deniesPartOf?.(filter);
  }

  /** A job goes to any free worker, so a denial of any part of the queue forbids taking jobs. */
  mayConsume(queue: string): boolean {
    const channel = this.channels.get(queue);
    if (channel?.type !== "queue") return false;
    const denied = (filter: string) =>
      this.#subscribeRule(filter)?.deny || this.other.deniesPartOf?.(filter);
    if (channel.filters.some(denied)) return false;
    const rule = this.#subscribeRule(QUEUE_FORM + queue);
    return rule === undefined ? this.#passesOn && this.other.mayConsume(queue) : !rule.deny;
  }

  maySeek(channel: string): boolean {
    return this.#passesOn && this.other.maySeek(channel);
  }

  verbs(name: string): readonly Verb[] {
    const channel = this.channels.get(name);
    if (channel === undefined) return [];
    const others = this.#passesOn ? this.other.verbs(name) : [];
    const reaches = (rules: readonly LoginTopicRule[]) =>
      rules.some(({ deny, filter }) =>
        !deny && channel.filters.some((own) => intersects(own, filter))
      );
    return CHANNEL_VERBS[channel.type].filter((verb) =>
      verb === "consume" ? this.mayConsume(name) : others.includes(verb) ||
        (verb !== "seek" && reaches(verb === "read" ? this.#reading : this.#writing))
    );
  }

  denies(feature: Feature): boolean {
    return this.other.denies(feature);
  }

  get narrows(): boolean {
    return this.other.narrows;
  }

  get mayDisconnect(): boolean {
    return this.hasAclFile && this.other.mayDisconnect;
  }

  get mayConnectAmqp(): boolean {
    return this.other.mayConnectAmqp;
  }

  get rates(): PublishRates {
    return this.other.rates;
  }

  get withheld(): readonly WithheldRule[] {
    return this.other.withheld;
  }
}

function hasWildcard(filter: string): boolean {
  return /[+#]/.test(filter);
}

/** Returns true for a rule such as "deny `eq #`", which forbids one subscription and no topic. */
function deniesOnlyItsFilter({ deny, literal, filter }: LoginTopicRule): boolean {
  return deny === true && literal === true && hasWildcard(filter);
}

/**
 * Replaces `${username}` and `${clientid}` in a rule. If a value is missing or would reach beyond
 * its level, a rule that allows is dropped, and a rule that denies covers every value. A value such
 * as `$saguin` at the start of a filter would lead into the broker's own topics, so it allows nothing.
 */
function filledIn(rule: LoginTopicRule, { user, clientId }: Subject): LoginTopicRule | undefined {
  if (rule.literal || !rule.filter.includes("${")) return rule;
  let safe = true;
  const filter = rule.filter.replaceAll(PLACEHOLDER, (_, name) => {
    const value = name === "username" ? user : name === "clientid" ? clientId : undefined;
    if (!value || /[+#/]/.test(value)) safe = false;
    return value ?? "";
  });
  if (!rule.deny && rule.filter.startsWith("${") && filter.startsWith("$")) return undefined;
  if (safe) return { ...rule, filter };
  return rule.deny && { ...rule, filter: rule.filter.replace(/[^/]*\$\{.*/s, "#") };
}
