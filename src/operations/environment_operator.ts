/**
 * The operator of `SAGUIN_USER`. The same login serves MQTT, so it sees the topic tree and a topic's
 * messages as far as it may read them there, without a scope and without `actions`.
 */
import type { ClientRules } from "../auth/acl/client_rules.ts";
import type { Credentials } from "../auth/credentials.ts";
import { MESSAGES, scopeCovers } from "../auth/scopes.ts";
import type { Configuration } from "../config/configuration.ts";
import { ENVIRONMENT_LOGIN } from "../config/table/key.ts";
import { HttpError, type HttpRequest } from "../listeners/http/message.ts";
import type { Caller } from "./access.ts";
import { PAYLOAD_SCOPE } from "./actions.ts";
import type { OperationsCore } from "./core.ts";

export class EnvironmentOperator {
  /** @param hidesPayloads true if `actions: false` is written */
  constructor(
    private readonly broker: OperationsCore,
    private readonly configuration: Configuration,
    private readonly credentials: () => Credentials,
    private readonly hidesPayloads: boolean,
  ) {}

  /**
   * Returns the caller with the topics that it may see.
   * @throws HttpError if the request asks for others
   */
  admit(request: HttpRequest, caller: Caller): Caller {
    const { actions } = this.configuration.operations!;
    const logins = this.#rules(caller.name);
    const reads = (topic: string) => logins.some((rules) => this.#readsTopic(rules, topic));
    if (this.hidesPayloads) return caller;
    // The records of a channel have many topics, so that route decides on each.
    const ofOneTopic = scopeCovers(MESSAGES, request.path) &&
      request.path !== `${MESSAGES}/channel`;
    if (ofOneTopic && !reads(request.query.get("topic") ?? "")) {
      throw new HttpError(403, "SAGUIN_USER may not read this topic over MQTT");
    }
    // `actions: true` shows the whole tree to every operator with the scope `all`.
    const wholeTree = actions && request.path === PAYLOAD_SCOPE;
    return wholeTree ? caller : { ...caller, reads };
  }

  /** Returns the login's rights at each MQTT listener where its password is enough. */
  #rules(user: string): ClientRules[] {
    const { listeners } = this.credentials();
    return this.configuration.mqtt.listeners.filter((listener) =>
      listeners.get(listener.name)!.passwords?.file === ENVIRONMENT_LOGIN &&
      (listener.kind === "unix" || !listener.tls?.requireCertificate)
    ).map(({ name }) => this.broker.access.rules(user, undefined, name));
  }

  #readsTopic(rules: ClientRules, topic: string): boolean {
    const channel = this.broker.routes.holder(topic);
    return channel?.kind === "queue"
      ? rules.mayConsume(channel.name)
      : rules.mayRead(topic, channel?.name);
  }
}
