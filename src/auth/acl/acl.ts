/** A compiled ACL file, which finds a user's entry and builds each client's rules. */
import type { ChannelConfiguration } from "../../config/configuration.ts";
import { holdersOf, type TopicHolders } from "../../topics/holder.ts";
import type { PublishRates } from "../publish_rates.ts";
import { AmqpRules } from "./amqp_rules.ts";
import { type ChannelsByName, type ClientRules, GrantedRules } from "./client_rules.ts";
import type { AclDocument, Role, UserEntry } from "./file/document.ts";
import { Grants, RoleGrants } from "./grants.ts";
import { Pattern, PatternIndex } from "./pattern.ts";
import type { AclContext } from "./file/read.ts";
import { atOnce, type Steps } from "../../platform/async/steps.ts";

/**
 * A role with at most this many rules is compiled when a client first needs it. This keeps loading
 * fast for an ACL file that has one small role for every device.
 */
const FEW_RULES = 64;

export class Acl {
  readonly amqp: AmqpRules;
  readonly #channels: ChannelsByName;
  readonly holders: TopicHolders<ChannelConfiguration>;
  /** These apply to every user for whom the ACL file sets no limits. */
  readonly broadRates: PublishRates;
  readonly #exact = new Map<string, UserEntry>();
  /** The `users:` entries whose name contains `*`. */
  readonly #open = new PatternIndex<UserEntry>();
  readonly #listeners = new Map<string, Acl>();

  private constructor(
    readonly document: AclDocument,
    aclContext: AclContext,
    private readonly roles: Map<Role, RoleGrants>,
  ) {
    this.amqp = new AmqpRules(document, "auth" in aclContext);
    this.#channels = channelsByName(aclContext.channels);
    this.holders = holdersOf(aclContext.channels);
    this.broadRates = broadRates(aclContext);
  }

  /** `document` must have passed validation against this configuration. */
  static *compile(
    document: AclDocument,
    aclContext: AclContext,
    roles = new Map<Role, RoleGrants>(),
  ): Steps<Acl> {
    const acl = new Acl(document, aclContext, roles);
    for (const entry of document.entries) {
      const { pattern } = entry;
      if (pattern.exact) acl.#exact.set(pattern.text, entry);
      else acl.#open.add(pattern.beginning, pattern.end, entry);
      yield;
    }
    for (const role of [...document.roles.values(), ...document.anonymous?.roles ?? []]) {
      if (role.rules.length > FEW_RULES) yield* acl.#grantsOf(role);
    }
    for (const [name, assignments] of document.listeners) {
      const own = { ...document, ...assignments, listeners: new Map() };
      acl.#listeners.set(name, yield* Acl.compile(own, aclContext, roles));
    }
    return acl;
  }

  *#grantsOf(role: Role): Steps<RoleGrants> {
    let grants = this.roles.get(role);
    if (grants === undefined) {
      this.roles.set(role, grants = new RoleGrants(role.name));
      for (const rule of role.rules) yield grants.add(rule);
    }
    return grants;
  }

  at(listener: string | undefined): Acl {
    return listener === undefined ? this : this.#listeners.get(listener) ?? this;
  }

  /** Returns the matching entries, the most specific first. Only the first takes effect. */
  matching(user: string): readonly UserEntry[] {
    const { anonymous } = this.document;
    if (user === "") return anonymous === undefined ? [] : [anonymous];
    const exact = this.#exact.get(user);
    const open = [...this.#open.within(user, user)]
      .filter(({ pattern }) => pattern.matches(user))
      .sort((a, b) => b.pattern.literals - a.pattern.literals);
    return exact === undefined ? open : [exact, ...open];
  }

  /**
   * Returns undefined if no entry matches. An exact name wins over a pattern. Two equally specific
   * patterns cannot both match, because validation rejects such a file.
   */
  entry(user: string): UserEntry | undefined {
    return this.#exact.get(user) ?? this.matching(user)[0];
  }

  /** A name that the file does not have gives nothing. */
  rolesNamed(names: readonly string[]): Role[] {
    return [...new Set(names)].flatMap((name) => this.document.roles.get(name) ?? []);
  }

  /** `clientId` is undefined for AMQP. `named` are the roles that the login carries, if any. */
  rules(user: string, clientId: string | undefined, named?: readonly string[]): ClientRules {
    const entry = this.entry(user);
    const roles = (named ? this.rolesNamed(named) : entry?.roles)
      ?.map((role) => atOnce(this.#grantsOf(role)));
    const grants = roles && new Grants(roles, { user, clientId });
    return new GrantedRules(
      this.#channels,
      this.holders,
      grants,
      this.rates(entry),
      this.document.narrows,
    );
  }

  /** A user who connects with a shared client id may take over another user's session. */
  shares(clientId: string): boolean {
    return this.document.sharedClientIds.some((pattern) => pattern.matches(clientId));
  }

  rates(entry: UserEntry | undefined): PublishRates {
    return entry?.limits ?? this.broadRates;
  }

  /** `clientId` is empty if the client asks the broker to assign one. */
  admits(user: string, clientId: string): boolean {
    const patterns = this.entry(user)?.clientIds;
    return patterns === undefined ||
      patterns.some((pattern) => clientIdMatches(pattern, user, clientId));
  }
}

/** A user name with `*` never matches `%u`, because that `*` would act as a wildcard. */
function clientIdMatches(pattern: string, user: string, clientId: string): boolean {
  if (!pattern.includes("%u")) return new Pattern(pattern).matches(clientId);
  if (user.includes("*")) return false;
  return new Pattern(pattern.replaceAll("%u", () => user)).matches(clientId);
}

export function channelsByName(channels: readonly ChannelConfiguration[]): ChannelsByName {
  return new Map(channels.map((channel) => [channel.name, channel]));
}

export function broadRates({ limits }: AclContext): PublishRates {
  return { messagesPerSecond: limits.publishRate, bytesPerSecond: limits.publishBytes };
}
