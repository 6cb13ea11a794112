import type { Publisher } from "../../broker/publishing/publish.ts";
import type { AcceptedPublish } from "../publishing/publishing.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { takenOutsideAmqp } from "./destinations.ts";

/**
 * Decides whether a publish to the default exchange answers an MQTT request or is meant for a queue. Others
 * choose both names: a device its Response Topic, and any user the name of its queue. Neither may take what
 * is meant for the other.
 */
export class Replies {
  /** The users who have sent a queue something that was no answer. */
  readonly #senders = new WeakMap<AmqpQueue, Set<string | null>>();

  constructor(private readonly host: VirtualHost, private readonly publisher: Publisher) {}

  /** The Response Topic that a publish goes to; undefined if its key is the name of a queue. */
  topicOf({ message, user }: Pick<AcceptedPublish, "message" | "user">): string | undefined {
    const { host, publisher } = this;
    const named = host.responseTopics.answeredBy(user, message);
    if (named === undefined) return undefined;
    const { topic, requester: { reads } } = named;
    const { kind } = publisher.destinations.routes.route(topic);
    if (kind === "refused" || kind === "control") return undefined;
    const awaited = reads ?? takenOutsideAmqp(publisher, topic, "amqp");
    const queue = host.addressed(message.routingKey);
    if (queue === undefined) {
      return awaited || host.permissions.mayPublishTo(user, topic) ? topic : undefined;
    }
    const inUse = queue.declaredBy === user || this.#senders.get(queue)?.has(user);
    return awaited && !inUse && !host.permissions.mayShadow(queue, topic) ? topic : undefined;
  }

  /** Notes a publish that went to a queue, so that no later request turns that user's publishes away from it. */
  sentToQueue({ message, user }: Pick<AcceptedPublish, "message" | "user">): void {
    const { host } = this;
    const queue = host.permissions.hasAclFile ? host.addressed(message.routingKey) : undefined;
    if (queue === undefined) return;
    const senders = this.#senders.get(queue);
    if (senders?.has(user) || host.responseTopics.answeredBy(user, message) !== undefined) return;
    this.#senders.set(queue, (senders ?? new Set<string | null>()).add(user));
  }
}
