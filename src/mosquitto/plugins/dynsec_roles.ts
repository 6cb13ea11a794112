/**
 * Makes roles of acl.yaml from the roles and groups of dynamic security, and chooses each client's.
 *
 * The roles of acl.yaml add up, whereas the plugin tries them in order. A client keeps each role and
 * group whose rules all hold for it. Of another one it gets the rules that do hold, as a role such as
 * `sensor-in-part`. What follows only from several together is a role such as `sensor+group-hall`.
 */
import { LONGEST_NAME_BYTES, MOST_ROLES } from "../../passwords/user_fault.ts";
import { visible } from "../../platform/text/visible.ts";
import { covers } from "../../topics/filter.ts";
import type { AclRoles } from "../roles.ts";
import type { DynsecClient, DynsecFile, DynsecGroup, DynsecRole } from "./dynsec_file.ts";
import {
  type DynsecRule,
  DynsecRules,
  type Fallback,
  type Permissions,
  type RuleDifference,
} from "./dynsec_rules.ts";
import { mayOverlap } from "./priorities.ts";

/** The roles that stand for a client's roles and groups, and what differs for such a client. */
interface Assignment {
  readonly roles: readonly string[];
  readonly differences: readonly RuleDifference[];
}

type TopicRules = Pick<Permissions, "write" | "read">;

interface Translated {
  readonly name: string;
  readonly permissions: Permissions;
  /** True if the order of its rules does not matter, among themselves or beside others. */
  readonly unordered: boolean;
}

/** A character takes at most three bytes, and a number may be appended to make a name unique. */
const LONGEST_ROLE_NAME = Math.floor(LONGEST_NAME_BYTES / 3) - 10;

export class DynsecRoles {
  /** True if some client was allowed a filter of which it may read only a part. */
  narrows = false;
  readonly rules: DynsecRules;
  readonly #translated = new Map<DynsecRole | DynsecGroup, Translated>();
  readonly #assignments = new Map<string, Assignment>();

  constructor(file: DynsecFile, private readonly acl: AclRoles, systemTopics: boolean) {
    this.rules = new DynsecRules(file, systemTopics);
    for (const role of file.roles) this.#translate(role, role.name, [role]);
    for (const group of file.groups) this.#translate(group, `group-${group.name}`, group.roles);
  }

  /** @param client a client, or one with an empty name for the anonymous clients */
  assign(client: Pick<DynsecClient, "name" | "roles" | "groups">, fallback?: Fallback): Assignment {
    const roles = [...client.roles, ...client.groups.flatMap((group) => group.roles)];
    const parts = [...client.roles, ...client.groups].map((each) => this.#translated.get(each)!);
    const user = this.rules.dependsOnName(roles, client.name, fallback) ? client.name : undefined;
    const key = JSON.stringify([
      parts.map(({ name }) => name),
      user,
      fallback?.map(({ at }) => at),
    ]);
    let assignment = this.#assignments.get(key);
    if (assignment === undefined) {
      const { roles: names, differences } = this.#combine(roles, parts, user, fallback);
      const sharing = this.rules.mayShare(roles, fallback !== undefined)
        ? []
        : this.acl.add("no-share", [{ broker: "features", deny: ["share"] }]);
      this.#assignments.set(key, assignment = { roles: [...names, ...sharing], differences });
    }
    return assignment;
  }

  #combine(
    roles: readonly DynsecRole[],
    parts: readonly Translated[],
    user: string | undefined,
    fallback: Fallback | undefined,
  ): Assignment {
    const names = parts.map(({ name }) => name);
    // Some room is left for the roles that deny features.
    const keepsNames = parts.length > 0 && parts.length < MOST_ROLES - 8;
    if (keepsNames && !fallback && !user?.startsWith("$") && parts.every((p) => p.unordered)) {
      return { roles: names, differences: [] };
    }
    const permissions = this.rules.of(roles, user, fallback);
    const { differences, narrows } = permissions;
    this.narrows ||= narrows;
    const kept: string[] = [];
    const given: TopicRules[] = [];
    for (const { name, permissions: own } of keepsNames && user === undefined ? parts : []) {
      const holding = byVerb((verb) => own[verb].filter((rule) => holds(rule, permissions[verb])));
      if (count(holding) === count(own)) kept.push(name);
      else if (count(holding) > 0) kept.push(this.#name(`${name}-in-part`, holding));
      given.push(holding);
    }
    const rest = byVerb((verb) => missing(permissions[verb], given.flatMap((each) => each[verb])));
    if (count(rest) === 0 && kept.length > 0) return { roles: kept, differences };
    const wanted = [...names, ...fallback ? ["acl_file"] : []].join("+") || "default-access";
    return { roles: [...kept, this.#name(wanted, rest)], differences };
  }

  #translate(of: DynsecRole | DynsecGroup, wanted: string, roles: readonly DynsecRole[]): void {
    const permissions = this.rules.of(roles);
    const unordered = !permissions.narrows && permissions.differences.length === 0 &&
      [...permissions.write, ...permissions.read].every(({ allow }) => allow) &&
      roles.every(({ wildcards, acls }) => wildcards && acls.every(({ allow }) => allow));
    this.#translated.set(of, { name: this.#name(wanted, permissions), permissions, unordered });
  }

  #name(wanted: string, { write, read }: TopicRules): string {
    const rules = new Map<string, { topic: string; allow?: string[]; deny?: string[] }>();
    for (const [verb, list] of [["read", read], ["write", write]] as const) {
      for (const { filter, allow } of list) {
        const verdict = allow ? "allow" : "deny";
        const verbs = new Set(rules.get(verdict + filter)?.[verdict]).add(verb);
        rules.set(verdict + filter, { topic: filter, [verdict]: [...verbs] });
      }
    }
    const name = visible(wanted).slice(0, LONGEST_ROLE_NAME).toWellFormed();
    return this.acl.define(name, [...rules.values()]);
  }
}

function byVerb(rulesOf: (verb: keyof TopicRules) => readonly DynsecRule[]): TopicRules {
  return { write: rulesOf("write"), read: rulesOf("read") };
}

function count({ write, read }: TopicRules): number {
  return write.length + read.length;
}

/** Returns true if adding `rule` to `rules`, in which a deny wins, surely changes nothing. */
function holds(rule: DynsecRule, rules: readonly DynsecRule[]): boolean {
  return isImplied(rule, rules) || (!rule.allow && !touchesAllowed(rule, rules));
}

/** Returns those of `rules` that have an effect and do not follow from the `given` ones. */
function missing(rules: readonly DynsecRule[], given: readonly DynsecRule[]): DynsecRule[] {
  return rules.filter((rule) =>
    !isImplied(rule, given) && (rule.allow || touchesAllowed(rule, rules))
  );
}

function isImplied({ allow, filter }: DynsecRule, rules: readonly DynsecRule[]): boolean {
  return rules.some((rule) =>
    rule.allow === allow && covers(rule.filter, filter) &&
    (!allow || !reachesReserved(filter) || reachesReserved(rule.filter))
  );
}

function touchesAllowed({ filter }: DynsecRule, rules: readonly DynsecRule[]): boolean {
  return rules.some((rule) =>
    rule.allow &&
    (mayOverlap(rule.filter, filter) || (filter.startsWith("$") && reachesReserved(rule.filter)))
  );
}

/** Returns true if a client can make the filter match topics that begin with `$`, by its id. */
function reachesReserved(filter: string): boolean {
  return filter.startsWith("%c");
}
