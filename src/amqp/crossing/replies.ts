import type { Publisher } from "../../broker/publishing/publish.ts";
import { reportWithheld } from "../exchanges/route_guard.ts";
import { bodyBytes } from "../message.ts";
import type { AcceptedPublish } from "../publishing/publishing.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { takenOutsideAmqp } from "./destinations.ts";
import type { ResponseTopic } from "./response_topics.ts";
import { accountOfOwner, isOwn } from "../owner.ts";

type Sent = Pick<AcceptedPublish, "message" | "user">;

/**
 * Decides where an AMQP publish to the default exchange goes. It is either the answer to an MQTT
 * request, or a message for an AMQP queue. The routing key is not enough to decide, because a
 * Response Topic and a queue can have the same name.
 */
export class Replies {
  /**
   * For each AMQP queue, the users who have sent ordinary messages to it through the default
   * exchange. This record protects their messages from theft.
   *
   * Suppose that a service sends messages to the queue `orders.new`. An MQTT client then sends the
   * service a request with the Response Topic `orders/new`. The service's next messages to the
   * queue would look like replies, and could go to that client. So a message from a recorded user
   * counts as a reply only if it has the request's correlation id.
   */
  readonly #senders = new WeakMap<AmqpQueue, Set<string | null>>();

  constructor(private readonly host: VirtualHost, private readonly publisher: Publisher) {}

  /** Returns the Response Topic if the publish answers an MQTT request, and otherwise undefined. */
  topicOf(publish: Sent): string | undefined {
    const { host, publisher } = this;
    const { message, user } = publish;
    const named = host.responseTopics.answeredBy(user, message);
    if (named === undefined) return undefined;
    const { topic, requester: { reads }, restoredKey } = named;
    const { kind } = publisher.destinations.routes.route(topic);
    if (kind === "refused" || kind === "control") return undefined;
    // A device chose the topic, so a missing right must not close the channel of the AMQP user.
    if (!host.permissions.mayPublishTo(user, topic, bodyBytes(message) === 0)) return undefined;
    const queue = host.addressed(message.routingKey);
    if (queue === undefined && restoredKey === undefined) return topic;
    if (!(reads ?? takenOutsideAmqp(publisher, topic))) return undefined;
    return queue === undefined || this.#bypasses(queue, named, publish) ? topic : undefined;
  }

  /** When `queue` and a Response Topic have the same name, returns true if the topic wins. */
  #bypasses(queue: AmqpQueue, { topic, restoredKey }: ResponseTopic, { message, user }: Sent) {
    const { permissions, responseTopics } = this.host;
    if (isOwn(queue.declaredBy, user) || permissions.mayShadow(queue, topic)) {
      return false;
    }
    // A restored request may have come by AMQP, and this may be the reply queue of its sender.
    if (restoredKey !== undefined && permissions.writesKey(queue.declaredBy, restoredKey, false)) {
      return false;
    }
    if (responseTopics.isCorrelated(message)) return true;
    // An answer without the correlation id looks like any other message, so the ACL file decides.
    return !this.#senders.get(queue)?.has(accountOfOwner(user)) && permissions.namesBranchOf(topic);
  }

  /**
   * For a publish that was not forwarded to MQTT: records the sender of an ordinary message in
   * `#senders`, or reports a reply that the ACL blocked.
   */
  stayedInAmqp({ message, user }: Sent): void {
    const { host } = this;
    if (!host.permissions.limitsAnybody) return;
    const { routingKey: key } = message;
    const queue = host.addressed(key);
    const topic = host.responseTopics.answeredBy(user, message)?.topic;
    if (queue !== undefined && topic === undefined) {
      this.#senders.getOrInsert(queue, new Set()).add(accountOfOwner(user));
    } else if (
      queue === undefined && topic !== undefined &&
      !host.permissions.mayPublishTo(user, topic, bodyBytes(message) === 0)
    ) {
      reportWithheld(host, { cause: "not_authorized", destination: topic, key, user }, { topic });
    }
  }
}
