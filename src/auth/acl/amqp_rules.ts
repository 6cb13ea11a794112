/**
 * Evaluates the `amqp:` rules of an ACL file, which give permissions on AMQP queues and exchanges
 * by name.
 */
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

/**
 * The text of an ACL rule that allows everything on all queues and exchanges. If the ACL file has
 * no `amqp:` rule, users get these permissions by default. The broker then logs a warning that
 * suggests adding this rule explicitly.
 */
const EVERY_AMQP_NAME = '{amqp: "*", allow: [configure, write, read]}';

/**
 * Tests whether one user has the permission `verb` on the queue or exchange `name`. `own` is true
 * if the user declared that queue or exchange, or is about to.
 */
export type AmqpGrant = (verb: AmqpVerb, name: string, own: boolean) => boolean;

/** An entry of the ACL file, or a login that carries roles of its own. */
type RoleHolder = Pick<UserEntry, "roles">;

/**
 * The virtual host for which ACL rules are evaluated. A rule without `vhost:` applies only to the
 * default host, and so do a user's default permissions.
 */
export interface RuledHost {
  readonly name: string;
  readonly isDefault: boolean;
}

/**
 * Computes users' permissions on AMQP queues and exchanges from the ACL file.
 *
 * - A user with `amqp:` rules may use the names that these rules match.
 * - A user without `amqp:` rules may use the queues and exchanges that it declares, unless another
 *   user's rule names them.
 * - If the whole file has no `amqp:` rule, every user may use every name.
 *
 * The setting `implicit_amqp_rights: refuse` turns off the last two cases.
 */
export class AmqpRules {
  /** True if any role has a rule that denies reading a topic. */
  readonly deniesSomeReading: boolean;
  readonly #silent: boolean;
  /**
   * The `amqp:` rules of each role. They are extracted once for each role, because many users may
   * share one large role.
   */
  readonly #byRole: ReadonlyMap<Role, readonly AmqpRule[]>;
  readonly #rolesWithTopics: ReadonlySet<Role>;
  readonly #hasAmqpRule: boolean;
  /**
   * The first levels of the topic filters in the ACL's allow rules, such as `replies` for
   * `replies/#`. They are used to guess whether a name is an MQTT topic. The set is computed at its
   * first use.
   */
  #branches: ReadonlySet<string> | undefined;
  /**
   * The name patterns of all `amqp:` rules in the ACL file, except the pattern `*`. A matching
   * queue or exchange name is reserved for the users who have a rule for it.
   *
   * For example, Alice has a rule for `orders`, and Bob has no `amqp:` rule. Bob cannot declare a
   * queue named `orders`, so he cannot read the messages meant for Alice.
   */
  readonly #claimed: readonly { readonly names: Pattern; readonly vhost: Pattern | undefined }[];

