/**
 * Implicit rights are the AMQP permissions that a user gets by default where the ACL file has no
 * rule. Removing a rule from the file could therefore give a user more permissions. To prevent
 * that, a reload never raises a user's implicit rights; only a restart does.
 */
import { Pattern, PatternIndex } from "./pattern.ts";
import type { AmqpRules } from "./amqp_rules.ts";
import type { AclDocument, UserEntry } from "./document.ts";

/**
 * The levels of AMQP permissions that a user gets by default where the ACL file has no rule. Each
 * level includes the permissions of the lower levels.
 */
export const Implicit = {
  /** No default permissions. The user has `amqp:` rules, and may do only what they allow. */
  Nothing: 0,
  /**
   * By default, the user may use only the queues and exchanges that it declares. This level applies
   * if the ACL file has `amqp:` rules, but none for this user.
   */
  OwnNames: 1,
  /**
   * The user may use every queue and exchange. Users get this access if the ACL file has no `amqp:`
   * rule at all.
   */
  EveryName: 2,
  /**
   * The user may use every queue and exchange, and may bind to every topic of `amq.topic`. A user
   * gets this access when nothing restricts it: the ACL file has no `amqp:` rule, and the user has
   * no topic rule.
   */
  EveryTopic: 3,
} as const;
export type Implicit = typeof Implicit[keyof typeof Implicit];

interface CompiledAcl {
  readonly document: AclDocument;
  readonly amqp: AmqpRules;
  entry(user: string): UserEntry | undefined;
}

/**
 * Prevents a reload of the ACL file from giving users more AMQP access by accident.
 *
 * Users without an `amqp:` rule get some access by default, so deleting a rule can increase a
 * user's access. This class remembers the least default access that each user has had since the
 * broker started. The user gets no more than that until the next restart.
 */
export class ImplicitLimits {
  /**
   * For each user, the most AMQP access that the user may get without an `amqp:` rule. A reload of
   * the ACL file can lower this limit but never raise it. The key is a user name, or a pattern such
   * as `sensor-*`, from the file's `users:` section.
   */
  readonly #byName = new Map<string, Implicit>();
  readonly #patterns = new PatternIndex<Pattern>();
  /** The same limit for logins that carry roles, whose names the file need not list. */
  ofCarriedRoles: Implicit = Implicit.EveryName;

  /**
   * Returns the most AMQP access that `user` may get by default, without an `amqp:` rule.
   *
   * A reload of the ACL file must not increase this access. The result is therefore the least
   * access that any earlier version of the file gave the user. If no earlier version listed the
   * user, there is no limit, and the result is `EveryTopic`.
   */
  of(user: string): Implicit {
    const exact = this.#byName.get(user);
    if (exact !== undefined) return exact;
    let best: Pattern | undefined;
    for (const pattern of this.#patterns.within(user, user)) {
      if (pattern.matches(user) && pattern.literals > (best?.literals ?? -1)) best = pattern;
    }
    return best === undefined ? Implicit.EveryTopic : this.#byName.get(best.text)!;
  }

  /**
   * Called with the old ACL when a reload replaces it. Users without an `amqp:` rule get some AMQP
   * access by default. This method records how much each user had, so that the new ACL cannot
   * increase it.
   */
  record(acl: CompiledAcl): void {
    if (acl.amqp.implicitLevel({ roles: [] }) === Implicit.OwnNames) {
      this.ofCarriedRoles = Implicit.OwnNames;
    }
    const names = new Set(this.#byName.keys());
    for (const { pattern } of acl.document.entries) names.add(pattern.text);
    const limits = [...names].map((name) => {
      const entry = acl.entry(name);
      const level = entry === undefined ? Implicit.EveryTopic : acl.amqp.implicitLevel(entry);
      return [name, Math.min(this.of(name), level) as Implicit] as const;
    });
    for (const [name, limit] of limits) {
      if (name.includes("*") && !this.#byName.has(name)) {
        const pattern = new Pattern(name);
        this.#patterns.add(pattern.beginning, pattern.end, pattern);
      }
      this.#byName.set(name, limit);
    }
  }

  /**
   * Returns the users who will get more AMQP access after the next restart. Each item is a user
   * name, or a pattern such as `sensor-*`.
   *
   * Users without an `amqp:` rule get some access by default. The reloaded ACL file `acl` would
   * increase that access for these users, but a reload is not allowed to do so.
   */
  limitedIn(acl: CompiledAcl): string[] {
    if (!acl.document.implicitAmqpRights) return [];
    return [...this.#byName].flatMap(([name, limit]) => {
      const entry = acl.entry(name);
      return entry !== undefined && acl.amqp.exceeds(entry, limit) ? [name] : [];
    });
  }
}
