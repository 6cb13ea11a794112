import type { Copies, Copying, Offered, Origin } from "../../broker/publishing/copies.ts";
import { InOrder } from "../../platform/in_order.ts";
import { Reason, type Refusal } from "../../broker/reason.ts";
import { type Message, NO_HEADERS, utf8Length } from "../../storage/record.ts";
import { CROSSING_EXCHANGE, DEFAULT_EXCHANGE, Exchange } from "../exchanges/exchange.ts";
import { route } from "../exchanges/router.ts";
import { isServerNamed } from "../permissions.ts";
import { Publication, reportFull } from "../publishing/publication.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { composeMessage, LONGEST_SHORT_STRING, notesOf, PERSISTENT } from "../wire/properties.ts";
import { NO_BYTES } from "../wire/reader.ts";
import { keyOf } from "./names.ts";
import { amqpProperties } from "./properties.ts";
import type { ResponseTopics } from "./response_topics.ts";

const PERSISTENT_MODE = Uint8Array.of(PERSISTENT);

/** What MQTT publishes is published to `amq.topic` too. What came from AMQP does not go back. */
export class FromMqtt implements Copying {
  readonly #topics: Exchange;
  /** By topic: what was published first to one is delivered first. */
  readonly #order = new InOrder<string>();
  readonly #leftOut = () => void this.host.counters.propertiesLeftOut++;

  constructor(private readonly host: VirtualHost, private readonly responses: ResponseTopics) {
    this.#topics = host.exchanges.get(CROSSING_EXCHANGE)!;
  }

  /** A publish that is to be acknowledged is refused while a durable queue has no room for its copy. */
  noRoom({ topic, payload, properties }: Offered): Refusal | undefined {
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
    for (const queue of route(this.host, probe, [routingKey], topic)) {
      const bound = boundOf(queue);
      if (bound === undefined) continue;
      reportFull(this.host, queue, bound);
      return { code: Reason.QuotaExceeded, reason: `an AMQP queue of this topic is at ${bound}` };
    }
    return undefined;
  }

  copies(published: Message, origin: Origin): Copies | undefined {
    const { host } = this;
    const { topic, qos, properties: { responseTopic } } = published;
    if (origin === "amqp" || this.#topics.bindingCount === 0 && !topic.startsWith("amq/")) {
      return undefined;
    }
    const cause = skipCause(topic);
    if (cause !== undefined) return void host.counters.skippedFromMqtt.add(cause);
    const routingKey = keyOf(topic);
    // The answer to an AMQP request: its `reply_to` crossed as the Response Topic.
    const answers = isServerNamed(routingKey) && host.addressed(routingKey) !== undefined;
    if (!answers && this.#topics.byKey(routingKey).length === 0) return undefined;
    const properties = amqpProperties(published, this.#leftOut);
    if (qos > 0) properties.delivery_mode = PERSISTENT_MODE;
    const exchange = answers ? DEFAULT_EXCHANGE : CROSSING_EXCHANGE;
    const message = composeMessage({ exchange, routingKey }, properties, published.payload);
    const publication = new Publication(message, notesOf(message), host);
    for (const queue of route(host, message, [routingKey], topic)) {
      // `noRoom` was asked before anything was promised, and a promise is kept.
      if (qos > 0 && queue.stored && !answers) publication.enter(queue);
      else publication.offer(queue);
    }
    if (!publication.routed) return undefined;
    if (properties.reply_to !== undefined) this.responses.remember(responseTopic!);
    return new Crossed(publication, this.#order.enter(topic));
  }
}

function skipCause(topic: string) {
  if (topic.startsWith("$")) return "reserved_topic";
  return utf8Length(topic) > LONGEST_SHORT_STRING ? "key_too_long" : undefined;
}

/** One MQTT publish on its way into AMQP queues. */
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
