/**
 * A small model of how mosquitto's dynamic security plugin decides, and a generator of its files.
 * `tests/interop/moving/dynsec_test.ts` holds the model of version 2.0 to the real plugin.
 */
import * as fc from "fast-check";
import { hashPasswordRepeatably, writeHash } from "../../src/passwords/hash.ts";

export const TOPICS = ["a", "a/b", "a/ann", "a/id", "a/b/c", "b", "b/b", "ann/b", "id/b", "$x/b"];
export const FILTERS = ["#", "+", "+/b", "a/#", "a/+", "a/b/#", "b/#", "+/+/c", "$x/#", ...TOPICS];
const PATTERNS = ["a/%u", "a/%c", "%u/#", "%c/b"];
export const NAMES = ["ann", "bob", "b", "$x", "cy", "di"];

/** Every generated client has the password `secret`. */
const [, , iterations, salt, password] = writeHash(
  hashPasswordRepeatably(new TextEncoder().encode("secret"), ""),
).split("$");
export const SECRET = { iterations: Number(iterations), salt, password };

const priority = fc.integer({ min: -1, max: 1 });
const mostly = fc.constantFrom(true, true, false);
const ROLES = ["r1", "R2", "r3", "r4"];

function ranked<K extends string>(key: K, names: string[]) {
  return fc.uniqueArray(fc.tuple(fc.constantFrom(...names), priority), {
    selector: ([name]) => name,
    maxLength: 3,
  }).map((all) =>
    all.map(([name, priority]) => ({ ...{ [key]: name } as Record<K, string>, priority }))
  );
}

export function dynsecFiles(newer: boolean) {
  const acl = fc.record(
    {
      acltype: fc.constantFrom(
        "publishClientSend",
        "publishClientReceive",
        "subscribePattern",
        "subscribePattern",
        "subscribeLiteral",
      ),
      topic: fc.oneof(
        { arbitrary: fc.constantFrom(...FILTERS.slice(0, 12)), weight: newer ? 3 : 30 },
        { arbitrary: fc.constantFrom(...PATTERNS), weight: 1 },
      ),
      allow: mostly,
      priority,
    },
    { noNullPrototype: true },
  );
  const role = (rolename: string) =>
    fc.record({
      acls: fc.uniqueArray(acl, { selector: (each) => each.acltype + each.topic, maxLength: 7 }),
      wildcards: fc.integer({ min: 0, max: 9 }),
    }).map(({ acls, wildcards }) => (
      { rolename, acls, allowwildcardsubs: newer ? wildcards < 9 : undefined }
    ));
  const group = (groupname: string) =>
    fc.record({ roles: ranked("rolename", ROLES), clients: ranked("username", NAMES) })
      .map((fields) => ({ groupname, ...fields }));
  const client = (username: string) =>
    ranked("rolename", ROLES).map((roles) => ({ username, roles, ...SECRET }));
  return fc.record({
    defaultACLAccess: fc.record({
      publishClientSend: mostly.map((often) => !often),
      publishClientReceive: mostly,
      subscribe: mostly.map((often) => !often),
      unsubscribe: fc.constant(true),
    }),
    roles: fc.tuple(...ROLES.map(role)),
    groups: fc.tuple(group("g2"), group("g1")),
    clients: fc.tuple(...NAMES.map(client)),
    anonymousGroup: fc.constantFrom("g1", undefined),
  });
}

export type GeneratedFile = ReturnType<typeof dynsecFiles> extends fc.Arbitrary<infer T> ? T
  : never;

export class DynsecModel {
  readonly #roles: GeneratedFile["roles"];
  readonly #newer: boolean;

  /** @param user the user name, or an empty one for an anonymous client */
  constructor(
    private readonly file: GeneratedFile,
    private readonly user: string,
    private readonly clientId: string,
  ) {
    this.#newer = file.roles[0].allowwildcardsubs !== undefined;
    const inOrder = <T extends { priority: number }>(all: T[], name: (each: T) => string) =>
      all.toSorted((a, b) => b.priority - a.priority || (name(a) < name(b) ? -1 : 1));
    const groups = file.groups.flatMap((group) => {
      const member = user === ""
        ? group.groupname === file.anonymousGroup && { priority: 0 }
        : group.clients.find(({ username }) => username === user);
      return member ? { ...group, priority: member.priority } : [];
    });
    this.#roles = [
      file.clients.find(({ username }) => username === user)?.roles ?? [],
      ...inOrder(groups, ({ groupname }) => groupname).map(({ roles }) => roles),
    ].flatMap((roles) => inOrder(roles, ({ rolename }) => rolename))
      .map(({ rolename }) => file.roles.find((role) => role.rolename === rolename)!);
  }

  may(type: "publishClientSend" | "publishClientReceive", topic: string): boolean {
    const rule = this.#roles.flatMap((role) => rulesOf(role, type))
      .find((rule) => this.#includes(rule.topic, topic, true));
    return rule?.allow ?? this.file.defaultACLAccess[type];
  }

  maySubscribe(filter: string): boolean {
    for (const role of this.#roles) {
      if (role.allowwildcardsubs === false && /[+#]/.test(filter)) return false;
      const rule = rulesOf(role, "subscribeLiteral").find(({ topic }) => topic === filter) ??
        rulesOf(role, "subscribePattern")
          .find(({ topic }) => this.#includes(topic, filter, this.#newer));
      if (rule !== undefined) return rule.allow;
    }
    return this.file.defaultACLAccess.subscribe;
  }

  /** Returns true if a subscription to `filter` is accepted and brings the messages of `topic`. */
  gets(filter: string, topic: string): boolean {
    return this.#includes(filter, topic, true, false) && this.maySubscribe(filter) &&
      this.may("publishClientReceive", topic);
  }

  #includes(rule: string, asked: string, dollarApart: boolean, substitutes = this.#newer): boolean {
    if (dollarApart && rule.startsWith("$") !== asked.startsWith("$")) return false;
    const levels = asked.split("/");
    for (const [i, level] of rule.split("/").entries()) {
      if (level === "#") return true;
      if (levels[i] === undefined || levels[i] === "#") return false;
      const names: Record<string, string> = { "%u": this.user, "%c": this.clientId };
      if (level !== "+" && levels[i] !== ((substitutes ? names[level] : level) ?? level)) {
        return false;
      }
    }
    return levels.length === rule.split("/").length;
  }
}

function rulesOf({ acls }: GeneratedFile["roles"][number], type: string) {
  return acls.filter(({ acltype }) => acltype === type).sort((a, b) => b.priority - a.priority);
}
