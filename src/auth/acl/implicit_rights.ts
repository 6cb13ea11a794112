/**
 * The AMQP rights that a user has because the ACL file lacks a rule. Removing a rule can make them grow, so
 * a reload caps them at the lowest level that the user has had since the start.
 */
import { Pattern, PatternIndex } from "./pattern.ts";
import type { AmqpRules } from "./amqp_rules.ts";
import type { AclDocument, UserEntry } from "./document.ts";

/** Each level includes the ones below it. */
export const Implicit = {
  /** The user has `amqp` rules, and gets only what they name. */
  Nothing: 0,
  /** Only other users have `amqp` rules. The user has the queues and exchanges that it declares. */
  OwnNames: 1,
  /** The file has no `amqp` rule. The user has every queue and exchange. */
  EveryName: 2,
  /** The user has no rule about topics either, and may bind every topic in `amq.topic`. */
  EveryTopic: 3,
} as const;
export type Implicit = typeof Implicit[keyof typeof Implicit];

interface CompiledAcl {
  readonly document: AclDocument;
  readonly amqp: AmqpRules;
  entry(user: string): UserEntry | undefined;
}

/** The highest level of implicit rights that each user of an earlier ACL file can still have. */
export class ImplicitLimits {
  /** The limits by the user's name or pattern, as `users:` spelled it. */
  readonly #byName = new Map<string, Implicit>();
  readonly #patterns = new PatternIndex<Pattern>();

  /** Returns the limit of a user. A user whom no earlier file knew has no limit. */
  of(user: string): Implicit {
    const exact = this.#byName.get(user);
    if (exact !== undefined) return exact;
    let best: Pattern | undefined;
    for (const pattern of this.#patterns.within(user, user)) {
      if (pattern.matches(user) && pattern.literals > (best?.literals ?? -1)) best = pattern;
    }
    return best === undefined ? Implicit.EveryTopic : this.#byName.get(best.text)!;
  }

  /** Lowers the limits to the levels of a file that is being replaced. */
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

  /** Returns the AMQP users and patterns that have fewer rights than a start with `acl` would give them. */
  limitedIn(acl: CompiledAcl): string[] {
    if (!acl.document.implicitAmqpRights) return [];
    return [...this.#byName].flatMap(([name, limit]) => {
      const entry = acl.entry(name);
      return entry !== undefined && acl.amqp.exceeds(entry, limit) ? [name] : [];
    });
  }
}
