import type { PublishRates } from "../publish_rates.ts";
import { type Acl, broadRates, channelsByName } from "./acl.ts";
import { TopicHolders } from "../../topics/holder.ts";
import type { Carried } from "../rights.ts";
import { Grants } from "./grants.ts";
import { LoginRules } from "./login_rules.ts";
import {
  type ChannelsByName,
  type ClientRules,
  EverythingAllowed,
  GrantedRules,
  type MissingChannelRule,
} from "./client_rules.ts";
import type { AclContext } from "./file/read.ts";
import { holdsToken } from "../identity.ts";
import type { Lapse } from "../login.ts";
import type { Login, LoginRights } from "../../storage/contract.ts";

/** Holds the broker's current ACL, and keeps each client's permissions up to date with it. */
export class AccessControl {
  #acl: Acl | undefined;
  #version = 0;
  #open: ClientRules;
  #channels: ChannelsByName;
  /** True if a login source is configured, so that logins can carry rights without an ACL file. */
  readonly hasSources: boolean;
  readonly #takesTokens: boolean;
  /** Adds a back end's decisions about topics to the rules of the ACL file. Its source sets it. */
  withQuestions: ((file: ClientRules, user: string, clientId: string) => ClientRules) | undefined;
  /** Adds the rights to Sparkplug certificates while there are such. Call `refresh` after a change. */
  withCertificates: ((rules: ClientRules) => ClientRules) | undefined;
  /** Is told when a reader is refused only for lack of a `channel` rule. The broker sets it. */
  onMissingRule: ((missing: MissingChannelRule) => void) | undefined;
  readonly #onReplaced: ((user?: string) => void)[] = [];

  /** `acl` is undefined without an `acl_file`. A client that has logged in may then do anything. */
  constructor(
    aclContext: AclContext & { readonly auth?: { readonly jwt?: unknown } },
    acl: Acl | undefined,
    /** Returns why an earlier MQTT login is no longer valid, or undefined if it still is. */
    readonly lapse: (login: Login) => Lapse | undefined = () => undefined,
    /** Returns the rights that a login has at this moment, if the ACL file alone does not decide. */
    readonly rightsOf: (user: string, login: Carried) => LoginRights | undefined = (_user, login) =>
      login.rights,
  ) {
    this.hasSources = aclContext.auth !== undefined;
    this.#takesTokens = aclContext.auth?.jwt !== undefined;
    this.#channels = channelsByName(aclContext.channels);
    this.#acl = acl;
    this.#open = everythingAllowed(aclContext);
  }

  /** Call it when `rules` keep a message from a reader. `channel` is undefined for an ordinary topic. */
  refusedRead(rules: ClientRules, topic: string, channel: string | undefined): void {
    const missing = channel === undefined ? undefined : rules.missingRule?.(topic, channel, "read");
    if (missing !== undefined) this.onMissingRule?.(missing);
  }

  /** Call it when `rules` refuse a subscription, or what stands for one. */
  refusedFilter(rules: ClientRules, filter: string): void {
    for (const missing of rules.missingRulesOfFilter?.(filter) ?? []) this.onMissingRule?.(missing);
  }

  /** Returns the name of a refused client as logs and lists may show it. A token is a secret. */
  shownName(sent: string): string {
    return this.#takesTokens && holdsToken(sent) ? "(a token)" : sent;
  }

  /** Call this after a reload, so that the rules without an ACL file cover the new channels. */
  setChannels(aclContext: AclContext): void {
    this.#open = everythingAllowed(aclContext);
    this.#channels = channelsByName(aclContext.channels);
    this.#version++;
  }

  /** These apply to every user for whom the ACL file sets no limits. */
  get broadRates(): PublishRates {
    return this.#open.rates;
  }

  get acl(): Acl | undefined {
    return this.#acl;
  }

  /** Increases whenever permissions may have changed, so that callers can invalidate caches. */
  get version(): number {
    return this.#version;
  }

  /** The new rules apply to every client, online or offline, from its next permission check. */
  replace(acl: Acl): void {
    this.#acl = acl;
    this.refresh();
  }

  /**
   * Makes every client's permissions follow a change, such as new roles of a run-time user.
   * @param user the only user whose permissions have changed, if there is only one
   */
  refresh(user?: string): void {
    this.#version++;
    for (const heard of this.#onReplaced) heard(user);
  }

  /** `heard` runs after each change, so that a delivery that lacked permission can try again. */
  onReplaced(heard: (user?: string) => void): void {
    this.#onReplaced.push(heard);
  }

  /** `clientId` is empty if the client sent none. */
  admits(user: string, clientId: string, listener?: string): boolean {
    return this.#acl === undefined || this.#acl.at(listener).admits(user, clientId);
  }

  /** The result is not cached, so avoid calling this for every message. */
  rules(
    user: string,
    clientId: string | undefined,
    listener?: string,
    login?: Carried,
  ): ClientRules {
    const rules = this.#rulesOfLogin(user, clientId, listener, login);
    return this.withCertificates?.(rules) ?? rules;
  }

  #rulesOfLogin(
    user: string,
    clientId: string | undefined,
    listener: string | undefined,
    login: Carried | undefined,
  ): ClientRules {
    const acl = this.#acl?.at(listener);
    const rights = login?.source && this.rightsOf(user, login);
    if (rights === undefined) return acl?.rules(user, clientId) ?? this.#open;
    if (rights.superuser) {
      return new EverythingAllowed(this.#channels, acl?.rates(acl.entry(user)) ?? this.broadRates);
    }
    const subject = { user, clientId };
    // Without an ACL file every role is unknown, and an unknown role grants nothing.
    const byRoles = acl?.rules(user, clientId, rights.roles) ??
      (rights.roles === undefined && !rights.asks ? this.#open : new GrantedRules(
        this.#channels,
        new TopicHolders([]),
        new Grants([], subject),
        this.broadRates,
        false,
      ));
    if (rights.asks) return this.withQuestions?.(byRoles, user, clientId ?? "") ?? byRoles;
    return rights.topics === undefined
      ? byRoles
      : new LoginRules(rights, subject, byRoles, this.#channels, acl !== undefined);
  }

  /** Returns false if the login may do everything, which only a first ACL file can alter. */
  limits(login: Carried | undefined): boolean {
    return this.#acl !== undefined || login?.source !== undefined;
  }

  client(user: string, clientId: string, listener?: string, login?: Carried): ClientAccess {
    return new ClientAccess(this, user, clientId, listener, login);
  }
}

/** One client's cached permissions. They are rebuilt at their first use after a change. */
export class ClientAccess {
  #rules: ClientRules;
  #version: number;

  constructor(
    private readonly control: AccessControl,
    readonly user: string,
    /** The broker has assigned it if the client sent none. */
    readonly clientId: string,
    private readonly listener?: string,
    private readonly login?: Carried,
  ) {
    this.#rules = control.rules(user, clientId, listener, login);
    this.#version = control.version;
  }

  get rules(): ClientRules {
    if (this.#version !== this.control.version) {
      this.#rules = this.control.rules(this.user, this.clientId, this.listener, this.login);
      this.#version = this.control.version;
    }
    return this.#rules;
  }

  get rates(): PublishRates {
    return this.rules.rates;
  }
}

function everythingAllowed(context: AclContext): ClientRules {
  return new EverythingAllowed(channelsByName(context.channels), broadRates(context));
}
