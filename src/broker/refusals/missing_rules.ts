import type { MissingChannelRule, TopicVerb } from "../../auth/acl/client_rules.ts";
import { type Doubt, doubt, type ProblemWarning, warning } from "../../platform/problem.ts";

const KIND = "missing_channel_rule";

const SHOWN_MS = 3_600_000;

/** Of one channel. The check prints all. */
const MOST_RULES = 3;

interface ChannelRefusals {
  lastAt: number;
  /** What was refused since the problem began. It only grows, since each new text is a message. */
  readonly verbs: Set<TopicVerb>;
  /** By role and filter. */
  readonly rules: Map<string, { readonly advice: string; lastAt: number }>;
}

/**
 * Remembers the channels that have refused a publish or a reader only because they took its topic from
 * a `topic` rule. All times are monotonic.
 */
export class MissingRules {
  readonly #channels = new Map<string, ChannelRefusals>();

  refused({ channel, role, refused, filter, text }: MissingChannelRule, now: number): void {
    let refusals = this.#channels.get(channel);
    if (refusals === undefined || now - refusals.lastAt >= SHOWN_MS) {
      this.#channels.set(channel, refusals = { lastAt: now, verbs: new Set(), rules: new Map() });
    }
    refusals.lastAt = now;
    refusals.verbs.add(refused);
    const { rules } = refusals;
    for (const [key, { lastAt }] of rules) if (now - lastAt >= SHOWN_MS) rules.delete(key);
    const key = `${role}\0${filter}`;
    const known = rules.get(key);
    if (known !== undefined) known.lastAt = now;
    else if (rules.size < MOST_RULES) {
      rules.set(key, { advice: `${text()} in role ${role}`, lastAt: now });
    }
  }

  *problems(now: number): Iterable<ProblemWarning> {
    for (const [channel, { lastAt, verbs, rules }] of this.#channels) {
      if (now - lastAt >= SHOWN_MS) continue;
      const what = [verbs.has("write") && "publishes", verbs.has("read") && "readers"];
      const cause =
        `Channel ${channel} has refused ${what.filter(Boolean).join(" and ")} in the last hour, ` +
        "because a topic rule of the ACL file does not grant a channel's topics";
      const needed = Array.from(rules.values(), ({ advice }) => advice).join(" and ");
      const more = rules.size < MOST_RULES ? "" : ". saguin --check-config prints any others";
      yield {
        ...warning(KIND, channel, `${cause}. saguin --check-config prints the rules to add`),
        aclText: `${cause}. They need ${needed}${more}`,
        alert: { atOnce: true },
      };
    }
  }

  /** A restart forgets the refusals, which must not resolve an alert before its hour is over. */
  doubts(channels: readonly { readonly name: string }[], uptimeMs: number): Doubt[] {
    return uptimeMs < SHOWN_MS ? channels.map(({ name }) => doubt(KIND, name)) : [];
  }
}
