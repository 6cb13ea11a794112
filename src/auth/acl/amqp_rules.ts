import type {
  AclDocument,
  AmqpRule,
  AmqpVerb,
  ChannelRule,
  Role,
  Rule,
  TopicRule,
  UserEntry,
} from "./file/document.ts";
import { Pattern } from "./pattern.ts";

/** `own` is true if the user declared that queue or exchange, or is about to. */
export type AmqpGrant = (verb: AmqpVerb, name: string, own: boolean) => boolean;

/** An entry of the ACL file, or a login that carries roles of its own. */
type RoleHolder = Pick<UserEntry, "roles">;

/** A rule without `vhost:` applies only to the default host. */
interface RuledHost {
  readonly name: string;
  readonly isDefault: boolean;
}

/** Computes users' permissions on AMQP queues and exchanges from the `amqp:` rules of the ACL file. */
export class AmqpRules {
  readonly deniesSomeReading: boolean;
  /** The results of `branchOf` for all allow rules, computed at first use. */
  #branches: ReadonlySet<string> | undefined;
  /**
   * The name patterns of all `amqp:` rules except `*`. A queue with such a name was meant by the
   * file's author, so it may take the replies to a Response Topic of the same name.
   */
  readonly #claimed: readonly { readonly names: Pattern; readonly vhost: Pattern | undefined }[];

  /** @param carried true if logins can carry roles, so that any user may have any role */
  constructor(private readonly document: AclDocument, carried = false) {
    const roles = [...document.roles.values()];
    // Many users may share one large role, so its rules are extracted once.
    const byRole = new Map(roles.map((role) => [role, rulesOf([role])]));
    this.deniesSomeReading = roles.some(({ rules }) =>
      rules.some((rule) => rule.kind === "topic" && rule.deny && rule.verbs.includes("read"))
    );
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
   * Guesses whether `topic` is an MQTT topic rather than an AMQP queue name, by whether it begins
   * like the filter of an allow rule. Both `replies/d1` with a rule for `replies/%u`, and
   * `d1/replies` with a rule for `%u/replies`, give true.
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

  /** Returns true if an `amqp:` rule for the default host names `name`. */
  claims(name: string, defaultHost: string): boolean {
    return this.#claimed.some(({ names, vhost }) =>
      names.matches(name) && (vhost?.matches(defaultHost) ?? true)
    );
  }

  /**
   * Opening a virtual host needs an `amqp:` rule that applies to it. The default host also admits a
   * user who has a topic rule, and a user who has no `amqp:` rule at all.
   */
  opens(entry: RoleHolder | undefined, user: string, host: RuledHost): boolean {
    const roles = entry?.roles ?? [];
    const rules = rulesOf(roles);
    if (rules.some((rule) => appliesIn(host, rule, user))) return true;
    return host.isDefault &&
      (rules.length === 0 || roles.some(({ rules }) => rules.some(isTopicGrant)));
  }

  grant(entry: RoleHolder | undefined, user: string, host: RuledHost): AmqpGrant {
    const rules = rulesOf(entry?.roles ?? []);
    const granted = rules.filter((rule) =>
      appliesIn(host, rule, user) && !amqpRuleWithheld(rule, user)
    )
      .map((rule) => ({ verbs: rule.verbs, names: new Pattern(amqpNames(rule, user)) }));
    return (verb, name) =>
      granted.some(({ verbs, names }) => verbs.includes(verb) && names.matches(name));
  }
}

export function isTopicGrant(rule: Rule): rule is ChannelRule | TopicRule {
  return rule.kind === "channel" || rule.kind === "topic" && !rule.deny;
}

/**
 * `replies/#` gives `replies`. A first level with `%u` or `%c` differs for each client, so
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

export function amqpNames({ written }: AmqpRule, user: string): string {
  return written.replaceAll("%u", () => user);
}

function namesTheUser({ written, vhost = "" }: AmqpRule): boolean {
  return written.includes("%u") || vhost.includes("%u");
}

/** An empty user name, or one with `*`, would make a rule with `%u` match too much. */
export function amqpRuleWithheld(rule: AmqpRule, user: string): boolean {
  return namesTheUser(rule) && (user === "" || user.includes("*"));
}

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
