import type { Patience } from "../../broker/publishing/patience.ts";
import type { ClientRules } from "../../auth/acl/client_rules.ts";
import type { Copies } from "../../broker/publishing/copies.ts";
import type { Accepted } from "../../broker/publishing/pipeline.ts";
import {
  NO_GRANT,
  NOBODY_WAITS,
  type Publisher,
  type PublishRequest,
} from "../../broker/publishing/publish.ts";
import type { Limits } from "../../config/configuration.ts";
import { utf8Length } from "../../storage/record.ts";
import { levels } from "../../topics/filter.ts";
import type { SkipCause } from "../counters.ts";
import { CROSSING_EXCHANGE, DEFAULT_EXCHANGE } from "../exchanges/exchange.ts";
import { type AmqpMessage, bodyBytes, bodyOf } from "../message.ts";
import type { Publication } from "../publishing/publication.ts";
import type { AcceptedPublish, Elsewhere } from "../publishing/publishing.ts";
import { type AmqpRefusal, refuse, Reply } from "../reply.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { hasOfflineSubscriber, hasReceiver, needsQos1, takenOutsideAmqp } from "./destinations.ts";
import { isTopic, topicOf } from "./names.ts";
import { mqttProperties } from "./properties.ts";
import { Replies } from "./replies.ts";
import { encodeJobProperties } from "./job_properties.ts";
import { userOf } from "../owner.ts";

/** The limit for all the extra MQTT copies that the `CC` and `BCC` keys of one message create. */
const MOST_COPIED_BYTES = 64 * 1024 * 1024;

/**
 * Forwards these AMQP publishes to the MQTT side of the broker:
 *
 * - messages for `amq.topic`
 * - answers to MQTT requests, sent to the default exchange
 * - jobs for the broker's job queues, sent to the default exchange
 *
 * If a message also goes to AMQP queues, it is accepted for both protocols or for neither.
 */
export class ToMqtt implements Elsewhere {
  readonly #replies: Replies;
  readonly #leftOut = () => void this.host.counters.propertiesLeftOut++;

  constructor(
    private readonly host: VirtualHost,
    private readonly publisher: Publisher,
    private readonly limits: Limits,
  ) {
    this.#replies = new Replies(host, publisher);
  }

  takes(publish: AcceptedPublish): boolean {
    return publish.message.exchange === DEFAULT_EXCHANGE && this.#topic(publish) !== undefined;
  }

