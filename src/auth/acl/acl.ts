/** One ACL file at work: which entry is in force for a user, and what it comes to for a client. */
import type { ChannelConfiguration } from "../../config/configuration.ts";
import { TopicHolders } from "../../topics/holder.ts";
import type { PublishRates } from "../publish_rates.ts";
import { AmqpRules } from "./amqp_rules.ts";
import { type ChannelsByName, type ClientRules, GrantedRules } from "./client_rules.ts";
import type { AclDocument, Role, UserEntry } from "./document.ts";
import { Grants, RoleGrants } from "./grants.ts";
import { Pattern, PatternIndex } from "./pattern.ts";
import type { AclContext } from "./read.ts";
import { atOnce, type Steps } from "../../platform/steps.ts";

/** A role of no more rules is compiled for its first client: a file may have one for every device. */
const FEW_RULES = 64;

export class Acl {
  readonly amqp: AmqpRules;
  readonly #channels: ChannelsByName;
  readonly #holders: TopicHolders<ChannelConfiguration>;
  /** Figures of everybody whose entry has none of its own. */
  readonly broadRates: PublishRates;
  readonly #exact = new Map<string, UserEntry>();
  /** Entries with a star. */
  readonly #open = new PatternIndex<UserEntry>();
  readonly #listeners = new Map<string, Acl>();

  private constructor(
    readonly document: AclDocument,
    aclContext: AclContext,
    private readonly roles: Map<Role, RoleGrants>,
  ) {
    this.amqp = new AmqpRules(document);
    this.#channels = channelsByName(aclContext.channels);
    this.#holders = new TopicHolders(
      aclContext.channels.flatMap((channel) =>
        channel.filters.map((filter) => [filter, channel] as const)
      ),
    );
    this.broadRates = broadRates(aclContext);
  }

  /** `document` was read against the same world without a finding. */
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

  /** The file as it reads for clients of one MQTT listener. */
  at(listener: string | undefined): Acl {
    return listener === undefined ? this : this.#listeners.get(listener) ?? this;
  }

  /** Every entry that matches, the one in force first, the others from most to least literal. */
  matching(user: string): readonly UserEntry[] {
    const { anonymous } = this.document;
    if (user === "" && anonymous !== undefined) return [anonymous];
    const exact = this.#exact.get(user);
    const open = [...this.#open.within(user, user)]
      .filter(({ pattern }) => pattern.matches(user))
      .sort((a, b) => b.pattern.literals - a.pattern.literals);
    return exact === undefined ? open : [exact, ...open];
  }

  /**
   * The entry that supplies everything; undefined for a user that none matches. A plain name
   * is as literal as anything that matches it, and a tie is no ACL file.
   */
  entry(user: string): UserEntry | undefined {
    return this.#exact.get(user) ?? this.matching(user)[0];
  }

  /** What the client may do; made at a CONNECT and after a reload, asked from then on. AMQP has no client id. */
  rules(user: string, clientId: string | undefined): ClientRules {
    const entry = this.entry(user);
    const roles = entry?.roles.map((role) => atOnce(this.#grantsOf(role)));
    const grants = roles && new Grants(roles, { user, clientId });
    return new GrantedRules(
      this.#channels,
      this.#holders,
      grants,
      this.rates(entry),
      this.document.narrows,
    );
  }

  /** Whether one user may take over the session that another has under this id. */
  shares(clientId: string): boolean {
    return this.document.sharedClientIds.some((pattern) => pattern.matches(clientId));
  }

  rates(entry: UserEntry | undefined): PublishRates {
    return entry?.limits ?? this.broadRates;
  }

  /**
   * Whether `client_ids:` of the entry in force lets the user have that id: the one in the CONNECT,
   * empty when the broker is to make one.
   */
  admits(user: string, clientId: string): boolean {
    const patterns = this.entry(user)?.clientIds;
    return patterns === undefined ||
      patterns.some((pattern) => clientIdMatches(pattern, user, clientId));
  }
}

/** A name that holds a star would open the pattern, so it is not put in and the pattern admits nothing. */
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
