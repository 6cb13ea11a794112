/** The rules of an ACL file about AMQP queues and exchanges, which it identifies by name. */
import type { Configuration } from "../../config/configuration.ts";
import type {
  AclDocument,
  AmqpRule,
  AmqpVerb,
  ChannelRule,
  Role,
  Rule,
  TopicRule,
  UserEntry,
} from "./document.ts";
import { Implicit } from "./implicit_rights.ts";
import { Pattern } from "./pattern.ts";

/** The explicit form of the rights that a file without any `amqp:` rule grants. */
const EVERY_AMQP_NAME = '{amqp: "*", allow: [configure, write, read]}';

/**
 * Whether one user may do `verb` on `name`. `own` is true if the user declared that object or is
 * about to.
 */
export type AmqpGrant = (verb: AmqpVerb, name: string, own: boolean) => boolean;

/**
 * Computes users' rights on AMQP names. A user with `amqp:` rules has the names that they match. A
 * user without any has the objects that it declares, unless a rule of another user names them. A
 * file without any such rule grants every name to every user. `implicit_amqp_rights: refuse` turns
 * off the last two cases.
 */
export class AmqpRules {
  readonly #silent: boolean;
  /** The `amqp` rules of each role. Many users may share one large role, which is searched only once. */
  readonly #byRole: ReadonlyMap<Role, readonly AmqpRule[]>;
  readonly #rolesWithTopics: ReadonlySet<Role>;
  readonly #hasAmqpRule: boolean;
  /** The first levels of the filters that grants name; computed at the first use. */
  #branches: ReadonlySet<string> | undefined;
  /**
   * The names that rules mention. Users without rules may not declare them, or they could read what
   * others send there.
   */
  readonly #claimed: readonly Pattern[];

