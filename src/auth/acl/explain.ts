/** Lists a user's permissions, for `--acl` and the route `/v1/operations/acl`. */
import type { PublishRates } from "../publish_rates.ts";
import type { UserRecord } from "../users/user.ts";
import type { Acl } from "./acl.ts";
import { amqpHosts, amqpNames, amqpRuleWithheld } from "./amqp_rules.ts";
import type { Feature, Role, Rule, TopicRule, UserEntry, Verb } from "./file/document.ts";
import { channelRulesFor } from "./file/taken_topics.ts";
import {
  forEveryName,
  type Subject,
  substitute,
  usesClientId,
  withheld,
  type WithheldValue,
} from "./substitution.ts";

/** A rule with alternatives in braces gets one row for each alternative. */
export interface GrantRow {
  readonly role: string;
  readonly kind: "channel" | "topic" | "broker" | "amqp";
  /** What the rule applies to, for display: a filter, a pattern of AMQP names, or `sessions`. */
  readonly subject: string;
  readonly verbs: readonly string[];
  readonly denies: readonly (Feature | Verb)[];
}

/** A rule, as written, that is ignored because `%u` or `%c` cannot safely be replaced. */
export interface WithheldRow extends GrantRow {
  readonly because: WithheldValue;
}

/** The part of a `topic` rule that lies in a channel, and that no other rule of the user decides. */
export interface TakenRow {
  readonly role: string;
  /** The filter of the `topic` rule, filled in for the user. */
  readonly subject: string;
  readonly channel: string;
  /** The rule that would grant it, in YAML. */
  readonly add: string;
}

export type RunTimeUser = Pick<UserRecord, "roles" | "disabled" | "clientId">;

export interface AclExplanation {
  readonly user: string;
  readonly clientId: string | undefined;
  readonly runTime: RunTimeUser | undefined;
  readonly file: string;
  /** Undefined if no `users:` pattern matches the user. */
  readonly entry: UserEntry | undefined;
  /** The other matching entries, which have no effect. The most specific comes first. */
  readonly shadowed: readonly UserEntry[];
  readonly patterns: readonly string[];
  readonly grants: readonly GrantRow[];
  readonly withheld: readonly WithheldRow[];
  readonly taken: readonly TakenRow[];
  /** Undefined if no client id was given. */
  readonly clientIdAllowed: boolean | undefined;
  readonly rates: PublishRates;
  /** If any rule uses `%c`, the report warns that a client can choose any id. */
  readonly usesClientId: boolean;
}

/** @param runTime the run-time user of this name, whose roles replace those of the entry */
export function explain(
  acl: Acl,
  user: string,
  clientId: string | undefined,
  runTime?: RunTimeUser,
): AclExplanation {
  const [entry, ...shadowed] = acl.matching(user);
  const subject = { user, clientId };
  const grants: GrantRow[] = [];
  const held: WithheldRow[] = [];
  const roles = runTime?.roles ? acl.rolesNamed(runTime.roles) : entry?.roles;
  for (const { name, rules } of roles ?? []) {
    for (const rule of rules) {
      const because = whyWithheld(rule, subject);
      if (because === undefined) grants.push(...rows(name, rule, subject));
      else if (isDenial(rule) && because === "wildcard") {
        grants.push(...rule.filters.map((filter) => row(name, rule, forEveryName(filter))));
      } else held.push({ ...row(name, rule, written(rule)), because });
    }
  }
  return {
    user,
    clientId,
    runTime,
    file: acl.document.file,
    entry,
    shadowed,
    patterns: acl.document.entries.map(({ pattern }) => pattern.text),
    grants,
    withheld: held,
    taken: takenRows(acl, roles ?? [], subject),
    clientIdAllowed: clientId === undefined
      ? undefined
      : acl.admits(user, clientId) && (runTime?.clientId ?? clientId) === clientId,
    rates: acl.rates(entry),
    usesClientId: fileUsesClientId(acl),
  };
}

