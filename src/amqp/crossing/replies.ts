import type { Publisher } from "../../broker/publishing/publish.ts";
import { reportWithheld } from "../exchanges/route_guard.ts";
import { bodyBytes } from "../message.ts";
import type { AcceptedPublish } from "../publishing/publishing.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { takenOutsideAmqp } from "./destinations.ts";
import type { ResponseTopic } from "./response_topics.ts";

type Sent = Pick<AcceptedPublish, "message" | "user">;

/**
 * Decides whether a publish to the default exchange answers an MQTT request or is meant for a
 * queue. A device chooses its Response Topic and a user chooses the name of its queue, so the two
 * can collide. Neither may take messages that are meant for the other.
 */
export class Replies {
  /** For each queue, the users who have sent it a message that was not an answer to a request. */
  readonly #senders = new WeakMap<AmqpQueue, Set<string | null>>();

  constructor(private readonly host: VirtualHost, private readonly publisher: Publisher) {}

  /** Returns the Response Topic that a publish goes to, or undefined if its key is the name of a queue. */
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
    if (!(reads ?? takenOutsideAmqp(publisher, topic, "amqp"))) return undefined;
    return queue === undefined || this.#bypasses(queue, named, publish) ? topic : undefined;
  }

  /** Whether a publish goes to the Response Topic although `queue` has the name of its key. */
  #bypasses(queue: AmqpQueue, { topic, restoredKey }: ResponseTopic, { message, user }: Sent) {
    const { permissions, responseTopics } = this.host;
    if (queue.declaredBy === user || permissions.mayShadow(queue, topic)) return false;
    // A restored request may have come by AMQP, and this may be the reply queue of its sender.
    if (restoredKey !== undefined && permissions.writesKey(queue.declaredBy, restoredKey, false)) {
      return false;
    }
    if (responseTopics.isCorrelated(message)) return true;
    // An answer without the correlation id looks like any other message. The ACL file decides then.
    return !this.#senders.get(queue)?.has(user) && permissions.namesBranchOf(topic);
  }

  /**
   * Records a publish that stays within AMQP. If it is no answer, later requests do not divert that user's
   * messages from the queue. If it is an answer that the user may not publish, it is counted and logged.
   */
  stayedInAmqp({ message, user }: Sent): void {
    const { host } = this;
    if (!host.permissions.hasAclFile) return;
    const { routingKey: key } = message;
    const queue = host.addressed(key);
    const topic = host.responseTopics.answeredBy(user, message)?.topic;
    if (queue !== undefined && topic === undefined) {
      const senders = this.#senders.get(queue);
      if (senders === undefined) this.#senders.set(queue, new Set([user]));
      else senders.add(user);
    } else if (
      queue === undefined && topic !== undefined &&
      !host.permissions.mayPublishTo(user, topic, bodyBytes(message) === 0)
    ) {
      reportWithheld(host, { cause: "not_authorized", destination: topic, key, user }, { topic });
    }
  }
}