  constructor(private readonly document: AclDocument) {
    const roles = [...document.roles.values()];
    const byRole = this.#byRole = new Map(roles.map((role) => [role, rulesOf([role])]));
    this.#rolesWithTopics = new Set(
      roles.filter(({ rules }) => rules.some((rule) => "filters" in rule)),
    );
    this.#hasAmqpRule = byRole.values().some((rules) => rules.length > 0);
    this.#silent = document.implicitAmqpRights && !this.#hasAmqpRule;
    const names = document.entries.flatMap(({ roles, pattern }) =>
      roles.flatMap((role) => byRole.get(role)!).map((rule) => amqpNames(rule, pattern.text))
    );
    this.#claimed = [...new Set(names)].map((text) => new Pattern(text))
      .filter(({ literals }) => literals > 0);
  }

  /** The roles that have every queue and exchange only because the file has no `amqp:` rule. */
  get grantedBySilence(): { readonly role: string; readonly everyTopic: boolean }[] {
    if (!this.#silent) return [];
    const { roles, entries } = this.document;
    const unnarrowed = new Set(
      entries.flatMap((entry) => this.bindsEveryTopic(entry) ? entry.roles : []),
    );
    return [...roles.values()].filter(connects).map((role) => ({
      role: role.name,
      everyTopic: unnarrowed.has(role),
    }));
  }

  /** The roles whose users have implicit rights, although other AMQP users are restricted by rules. */
  get implicitBesideRules(): string[] {
    if (!this.document.implicitAmqpRights) return [];
    const entries = this.document.entries.filter(({ roles }) => roles.some(connects));
    const highest = this.#hasAmqpRule ? Implicit.OwnNames : Implicit.EveryTopic;
    const implicit = entries.filter((entry) => this.implicitLevel(entry) === highest);
    if (implicit.length === entries.length) return [];
    return [...new Set(implicit.map(({ roles }) => roles.find(connects)!.name))];
  }

  /** Returns the implicit rights that follow from the rules, whatever `implicit_amqp_rights` is set to. */
  implicitLevel({ roles }: UserEntry): Implicit {
    if (roles.some((role) => this.#byRole.get(role)?.length)) return Implicit.Nothing;
    if (this.#hasAmqpRule) return Implicit.OwnNames;
    return roles.some((role) => this.#rolesWithTopics.has(role))
      ? Implicit.EveryName
      : Implicit.EveryTopic;
  }

  /** Whether the entry may log in to AMQP and would have implicit rights above `limit`. */
  exceeds(entry: UserEntry, limit: Implicit): boolean {
    return this.implicitLevel(entry) > limit && entry.roles.some(connects);
  }

  /** Whether the user may bind every topic, because it has no topic rule and the file has no `amqp` rule. */
  bindsEveryTopic(entry: UserEntry | undefined, limit: Implicit = Implicit.EveryTopic): boolean {
    return this.#silent && entry !== undefined && limit === Implicit.EveryTopic &&
      this.exceeds(entry, Implicit.EveryName);
  }

  /**
   * Whether `topic` has several levels and a grant names its first level, as `replies/%u` and `%u/reply` do
   * for `replies/d1` and `d1/reply`. A filter that begins with a wildcard names no branch.
   */
  namesBranchOf(topic: string): boolean {
    const levels = topic.split("/");
    this.#branches ??= new Set(
      [...this.document.roles.values()].flatMap(({ rules }) => rules.filter(isTopicGrant))
        .flatMap(({ filters }) => filters.map(branchOf)),
    );
    return levels.length > 1 &&
      (this.#branches.has(levels[0]) || this.#branches.has(`%/${levels[1]}`));
  }

  /** Whether some user has a rule other than `*` that covers `name`. */
  claims(name: string): boolean {
    return this.#claimed.some((names) => names.matches(name));
  }

  /** Returns the rights of a user on names. `limit` caps the rights that come from having no rule. */
  grant(
    entry: UserEntry | undefined,
    user: string,
    limit: Implicit = Implicit.EveryTopic,
  ): AmqpGrant {
    if (this.#silent && limit >= Implicit.EveryName) return () => true;
    if (entry === undefined && !this.#silent) return () => false;
    const rules = rulesOf(entry?.roles ?? []);
    if (rules.length === 0 && this.document.implicitAmqpRights && limit >= Implicit.OwnNames) {
      return (_verb, name, own) => own && !this.claims(name);
    }
    const granted = rules.filter((rule) => !amqpRuleWithheld(rule, user))
      .map((rule) => ({ verbs: rule.verbs, names: new Pattern(amqpNames(rule, user)) }));
    return (verb, name) =>
      granted.some(({ verbs, names }) => verbs.includes(verb) && names.matches(name));
  }
}

/**
 * Returns the roles that implicitly have every AMQP name, each with the rules that would grant the
 * same. The start and `--check-config` warn about each.
 */
export function rolesWithEveryAmqpName(
  { amqp, channels }: Configuration,
  acl: { readonly amqp: AmqpRules } | undefined,
) {
  if (amqp === undefined || acl === undefined) return [];
  const readable = channels.filter(({ type }) => type !== "queue").map(({ name }) =>
    `channel: "${name}"`
  );
  const reading = ['topic: "#"', ...readable].map((subject) => `{${subject}, allow: [read]}`);
  return acl.amqp.grantedBySilence.map(({ role, everyTopic }) => {
    everyTopic &&= amqp.crossing;
    return { role, everyTopic, write: [EVERY_AMQP_NAME, ...everyTopic ? reading : []].join(", ") };
  });
}

/** The advice in the warnings about implicit rights. */
export const IMPLICIT_RIGHTS_HINT =
  "write the rules that these users need, and set implicit_amqp_rights: refuse in the ACL file";

/** Whether a rule grants something on topics or on a channel. */
export function isTopicGrant(rule: Rule): rule is ChannelRule | TopicRule {
  return rule.kind === "channel" || rule.kind === "topic" && !rule.deny;
}

/** Returns the first level of a filter, or `%/` and the second level if the first is a user or a client id. */
function branchOf(filter: string): string {
  const [first, second] = filter.split("/");
  return /%[uc]/.test(first) ? `%/${second}` : first;
}

/** Whether the role lets its users log in to AMQP. */
export function connects({ rules }: Role): boolean {
  return rules.some((rule) => rule.kind === "broker" && rule.subject === "amqp");
}

/** Returns the rule's pattern with `%u` replaced by `user`. */
export function amqpNames({ written }: AmqpRule, user: string): string {
  return written.replaceAll("%u", () => user);
}

/**
 * Whether a `%u` rule grants nothing to this user. A name that is empty or contains a `*` would
 * widen the pattern.
 */
export function amqpRuleWithheld({ written }: AmqpRule, user: string): boolean {
  return written.includes("%u") && (user === "" || user.includes("*"));
}

function rulesOf(roles: Iterable<Role>): AmqpRule[] {
  return [...roles].flatMap(({ rules }) => rules.filter((rule) => rule.kind === "amqp"));
}
