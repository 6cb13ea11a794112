import { Pattern } from "../../auth/acl/pattern.ts";
import type { Log } from "../../platform/log/log.ts";
import type { BorrowedDelivery } from "./link.ts";

/**
 * Applies `broker.mqtt.single_identifier_for` to deliveries with several Subscription Identifiers.
 * Node-RED discards those, even if the identifiers are equal, but sorts a message without any by its
 * topic.
 *
 * A connection asks just before it encodes a PUBLISH. So the key holds for every source and for
 * resends, and changes nothing that is stored.
 */
export class SeveralIdentifiers {
  #patterns: readonly Pattern[] = [];
  #logged = false;

  constructor(private readonly log: Log) {}

  configure(patterns: readonly string[] = []): void {
    this.#patterns = patterns.map((text) => new Pattern(text));
  }

  names(clientId: string): boolean {
    return this.#patterns.some((pattern) => pattern.matches(clientId));
  }

  asSentTo(clientId: string, delivery: BorrowedDelivery): BorrowedDelivery {
    return this.names(clientId) ? { ...delivery, identifiers: [] } : delivery;
  }

  /** A client that discards such a message still acknowledges it, so this line is the only trace. */
  sent(clientId: string, topic: string): void {
    if (this.#logged) return;
    this.#logged = true;
    this.log.info(
      "sent a message with several Subscription Identifiers; if the client discards it, as " +
        "Node-RED does, list its id in broker.mqtt.single_identifier_for",
      { client: clientId, topic },
    );
  }
}
