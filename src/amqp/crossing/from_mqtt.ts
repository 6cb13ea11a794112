import type {
  Copies,
  Copying,
  OfferedMessage,
  Protocol,
  Rights,
} from "../../broker/publishing/copies.ts";
import { arrivedExpired } from "../../broker/session/delivery.ts";
import type { Publisher } from "../../broker/publishing/publish.ts";
import { InOrder } from "../../platform/async/in_order.ts";
import { Reason, type Refusal } from "../../broker/refusals/reason.ts";
import { type BorrowedMessage, NO_HEADERS, utf8Length } from "../../storage/record.ts";
import { isSystem } from "../../topics/filter.ts";
import { CROSSING_EXCHANGE, DEFAULT_EXCHANGE, Exchange } from "../exchanges/exchange.ts";
import { deadLettersNeedTopic, route } from "../exchanges/router.ts";
import { RouteTrace } from "../exchanges/walk.ts";
import { isServerNamed } from "../permissions.ts";
import {
  behindSuspendedBindings,
  isReadersBoundedQueue,
  type Routing,
} from "../publishing/missed_copies.ts";
import { withTopic } from "../publishing/origin.ts";
import { Publication, reportFull } from "../publishing/publication.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { composeMessage, LONGEST_SHORT_STRING, notesOf, PERSISTENT } from "../wire/properties.ts";
import { NO_BYTES } from "../wire/reader.ts";
import { takenOutsideAmqp } from "./destinations.ts";
import { keyOf } from "./names.ts";
import { amqpProperties } from "./properties.ts";

const PERSISTENT_MODE = Uint8Array.of(PERSISTENT);

/** Copies MQTT publishes to `amq.topic`. Messages that came from AMQP are not copied back. */
export class FromMqtt implements Copying {
  readonly #topics: Exchange;
  /** The messages of one topic enter AMQP queues in the order in which they were published. */
  readonly #order = new InOrder<string>();
  readonly #leftOut = () => void this.host.counters.propertiesLeftOut++;

  constructor(
    private readonly host: VirtualHost,
    private readonly publisher: Publisher,
    private readonly counters: { deliveriesExpired: number },
  ) {
    this.#topics = host.exchanges.get(CROSSING_EXCHANGE)!;
  }

  /** Refuses a publish with QoS 1 or 2 if a durable queue is full and may not be skipped. */
  noRoom(publish: OfferedMessage, rights: Rights | undefined): Refusal | undefined {
    const { topic, payload, properties } = publish;
    if (this.host.settings.whenFull === "skip") return undefined;
    if (this.#topics.bindingCount === 0 || skipCause(topic) !== undefined) return undefined;
    const boundOf = (queue: AmqpQueue) =>
      queue.stored ? queue.boundReached(payload.length, true) : undefined;
    const routingKey = keyOf(topic);
    const doubtful = this.#topics.byKey(routingKey).some(({ destination }) =>
      destination instanceof Exchange || boundOf(destination) !== undefined
    );
    if (!doubtful) return undefined;
    const headers = properties.userProperties ?? NO_HEADERS;
    const crossed = amqpProperties({ properties, headers }, () => {});
    const probe = composeMessage({ exchange: CROSSING_EXCHANGE, routingKey }, crossed, NO_BYTES);
    const guard = this.#guard(publish, rights);
    const routing = { message: probe, keys: [routingKey], topic, guard };
    const queues = route(this.host, probe, routing.keys, guard);
    const mayMiss = this.#fullReadersQueues(publish, routing, queues);
    for (const queue of queues) {
      const bound = boundOf(queue);
      if (bound === undefined || mayMiss?.has(queue)) continue;
      reportFull(this.host, queue, bound);
      return { code: Reason.QuotaExceeded, reason: `an AMQP queue of this topic is at ${bound}` };
    }
    return undefined;
  }