function takenRows({ holders }: Acl, roles: readonly Role[], subject: Subject): TakenRow[] {
  const holds = (rule: Rule) => whyWithheld(rule, subject) === undefined;
  const others = roles.flatMap(({ rules }) => rules)
    .filter((rule) => rule.kind === "channel" || rule.kind === "topic")
    .filter((rule) => (rule.kind === "channel" || rule.deny) && holds(rule))
    .map((rule) => ({ ...rule, filters: rule.filters.map((each) => substitute(each, subject)) }));
  const taken: TakenRow[] = [];
  for (const { name: role, rules } of roles) {
    for (const rule of rules) {
      if (rule.kind !== "topic" || rule.deny || !holds(rule)) continue;
      for (const written of rule.filters) {
        const filter = substitute(written, subject);
        for (const [channel, own] of channelRulesFor(filter, rule.verbs, holders, others)) {
          // Other users share the role, so the rule to add keeps `%u` and `%c`.
          const add = filter === written
            ? own
            : channelRulesFor(written, rule.verbs, holders).get(channel) ?? own;
          taken.push({ role, subject: filter, channel, add });
        }
      }
    }
  }
  return taken;
}

function isDenial(rule: Rule): rule is TopicRule & { deny: true } {
  return rule.kind === "topic" && rule.deny;
}

function whyWithheld(rule: Rule, subject: Subject): WithheldValue | undefined {
  if (rule.kind === "amqp") return amqpRuleWithheld(rule, subject.user) ? "wildcard" : undefined;
  return "filters" in rule ? withheld(rule.filters, subject) : undefined;
}

function fileUsesClientId({ document }: Acl): boolean {
  for (const { rules } of document.roles.values()) {
    if (rules.some((rule) => "filters" in rule && rule.filters.some(usesClientId))) return true;
  }
  return false;
}

function rows(role: string, rule: Rule, subject: Subject): GrantRow[] {
  if (rule.kind === "amqp") {
    const { user } = subject;
    return [row(role, rule, inHosts(amqpNames(rule, user), amqpHosts(rule, user)))];
  }
  if (!("filters" in rule) || rule.filters.length === 0) return [row(role, rule, written(rule))];
  return rule.filters.map((filter) => row(role, rule, named(rule, substitute(filter, subject))));
}

function row(role: string, rule: Rule, subject: string): GrantRow {
  const kind = rule.kind === "features" ? "broker" : rule.kind;
  if (isDenial(rule)) return { role, kind, subject, verbs: [], denies: rule.verbs };
  return rule.kind === "features"
    ? { role, kind, subject, verbs: [], denies: rule.denies }
    : { role, kind, subject, verbs: rule.verbs, denies: [] };
}

function written(rule: Rule): string {
  switch (rule.kind) {
    case "channel":
      return rule.written === undefined ? rule.channel : named(rule, rule.written);
    case "topic":
      return rule.written;
    case "amqp":
      return inHosts(rule.written, rule.vhost);
    case "broker":
      return rule.subject;
    case "features":
      return "features";
  }
}

function inHosts(names: string, vhost: string | undefined): string {
  return vhost === undefined ? names : `${names} (vhost ${vhost})`;
}

function named(rule: Rule, filter: string): string {
  return rule.kind === "channel" ? `${rule.channel} (${filter})` : filter;
}

/** Returns the JSON that `/v1/operations/acl` and `--acl --json` show for one user. */
export function explanationBody(explanation: AclExplanation) {
  const { user, file, entry, shadowed, patterns, grants, clientIdAllowed, runTime } = explanation;
  const matched = entry === undefined ? [] : [entry, ...shadowed];
  return {
    user,
    acl_file: file,
    pattern_applied: entry?.pattern.text ?? null,
    patterns_matched: matched.map(({ pattern }) => pattern.text),
    patterns_in_file: patterns,
    grants,
    grants_withheld: explanation.withheld.map(({ because: _, ...asWritten }) => asWritten),
    ...explanation.taken.length > 0 && { taken_by_channels: explanation.taken },
    client_id_allowed: clientIdAllowed ?? null,
    ...runTime && {
      run_time_user: {
        roles: runTime.roles,
        disabled: runTime.disabled,
        client_id: runTime.clientId ?? null,
      },
    },
  };
}

/** Without an ACL file no role is known, so a run-time user with a list of roles has no rights. */
export function bodyWithoutAcl(runTime: RunTimeUser | undefined) {
  return { acl_file: null, everything_allowed: !runTime?.roles };
}