  objection(publish: AcceptedPublish): AmqpRefusal | undefined {
    const { message, keys, user } = publish;
    const { permissions, settings, jobQueues } = this.host;
    if (message.exchange === DEFAULT_EXCHANGE) {
      if (keys.some((key, i) => i > 0 && jobQueues.has(key))) {
        return refuse(Reply.NotImplemented, "CC and BCC cannot name a queue channel");
      }
      const topic = this.#topic(publish);
      if (topic === undefined) return undefined;
      return this.#jobRefusal(keys[0]) ?? this.#topicRefusal(topic, publish);
    }
    if (!settings.crossing) return permissions.to(user, "write", "exchange", CROSSING_EXCHANGE);
    const tooMany = this.#copiesRefusal(publish);
    if (tooMany !== undefined) return tooMany;
    if (permissions.rulesOf(user) === undefined && !this.#tooLarge(message)) return undefined;
    for (const key of keys) {
      const refusal = this.#topicRefusal(topicOf(key), publish);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  #jobRefusal(channel: string): AmqpRefusal | undefined {
    if (!this.host.jobQueues.has(channel)) return undefined;
    const { filters } = this.publisher.destinations.routes.placement(channel)!;
    if (filters.length === 1 && isTopic(filters[0])) return undefined;
    return refuse(
      Reply.AccessRefused,
      `queue channel '${channel}' takes jobs of more topics than one (${filters.join(", ")}); ` +
        `publish to one of them through ${CROSSING_EXCHANGE}`,
    );
  }

  #topicRefusal(topic: string, { message, user }: AcceptedPublish): AmqpRefusal | undefined {
    const { host: { permissions }, publisher } = this;
    const crosses = this.#skipCause(topic) === undefined;
    const refusal = crosses || message.exchange === DEFAULT_EXCHANGE
      ? undefined
      : permissions.to(user, "write", "exchange", CROSSING_EXCHANGE);
    if (refusal !== undefined) return refusal;
    const empty = bodyBytes(message) === 0;
    const granted = message.exchange === DEFAULT_EXCHANGE
      ? permissions.mayPublishTo(user, topic, empty)
      : permissions.writesKey(user, topic, empty);
    if (!granted) {
      const rules = permissions.rulesOf(user);
      if (rules && !rules.deniesKey(topic)) publisher.reportMissingRule(topic, rules);
      publisher.refuse({ topic }, "", { ...NOBODY_WAITS, user: userOf(user!) }, 0, NO_GRANT);
      return refuse(Reply.AccessRefused, NO_GRANT.reason);
    }
    if (!crosses || !this.#tooLarge(message)) return undefined;
    const copied = publisher.copying.some((each) => !each.missedLarge && each.takes?.(topic));
    if (!copied && !this.#isTaken(topic)) return undefined;
    return refuse(
      Reply.PreconditionFailed,
      `message size ${bodyBytes(message)} is larger than limits.max_message_size ` +
        `(${this.limits.maxMessageSize}), which holds for what MQTT takes`,
    );
  }

  claim(publication: Publication, publish: AcceptedPublish): void {
    const { host, publisher } = this;
    const { message, notes } = publication;
    const { user } = publish;
    const named = this.#topics(publish);
    if (named.length === 0) {
      if (message.exchange === DEFAULT_EXCHANGE) this.#replies.stayedInAmqp({ message, user });
      return;
    }
    const topics = named.filter((topic) => {
      const cause = this.#tooLarge(message) ? "too_large" : this.#skipCause(topic);
      if (cause !== undefined) host.counters.skippedToMqtt.add(cause);
      if (cause === "too_large") this.#missLarge(publication, topic);
      return cause === undefined;
    });
    if (topics.length === 0) return;
    const properties = mqttProperties(message, this.limits, this.#leftOut);
    publication.crossesAsPersistent = notes.persistent ||
      message.exchange === CROSSING_EXCHANGE && host.settings.transientQos === 1;
    const review = (accepted: Accepted) => this.#review(publication, accepted);
    const requests = topics.map((topic): PublishRequest => {
      const route = host.jobQueues.size > 0
        ? publisher.destinations.routes.route(topic)
        : undefined;
      return {
        topic,
        payload: bodyOf(message),
        qos: publication.crossesAsPersistent || message.exchange === DEFAULT_EXCHANGE ? 1 : 0,
        retain: false,
        properties,
        amqpCopies: publication,
        review,
        amqpProperties: route?.kind === "channel" && route.channel.kind === "queue"
          ? encodeJobProperties(message, properties.userProperties?.length ?? 0)
          : undefined,
      };
    });
    const rules = host.permissions.rulesOf(user);
    if (host.provider.unconfirmed && !publication.crossesAsPersistent) {
      publication.unsubmitted = () => requests.forEach((each) => publisher.hear(each, "", rules));
    }
    publication.matchedElsewhere = topics.some((topic) => this.#isTaken(topic));
    publication.user = userOf(user) ?? "";
    publication.handOver = requests.length === 1
      ? () => publisher.publish(requests[0], "", publication, 0, rules)
      : () => this.#publishAll(requests, publication, rules);
  }

  #missLarge(publication: Publication, topic: string): void {
    if (this.#skipCause(topic) !== undefined) return;
    for (const each of this.publisher.copying) {
      if (each.missedLarge === undefined || !each.takes?.(topic)) continue;
      const payload = bodyOf(publication.message);
      each.missedLarge({ topic, payload, timestamp: this.host.clock.wall() });
      publication.tooLargeForRow = true;
    }
  }

  /** Notes who gets the message on one of its topics, and who misses it. */
  #review(publication: Publication, accepted: Accepted): Accepted {
    const isTaken = hasReceiver(this.publisher, accepted);
    publication.takenElsewhere ||= isTaken;
    const isMissed = isTaken || publication.entered
      ? needsQos1(this.publisher, accepted)
      : hasOfflineSubscriber(accepted);
    if (isMissed) publication.missedOffline ??= accepted.message.topic;
    // The delivery may wait behind earlier messages. A device that connects meanwhile must not get
    // a message that its publisher got back.
    return publication.isReturned ? { ...accepted, subscribers: [], groups: [] } : accepted;
  }

  /**
   * All topics are checked before anything is stored. Any copies for AMQP queues are stored
   * together with the publish to the first topic.
   */
  #publishAll(
    requests: readonly PublishRequest[],
    publication: Publication,
    rules: ClientRules | undefined,
  ): void {
    const { publisher } = this;
    for (const request of requests) {
      const route = publisher.destinations.routes.route(request.topic);
      const refusal = publisher.refusal(request, route, rules);
      if (refusal !== undefined) return publisher.refuse(request, "", publication, 0, refusal);
    }
    // Empty copies tell the publisher that the message came from AMQP and must not return there.
    const { provider } = publication;
    const none: Copies = { provider, rows: [], bytes: 0, accepted() {}, refused() {} };
    publication.unanswered = requests.length;
    requests.forEach((request, i) =>
      publisher.publish(
        i === 0 ? request : { ...request, amqpCopies: none },
        "",
        publication,
        0,
        rules,
      )
    );
  }

  hasDestination({ handOver }: Publication, publish: AcceptedPublish): boolean {
    return handOver !== undefined &&
      this.#topics(publish).some((topic) => takenOutsideAmqp(this.publisher, topic));
  }

  newPatience(): Patience {
    return this.publisher.newPatience();
  }

  /** On `amq.topic`, each key in `CC` and `BCC` adds a topic. */
  #topics(publish: AcceptedPublish): string[] {
    const topic = this.#topic(publish);
    if (topic === undefined) return [];
    const { keys, message } = publish;
    if (keys.length === 1 || message.exchange !== CROSSING_EXCHANGE) return [topic];
    return [...new Set(keys.map(topicOf))];
  }

  #copiesRefusal(publish: AcceptedPublish): AmqpRefusal | undefined {
    const bytes = publish.message.propertyBytes + bodyBytes(publish.message);
    if (publish.keys.length === 1 || publish.keys.length * bytes <= MOST_COPIED_BYTES) return;
    const further = this.#topics(publish).slice(1).filter((topic) =>
      this.#skipCause(topic) === undefined && takenOutsideAmqp(this.publisher, topic)
    );
    if (further.length * bytes <= MOST_COPIED_BYTES) return undefined;
    return refuse(
      Reply.PreconditionFailed,
      `CC and BCC name ${further.length} MQTT topics, whose copies are larger than ` +
        `${MOST_COPIED_BYTES} bytes together; publish to fewer topics at a time`,
    );
  }