  /**
   * Returns the full queues that a publish may skip (see `isReadersBoundedQueue`). Returns
   * undefined if none is full, or if skipping would leave the message without any receiver.
   */
  #fullReadersQueues(
    { topic, payload, retain }: Pick<OfferedMessage, "topic" | "payload" | "retain">,
    routing: Routing,
    queues: readonly AmqpQueue[],
  ): ReadonlySet<AmqpQueue> | undefined {
    if (queues.every(({ policy }) => policy.dropsHead)) return undefined;
    const full = queues.filter((queue) => queue.boundReached(payload.length, true) !== undefined);
    if (full.length === 0) return undefined;
    const taken = full.length < queues.length || retain ||
      takenOutsideAmqp(this.publisher, topic);
    if (!taken) return undefined;
    return new Set(full.filter((queue) => isReadersBoundedQueue(this.host, routing, queue)));
  }

  copies(
    published: BorrowedMessage,
    origin: Protocol,
    rights: Rights | undefined,
  ): Copies | undefined {
    const { host } = this;
    const { topic, qos, properties: { responseTopic } } = published;
    if (origin === "amqp" || this.#topics.bindingCount === 0 && !topic.startsWith("amq/")) {
      return undefined;
    }
    // Only the broker publishes there, so no publisher has to learn that a message was skipped.
    if (isSystem(topic)) return undefined;
    const cause = skipCause(topic);
    if (cause !== undefined) return void host.counters.skippedFromMqtt.add(cause);
    const routingKey = keyOf(topic);
    // This may answer an AMQP request, whose `reply_to` became the Response Topic.
    const answers = isServerNamed(routingKey) && host.addressed(routingKey) !== undefined;
    if (!answers && this.#topics.byKey(routingKey).length === 0) return undefined;
    // It would get a TTL of 0, with which a waiting consumer still takes it.
    if (
      arrivedExpired(published) &&
      !this.publisher.destinations.routes.holder(topic)?.deliversExpired
    ) {
      return void this.counters.deliveriesExpired++;
    }
    const properties = amqpProperties(published, this.#leftOut);
    if (qos > 0) properties.delivery_mode = PERSISTENT_MODE;
    const exchange = answers ? DEFAULT_EXCHANGE : CROSSING_EXCHANGE;
    const message = composeMessage({ exchange, routingKey }, properties, published.payload);
    const guard = this.#guard(published, rights);
    const routing = { message, keys: [routingKey], topic, guard };
    const trace = new RouteTrace();
    const queues = route(host, message, routing.keys, guard, undefined, trace);
    const needsTopic = guard !== undefined && topic.includes(".") &&
      deadLettersNeedTopic(host, queues, message, guard);
    const queued = needsTopic ? withTopic(message, topic) : message;
    const publication = new Publication(queued, notesOf(queued), host);
    guard?.report(host);
    const promised = qos > 0 && !answers && host.settings.whenFull !== "skip";
    const mayMiss = promised ? this.#fullReadersQueues(published, routing, queues) : undefined;
    for (const queue of queues) {
      // `noRoom` has already accepted the publish, so the queue takes it even if it is full by now.
      if (promised && queue.stored && !mayMiss?.has(queue)) publication.enter(queue);
      else publication.offer(queue);
    }
    host.formerBindings.offered(trace);
    if (publication.full) publication.skipFull(() => true);
    if (trace.skipped) {
      for (const queue of behindSuspendedBindings(host, routing, queues)) {
        publication.miss(queue, "binding_suspended");
      }
    }
    // With no copy to store, this only counts the missed ones.
    if (!publication.routed) return void publication.enqueue();
    if (properties.reply_to !== undefined) {
      const channel = this.publisher.destinations.routes.holder(responseTopic!)?.name;
      const reads = rights?.rules.mayRead(responseTopic!, channel) ?? true;
      const requester = { name: rights?.user ?? published.clientId, reads };
      host.responseTopics.remember(responseTopic!, requester, properties.correlation_id);
    }
    return new Crossed(publication, this.#order.enter(topic));
  }

  #guard(
    { topic, payload, clientId }: Pick<BorrowedMessage, "topic" | "payload"> & {
      readonly clientId?: string;
    },
    rights: Rights | undefined,
  ) {
    const { permissions } = this.host;
    if (!permissions.limitsAnybody) return undefined;
    const author = { user: rights?.user ?? null, rules: rights?.rules, topic, clientId };
    return permissions.guardOf(author, payload.length === 0);
  }
}

function skipCause(topic: string) {
  if (topic.startsWith("$")) return "reserved_topic";
  return utf8Length(topic) > LONGEST_SHORT_STRING ? "key_too_long" : undefined;
}

/** The copies reach consumers when the MQTT publish is accepted, and are discarded if it is not. */
class Crossed implements Copies {
  constructor(
    private readonly publication: Publication,
    private readonly inTurn: (work: () => void) => void,
  ) {}

  get provider() {
    return this.publication.provider;
  }
  get rows() {
    return this.publication.rows;
  }
  get bytes() {
    return this.publication.bytes;
  }

  accepted(): void {
    this.inTurn(() => this.publication.enqueue());
  }

  refused(written: boolean): void {
    this.publication.refused(written);
    this.inTurn(() => this.publication.withdraw());
  }
}
