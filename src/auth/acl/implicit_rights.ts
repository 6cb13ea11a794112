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
   * By default, the user may use every queue and exchange. This level applies if the ACL file has
   * no `amqp:` rule.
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
 * Prevents a reload of the ACL file from raising any user's default AMQP permissions. It remembers
 * each user's lowest level since the broker started, and uses that level as an upper limit.
 */
export class ImplicitLimits {
  /**
   * The upper limit for each user's default AMQP permissions. The key is a user name or a pattern
   * from the `users:` section of the ACL file.
   */
  readonly #byName = new Map<string, Implicit>();
  readonly #patterns = new PatternIndex<Pattern>();

  /**
   * Returns the upper limit for the default AMQP permissions of `user`. A reload of the ACL file
   * must not raise these permissions, so the limit comes from earlier versions of the file. A user
   * who was in no earlier version gets the highest level.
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
   * reloaded ACL file `acl` gives them more default permissions than before, but such an increase
   * takes effect only after a restart.
   */
  limitedIn(acl: CompiledAcl): string[] {
    if (!acl.document.implicitAmqpRights) return [];
    return [...this.#byName].flatMap(([name, limit]) => {
      const entry = acl.entry(name);
      return entry !== undefined && acl.amqp.exceeds(entry, limit) ? [name] : [];
    });
  }
}
