/** Works out which AMQP rights 0.9.0 gave without a rule to everybody who has roles. */
import { filterOf } from "../../amqp/crossing/names.ts";
import { CROSSING_EXCHANGE } from "../../amqp/exchanges/exchange.ts";
import { loginOf, userOf } from "../../amqp/owner.ts";
import type { Acl } from "../../auth/acl/acl.ts";
import { connects } from "../../auth/acl/amqp_rules.ts";
import type { Role } from "../../auth/acl/file/document.ts";
import { storedAmqpOwners } from "./amqp_owners.ts";
import type { UpgradeSite } from "./note.ts";
import { runTimeUsers } from "./site_data.ts";

/**
 * - `own names`: what it declares itself. The file has `amqp` rules, but none for this user.
 * - `every name`: every queue and exchange. The file has no `amqp` rule.
 * - `every topic`: also every topic through `amq.topic`. The user has no topic rule either.
 */
export type ImplicitRights = "own names" | "every name" | "every topic";

export interface RolesHolder {
  /** `entry` is one of `users`, and `owner` a name in the stored data that has no entry of its own. */
  readonly kind: "entry" | "owner" | "listener" | "run-time user" | "token";
  /** A user name or pattern, which is empty for `anonymous` and for tokens. */
  readonly name: string;
  readonly roles: readonly Role[];
  /** True if it can log in over AMQP, or if stored routes depend on its rights. */
  readonly usesAmqp: boolean;
  readonly had: ImplicitRights | undefined;
  /** The durable queues and exchanges that it has declared. */
  readonly declared: readonly string[];
}

export async function rolesHolders(site: UpgradeSite, acl: Acl): Promise<RolesHolder[]> {
  const { configuration } = site;
  const { document } = acl;
  const hasRule = ({ rules }: Role) => rules.some(({ kind }) => kind === "amqp");
  const ruled = new Set(document.roles.values().filter(hasRule).map(({ name }) => name));
  const runTime = configuration.auth?.users && await runTimeUsers(site);
  const { declared, bound } = await storedAmqpOwners(site);

  /** Returns the entry that decides for an owner, or else the name. A token's roles are unknown. */
  const deciderOf = (owner: string) => {
    const user = userOf(owner);
    if (loginOf(owner)?.rights?.roles) return undefined;
    if (runTime?.get(user)?.roles) return user;
    // Without the key `anonymous`, 0.9.0 gave clients without a name the entry of `*`.
    return acl.entry(user) ?? (user === "" ? acl.entry("*") : undefined) ?? user;
  };
  const declaredBy = Map.groupBy(declared, ({ owner }) => deciderOf(owner));
  // A binding to `amq.topic` whose user may not read its topics was suspended already.
  const routing = bound.filter(({ owner, exchange, key }) =>
    exchange !== CROSSING_EXCHANGE || !configuration.amqp!.crossing ||
    acl.rules(userOf(owner), undefined).maySubscribe(filterOf(key))
  );
  const routers = new Set(
    [...routing, ...declared.filter(({ passesOn }) => passesOn)].map((it) => deciderOf(it.owner)),
  );

  const holder = (
    kind: RolesHolder["kind"],
    name: string,
    roles: readonly Role[],
    decider?: ReturnType<typeof deciderOf>,
  ): RolesHolder => {
    const logsIn = kind !== "listener" && roles.some(connects);
    const usesAmqp = logsIn || decider !== undefined && routers.has(decider);
    const hadEveryTopic = kind === "entry" && logsIn && configuration.amqp!.crossing &&
      !roles.some(({ rules }) => rules.some((rule) => "filters" in rule));
    const had = !usesAmqp || roles.some(({ name }) => ruled.has(name))
      ? undefined
      : ruled.size > 0
      ? "own names"
      : hadEveryTopic
      ? "every topic"
      : "every name";
    const own = decider === undefined ? undefined : declaredBy.get(decider);
    return { kind, name, roles, usesAmqp, had, declared: own?.map(({ name }) => name) ?? [] };
  };

  const holders = document.entries.map((it) => holder("entry", it.pattern.text, it.roles, it));
  const { anonymous } = document;
  if (anonymous) holders.push(holder("entry", "", anonymous.roles, anonymous));
  for (const { entries, anonymous } of document.listeners.values()) {
    for (const { roles } of anonymous ? [...entries, anonymous] : entries) {
      holders.push(holder("listener", "", roles));
    }
  }
  for (const { name, roles } of runTime?.values() ?? []) {
    if (roles !== null) holders.push(holder("run-time user", name, acl.rolesNamed(roles), name));
  }
  if (configuration.auth?.jwt?.rolesClaim !== undefined) {
    for (const role of document.roles.values()) holders.push(holder("token", "", [role]));
  }
  // Only a file without any `amqp` rule gave rights to a name that it does not list.
  for (const name of ruled.size === 0 ? routers : []) {
    if (typeof name === "string" && !runTime?.get(name)?.roles) {
      holders.push(holder("owner", name, [], name));
    }
  }
  return holders;
}