  /** @param carried true if logins can carry roles, so that any user may have any role */
  constructor(private readonly document: AclDocument, carried = false) {
    const roles = [...document.roles.values()];
    const byRole = this.#byRole = new Map(roles.map((role) => [role, rulesOf([role])]));
    this.#rolesWithTopics = new Set(
      roles.filter(({ rules }) => rules.some((rule) => "filters" in rule)),
    );
    this.deniesSomeReading = roles.some(({ rules }) =>
      rules.some((rule) => rule.kind === "topic" && rule.deny && rule.verbs.includes("read"))
    );
    this.#hasAmqpRule = byRole.values().some((rules) => rules.length > 0);
    this.#silent = document.implicitAmqpRights && !this.#hasAmqpRule;
    const claimed = new Map<string, readonly [names: string, vhost: string | undefined]>();
    // After the first user of a role, only the rules with `%u` can claim more names.
    const personal = new Map<readonly AmqpRule[], readonly AmqpRule[]>();
    const anybody = carried ? [{ roles, pattern: { text: "*" } }] : [];
    for (const { roles, pattern: { text } } of [...document.entries, ...anybody]) {
      for (const all of roles.map((role) => byRole.get(role)!)) {
        if (all.length === 0) continue;
        for (const rule of personal.get(all) ?? all) {
          const claim = [amqpNames(rule, text), amqpHosts(rule, text)] as const;
          claimed.set(claim.join("\0"), claim);
        }
        if (!personal.has(all)) personal.set(all, all.filter(namesTheUser));
      }
    }
    this.#claimed = [...claimed.values()].map(([names, vhost]) => ({
      names: new Pattern(names),
      vhost: vhost === undefined ? undefined : new Pattern(vhost),
    })).filter(({ names }) => names.literals > 0);
  }

  /**
   * If the ACL file has no `amqp:` rule at all, users get access to every queue and exchange by
   * default. Returns the roles that have access for this reason.
   */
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

  /**
   * The roles whose users get AMQP access by default, although the ACL file restricts other AMQP
   * users with rules. The operator has probably forgotten to write rules for these roles, so the
   * broker warns about them.
   */
  get implicitBesideRules(): string[] {
    if (!this.document.implicitAmqpRights) return [];
    const entries = this.document.entries.filter(({ roles }) => roles.some(connects));
    const highest = this.#hasAmqpRule ? Implicit.OwnNames : Implicit.EveryTopic;
    const implicit = entries.filter((entry) => this.implicitLevel(entry) === highest);
    if (implicit.length === entries.length) return [];
    return [...new Set(implicit.map(({ roles }) => roles.find(connects)!.name))];
  }

  /**
   * Returns how much AMQP access a user gets by default, without a rule that grants it. The first
   * matching case applies:
   *
   * - The user has an `amqp:` rule: no default access (`Nothing`).
   * - The ACL file has other `amqp:` rules: the user's own queues and exchanges (`OwnNames`).
   * - The user has a topic rule: all queues and exchanges (`EveryName`).
   * - Otherwise: all queues and exchanges, and bindings to all topics (`EveryTopic`).
   *
   * The setting `implicit_amqp_rights` can turn default access off. It is not checked here.
   */
  implicitLevel({ roles }: RoleHolder): Implicit {
    if (roles.some((role) => this.#byRole.get(role)?.length)) return Implicit.Nothing;
    if (this.#hasAmqpRule) return Implicit.OwnNames;
    return roles.some((role) => this.#rolesWithTopics.has(role))
      ? Implicit.EveryName
      : Implicit.EveryTopic;
  }

  /**
   * Returns true if the users of an ACL entry would get more AMQP access by default than `limit`
   * allows. Default access is what users get when they have no `amqp:` rule. For example, access to
   * all queues (`EveryName`) is more than access to one's own queues (`OwnNames`).
   *
   * Returns false if these users are not allowed to log in to AMQP.
   */
  exceeds(entry: RoleHolder, limit: Implicit): boolean {
    return this.implicitLevel(entry) > limit && entry.roles.some(connects);
  }

  /**
   * Returns true if a user may bind queues to every topic of `amq.topic` without a rule that allows
   * it. A user gets this permission by default if the ACL file has no `amqp:` rule and the user has
   * no topic rule.
   * @param limit the most access that this user may get by default. The result can be true only if
   *   `limit` is `EveryTopic`.
   */
  bindsEveryTopic(entry: RoleHolder | undefined, limit: Implicit = Implicit.EveryTopic): boolean {
    return this.#silent && entry !== undefined && limit === Implicit.EveryTopic &&
      this.exceeds(entry, Implicit.EveryName);
  }

  /**
   * Guesses whether the name `topic` is an MQTT topic rather than an AMQP queue name. Returns true
   * if the name begins like the topic filter of an allow rule in the ACL file. A name without `/`
   * always gives false.
   *
   * - Normally the first topic levels are compared. With a rule for `replies/%u`, the name
   *   `replies/d1` gives true.
   * - If the filter's first level contains `%u` (user name) or `%c` (client id), the second levels
   *   are compared. With a rule for `%u/replies`, the name `d1/replies` gives true.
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

  /**
   * Returns true if any user's `amqp:` rule in the ACL file matches the queue or exchange name
   * `name`. Such a name is reserved for the users who have a rule for it. A rule with the pattern
   * `*` reserves nothing.
   * @param defaultHost the name of the default virtual host. Only rules that apply to this host are
   *   checked.
   */
  claims(name: string, defaultHost: string): boolean {
    return this.#claimed.some(({ names, vhost }) =>
      names.matches(name) && (vhost?.matches(defaultHost) ?? true)
    );
  }

  /**
   * Returns true if the ACL file lets the user open the virtual host `host`.
   *
   * For most hosts, the user needs an `amqp:` rule that applies to that host. The default host is
   * less strict. It also admits a user who has a topic rule, and a user who has no `amqp:` rule at
   * all.
   */
  opens(entry: RoleHolder | undefined, user: string, host: RuledHost): boolean {
    const roles = entry?.roles ?? [];
    const rules = rulesOf(roles);
    if (rules.some((rule) => appliesIn(host, rule, user))) return true;
    return host.isDefault &&
      (rules.length === 0 || roles.some(({ rules }) => rules.some(isTopicGrant)));
  }

  /**
   * Returns a function that tests the user's permissions on AMQP queues and exchanges. A user
   * without `amqp:` rules gets some access by default. `limit` is the maximum for that default
   * access.
   */
  grant(
    entry: RoleHolder | undefined,
    user: string,
    host: RuledHost,
    limit: Implicit = Implicit.EveryTopic,
  ): AmqpGrant {
    if (!host.isDefault) limit = Implicit.Nothing;
    if (this.#silent && limit >= Implicit.EveryName) return () => true;
    if (entry === undefined && !this.#silent) return () => false;
    const rules = rulesOf(entry?.roles ?? []);
    if (rules.length === 0 && this.document.implicitAmqpRights && limit >= Implicit.OwnNames) {
      return (_verb, name, own) => own && !this.claims(name, host.name);
    }
    const granted = rules.filter((rule) =>
      appliesIn(host, rule, user) && !amqpRuleWithheld(rule, user)
    )
      .map((rule) => ({ verbs: rule.verbs, names: new Pattern(amqpNames(rule, user)) }));
    return (verb, name) =>
      granted.some(({ verbs, names }) => verbs.includes(verb) && names.matches(name));
  }
}

/**
 * Returns the roles that have full AMQP access because the ACL file has no `amqp:` rule. The broker
 * warns about them at startup and in `--check-config`. Each role comes with the text of the ACL
 * rules that would grant this access explicitly.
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

/**
 * The advice at the end of a warning about default AMQP permissions. Users get those permissions
 * where the ACL file has no rule.
 */
export const IMPLICIT_RIGHTS_HINT =
  "write the rules that these users need, and set implicit_amqp_rights: refuse in the ACL file";

/**
 * Whether an ACL rule allows access to topics. This is true for a `topic:` allow rule, and for a
 * `channel:` rule, which names a configured group of topics.
 */
export function isTopicGrant(rule: Rule): rule is ChannelRule | TopicRule {
  return rule.kind === "channel" || rule.kind === "topic" && !rule.deny;
}

/**
 * Returns the first level of an ACL topic filter: `replies/#` gives `replies`. A first level with
 * `%u` or `%c` differs for each client. In that case, the result is `%/` plus the second level:
 * `%u/replies` gives `%/replies`.
 */
function branchOf(filter: string): string {
  const [first, second] = filter.split("/");
  return /%[uc]/.test(first) ? `%/${second}` : first;
}

/** Whether the role lets its users log in to AMQP. */
export function connects({ rules }: Role): boolean {
  return rules.some((rule) => rule.kind === "broker" && rule.subject === "amqp");
}

/** Returns the name pattern of an `amqp:` ACL rule, with `%u` replaced by `user`. */
export function amqpNames({ written }: AmqpRule, user: string): string {
  return written.replaceAll("%u", () => user);
}

/** Returns whether an `amqp:` rule contains `%u`, the placeholder for the user name. */
function namesTheUser({ written, vhost = "" }: AmqpRule): boolean {
  return written.includes("%u") || vhost.includes("%u");
}

/**
 * Whether an `amqp:` rule must be ignored for this user, because the user name cannot safely
 * replace `%u`. An empty name, or a name with `*`, would make the rule match too much.
 */
export function amqpRuleWithheld(rule: AmqpRule, user: string): boolean {
  return namesTheUser(rule) && (user === "" || user.includes("*"));
}

/** Returns the rule's pattern for virtual hosts, with `%u` replaced by `user`. */
export function amqpHosts({ vhost }: AmqpRule, user: string): string | undefined {
  return vhost?.replaceAll("%u", () => user);
}

function appliesIn(host: RuledHost, rule: AmqpRule, user: string): boolean {
  const hosts = amqpHosts(rule, user);
  if (hosts === undefined) return host.isDefault;
  return !amqpRuleWithheld(rule, user) && new Pattern(hosts).matches(host.name);
}

function rulesOf(roles: Iterable<Role>): AmqpRule[] {
  return [...roles].flatMap(({ rules }) => rules.filter((rule) => rule.kind === "amqp"));
}
