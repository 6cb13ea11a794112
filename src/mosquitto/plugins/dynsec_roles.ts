/**
 * Makes roles of acl.yaml from the roles and groups of dynamic security, and chooses each client's.
 *
 * The roles of acl.yaml add up, whereas the plugin tries them in order. A client keeps the names of
 * its roles and groups if that comes to the same. Otherwise it gets one role that stands for all of
 * them, with a name such as `sensor+group-hall`.
 */
import { LONGEST_NAME_BYTES, MOST_ROLES } from "../../auth/users/user.ts";
import { plain } from "../../config/finding.ts";
import type { AclRoles } from "../roles.ts";
import type { DynsecClient, DynsecFile, DynsecGroup, DynsecRole } from "./dynsec_file.ts";
import {
  type Difference,
  type DynsecRule,
  DynsecRules,
  type Fallback,
  type Permissions,
} from "./dynsec_rules.ts";
import { isCovered, mayOverlap } from "./priorities.ts";

/** The roles that stand for a client's roles and groups, and what differs for such a client. */
export interface Assignment {
  readonly roles: readonly string[];
  readonly differences: readonly Difference[];
}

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
    const addsUp = (verb: "write" | "read") =>
      isSame(permissions[verb], parts.flatMap((part) => part.permissions[verb]));
    if (keepsNames && user === undefined && addsUp("write") && addsUp("read")) {
      return { roles: names, differences };
    }
    const wanted = [...names, ...fallback ? ["acl_file"] : []].join("+") || "default-access";
    return { roles: [this.#name(wanted, permissions)], differences };
  }

  #translate(of: DynsecRole | DynsecGroup, wanted: string, roles: readonly DynsecRole[]): void {
    const permissions = this.rules.of(roles);
    const unordered = !permissions.narrows && permissions.differences.length === 0 &&
      [...permissions.write, ...permissions.read].every(({ allow }) => allow) &&
      roles.every(({ wildcards, acls }) => wildcards && acls.every(({ allow }) => allow));
    this.#translated.set(of, { name: this.#name(wanted, permissions), permissions, unordered });
  }

  #name(wanted: string, { write, read }: Permissions): string {
    const rules = new Map<string, { topic: string; allow?: string[]; deny?: string[] }>();
    for (const [verb, list] of [["read", read], ["write", write]] as const) {
      for (const { filter, allow } of list) {
        const verdict = allow ? "allow" : "deny";
        const verbs = new Set(rules.get(verdict + filter)?.[verdict]).add(verb);
        rules.set(verdict + filter, { topic: filter, [verdict]: [...verbs] });
      }
    }
    const name = plain(wanted).slice(0, LONGEST_ROLE_NAME).toWellFormed();
    return this.acl.define(name, [...rules.values()]);
  }
}

/** Returns true if two sets of rules, in which a deny wins, surely allow the same topics. */
function isSame(a: readonly DynsecRule[], b: readonly DynsecRule[]): boolean {
  return isWithin(a, b) && isWithin(b, a);
}

function isWithin(part: readonly DynsecRule[], whole: readonly DynsecRule[]): boolean {
  const split = (rules: readonly DynsecRule[]) =>
    [true, false].map((wanted) => rules.filter(({ allow }) => allow === wanted));
  const [[allowed, denied], [allowedThere, deniedThere]] = [split(part), split(whole)];
  return allowed.every(({ filter }) => isCovered(filter, allowedThere)) &&
    deniedThere.every(({ filter }) =>
      isCovered(filter, denied) || !allowed.some((rule) => mayOverlap(rule.filter, filter))
    );
}
