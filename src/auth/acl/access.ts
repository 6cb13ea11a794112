/**
 * Holds the current ACL, and keeps each client's permissions up to date when the ACL file is
 * reloaded.
 */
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
} from "./client_rules.ts";
import { ImplicitLimits } from "./implicit_rights.ts";
import type { AclContext } from "./read.ts";
import { holdsToken } from "../identity.ts";
import type { Lapse } from "../login.ts";
import type { Login, LoginRights } from "../../storage/contract.ts";

/** The broker's current permissions. There is one instance for the whole broker. */
export class AccessControl {
  readonly implicitLimits = new ImplicitLimits();
  #acl: Acl | undefined;
  #version = 0;
  #open: ClientRules;
  #channels: ChannelsByName;
  /** True if a login source is configured, so that logins can carry rights without an ACL file. */
  readonly hasSources: boolean;
  readonly #takesTokens: boolean;
  /** Adds a back end's decisions about topics to the rules of the ACL file. Its source sets it. */
  withQuestions: ((file: ClientRules, user: string, clientId: string) => ClientRules) | undefined;
  readonly #onReplaced: ((user?: string) => void)[] = [];

  /**
   * @param acl the compiled ACL file, or undefined if no `acl_file` is configured. In that case,
   *   every client that has logged in may do everything.
   */
  constructor(
    aclContext: AclContext & { readonly auth?: { readonly jwt?: unknown } },
    acl: Acl | undefined,
    /**
     * Checks an earlier MQTT login against the current passwords and certificates. Returns why the
     * login is no longer valid, or undefined if it still is.
     */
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

  /** Returns the name of a refused client as logs and lists may show it. A token is a secret. */
  shownName(sent: string): string {
    return this.#takesTokens && holdsToken(sent) ? "(a token)" : sent;
  }

  /**
   * Rebuilds the "allow everything" permissions, which apply when there is no ACL file. Call it
   * after a configuration reload, so that they cover newly configured groups of topics (channels).
   */
  setChannels(aclContext: AclContext): void {
    this.#open = everythingAllowed(aclContext);
    this.#channels = channelsByName(aclContext.channels);
    this.#version++;
  }

  /**
   * The broker-wide publish rate limits. They apply to every user for whom the ACL file sets no
   * limits.
   */
  get broadRates(): PublishRates {
    return this.#open.rates;
  }

  get acl(): Acl | undefined {
    return this.#acl;
  }

  /**
   * A number that increases each time the ACL file is reloaded, so that callers can invalidate
   * cached permission checks.
   */
  get version(): number {
    return this.#version;
  }

  /**
   * Replaces the ACL after a reload. The new rules apply to every client, online or offline, from
   * its next permission check.
   */
  replace(acl: Acl): void {
    if (this.#acl !== undefined) this.implicitLimits.record(this.#acl);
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

  /**
   * Registers a callback that runs after every reload of the ACL file. For example, a delivery that
   * stopped for lack of permission can use it to try again.
   */
  onReplaced(heard: (user?: string) => void): void {
    this.#onReplaced.push(heard);
  }

  /**
   * Whether the ACL allows `user` to connect with this MQTT client id. The id is empty if the
   * client sent none.
   */
  admits(user: string, clientId: string, listener?: string): boolean {
    return this.#acl === undefined || this.#acl.at(listener).admits(user, clientId);
  }

  /**
   * Builds a client's permissions from the current ACL. The result is not cached, so avoid calling
   * this for every message.
   */
  rules(
    user: string,
    clientId: string | undefined,
    listener?: string,
    login?: Carried,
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

  /** Returns false if the login may do everything, and no later change can alter that. */
  limits(login: Carried | undefined): boolean {
    return this.#acl !== undefined || login?.source !== undefined;
  }

  client(user: string, clientId: string, listener?: string, login?: Carried): ClientAccess {
    return new ClientAccess(this, user, clientId, listener, login);
  }
}

/**
 * One client's cached permissions. They are rebuilt at their first use after the ACL file was
 * reloaded.
 */
export class ClientAccess {
  #rules: ClientRules;
  #version: number;

  constructor(
    private readonly control: AccessControl,
    readonly user: string,
    /** The client id in use. The broker has assigned it if the client sent none. */
    readonly clientId: string,
    /** The name of the MQTT listener that the client connected to. */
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

/** Returns the rules of every client of a broker that has no ACL file. */
function everythingAllowed(context: AclContext): ClientRules {
  return new EverythingAllowed(channelsByName(context.channels), broadRates(context));
}
