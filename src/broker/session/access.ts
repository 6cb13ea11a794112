import type { AccessControl, ClientAccess } from "../../auth/acl/access.ts";
import type { ClientRules } from "../../auth/acl/client_rules.ts";
import type { PublishRates } from "../../auth/publish_rates.ts";
import type { Login } from "../../storage/contract.ts";
import type { Routes } from "../routes.ts";

/**
 * The permissions that the ACL file and its login give one session. A session that nothing can
 * limit has no such object.
 */
export class SessionAccess {
  readonly #client: ClientAccess;
  #wasListed: boolean;
  #version = -1;
  /** The ACL's answers by queue name. They are cached because a check takes several lookups. */
  #consumes: Map<string, boolean> | undefined;

  constructor(
    private readonly control: AccessControl,
    private readonly routes: Routes,
    user: string,
    clientId: string,
    login: Login | undefined,
  ) {
    this.#client = control.client(user, clientId, login?.listener, login);
    this.#wasListed = this.#isInAclFile;
  }

  get rules(): ClientRules {
    return this.#client.rules;
  }

  /** True if the ACL file listed the user earlier in this session, and no longer does. */
  get removed(): boolean {
    this.#wasListed ||= this.#isInAclFile;
    return this.#wasListed && !this.rules.listed;
  }

  /** Without a file everybody counts as listed, but a first file that omits a user removes nobody. */
  get #isInAclFile(): boolean {
    return this.control.acl !== undefined && this.rules.listed;
  }

  get rates(): PublishRates {
    return this.#client.rates;
  }

  mayReceive(topic: string): boolean {
    return this.rules.mayRead(topic, this.routes.holder(topic)?.name);
  }

  /** Like `mayReceive`, but also true while a back end has yet to decide. It asks nothing. */
  mightReceive(topic: string): boolean {
    const { rules } = this;
    const channel = this.routes.holder(topic)?.name;
    return rules.asked?.undecided(topic, channel) || rules.mayRead(topic, channel);
  }

  /** Call it when a message is kept from the session. It raises a problem if only a `channel` rule is missing. */
  refusedRead(topic: string, channel = this.channelOf(topic)): void {
    this.control.refusedRead(this.rules, topic, channel);
  }

  /** Like `refusedRead`, for a subscription. */
  refusedFilter(filter: string): void {
    this.control.refusedFilter(this.rules, filter);
  }

  /** Takes a topic that the session may not read. */
  lacksChannelRule(topic: string): boolean {
    const channel = this.channelOf(topic);
    return channel !== undefined && this.rules.missingRule?.(topic, channel, "read") !== undefined;
  }

  channelOf(topic: string): string | undefined {
    return this.routes.holder(topic)?.name;
  }

  mayConsume(queue: string): boolean {
    if (this.#version !== this.control.version) {
      this.#version = this.control.version;
      this.#consumes = undefined;
    }
    const consumes = this.#consumes ??= new Map();
    let may = consumes.get(queue);
    if (may === undefined) consumes.set(queue, may = this.rules.mayConsume(queue));
    return may;
  }
}