  /** Returns undefined if the message stays within AMQP. */
  #topic(publish: Pick<AcceptedPublish, "message" | "user">): string | undefined {
    const { exchange, routingKey } = publish.message;
    if (exchange === CROSSING_EXCHANGE && this.host.settings.crossing) return topicOf(routingKey);
    if (exchange !== DEFAULT_EXCHANGE) return undefined;
    return this.host.jobQueues.has(routingKey)
      ? this.publisher.destinations.routes.placement(routingKey)!.filters[0]
      : this.#replies.topicOf(publish);
  }

  #isTaken(topic: string): boolean {
    const { routes, broadcast, shares } = this.publisher.destinations;
    return routes.route(topic).kind === "channel" || broadcast.subscribers(topic).length > 0 ||
      shares.matching(topic).length > 0;
  }

  #tooLarge(message: AmqpMessage): boolean {
    return bodyBytes(message) > this.limits.maxMessageSize;
  }

  #skipCause(topic: string): SkipCause | undefined {
    const { maxTopicLength, maxTopicLevels } = this.limits;
    if (topic.startsWith("$")) return "reserved_topic";
    const fits = utf8Length(topic) <= maxTopicLength && levels(topic) <= maxTopicLevels;
    return isTopic(topic) && fits ? undefined : "no_topic";
  }
}
