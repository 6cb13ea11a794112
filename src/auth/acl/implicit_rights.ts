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
   * A level of default AMQP permissions at which the user may use the queues and exchanges that it
   * declares. It applies if the ACL file has `amqp:` rules, but none for this user.
   */
  OwnNames: 1,
  /**
   * A level of default AMQP permissions at which the user may use every queue and exchange. It
   * applies if the ACL file has no `amqp:` rule.
   */
  EveryName: 2,
  /**
   * The highest level of default AMQP permissions. The user may use every queue and exchange, and
   * may bind to every topic of `amq.topic`. It applies if the ACL file has no `amqp:` rule and the
   * user has no topic rule.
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
 * Remembers the lowest level of default (implicit) AMQP permissions that each user has had since
 * the broker started. That level is the user's limit, so that reloading the ACL file cannot raise
 * these permissions.
 */
export class ImplicitLimits {
  /**
   * The highest allowed level of default AMQP permissions, by user name or pattern as written under
   * `users:` in the ACL file.
   */
  readonly #byName = new Map<string, Implicit>();
  readonly #patterns = new PatternIndex<Pattern>();

  /**
   * Returns the highest level of default AMQP permissions that `user` may have. The limit comes
   * from the ACL files that were loaded earlier, so that a reload cannot raise these permissions. A
   * user who was in none of those files has no limit, and gets the top level.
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
   * Called with the old ACL when a reload replaces it. Records each user's level of default AMQP
   * permissions, so that the new ACL cannot give a higher level.
   */
  record(acl: CompiledAcl): void {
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
   * Returns the user names and patterns that will gain AMQP permissions at the next restart. The
   * ACL file `acl` gives them more default permissions than an earlier file did, and a reload never
   * applies such an increase.
   */
  limitedIn(acl: CompiledAcl): string[] {
    if (!acl.document.implicitAmqpRights) return [];
    return [...this.#byName].flatMap(([name, limit]) => {
      const entry = acl.entry(name);
      return entry !== undefined && acl.amqp.exceeds(entry, limit) ? [name] : [];
    });
  }
}
