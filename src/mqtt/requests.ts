import { LONGEST_DEBT_MS, type OverRate, type PublishRates } from "../auth/publish_rates.ts";
import type { Broker } from "../broker/broker.ts";
import { deniedPublish } from "../broker/subscribing/denials.ts";
import { unreadProperty } from "../broker/session/delivery.ts";
import type { ClientLink } from "../broker/session/link.ts";
import { Reason, type Refusal } from "../broker/refusals/reason.ts";
import { rateRefusal, refusedPublish, slowedPublisher } from "../broker/refusals/refusing.ts";
import { DROPPED } from "../broker/routes.ts";
import type { Session } from "../broker/session/session.ts";
import { SubscribeProtocolError } from "../broker/subscribing/subscribe.ts";
import { errorText } from "../platform/log.ts";
import { isSystem, splitShared } from "../topics/filter.ts";
import type { AnswerKind, OrderedAnswers } from "./answers.ts";
import type { OutputQueue } from "./output_queue.ts";
import type {
  AcknowledgementPacket,
  PublishPacket,
  SubscribePacket,
  SubscriptionRequest,
  UnsubscribePacket,
} from "./packet.ts";
import type { Pacing } from "./pacing.ts";
import { TopicAliases } from "./topic_aliases.ts";
import { forgetApplied } from "../broker/publishing/exactly_once.ts";
import type { ControlTopic } from "../broker/routes.ts";

/** Subscribers whose deliveries a publish may begin, and publishes, after which the clock is looked at. */
const REACHED_A_LOOK = 1_024;
const PUBLISHES_A_LOOK = 16;

const INTERNAL_ERROR: Refusal = { code: Reason.UnspecifiedError, reason: "internal error" };

/** The connection as its requests see it. */
export interface Requester extends ClientLink {
  /** Packets are still taken from it, and answers sent. */
  readonly open: boolean;
}

/**
 * What a connected client asks: PUBLISH, PUBREL, SUBSCRIBE, UNSUBSCRIBE, and the answers to them. What
 * must keep its place behind earlier publishes waits until they are answered.
 */
export class Requests {
  readonly #aliases = new TopicAliases();
  /** Where no ACL file says otherwise. */
  readonly #rates: PublishRates;
  #publishes = 0;
  /** Whatever is unanswered is a worker's answer to a job. */
  #responding = false;
  /** The log has said that the client is over its rate. */
  #slowed = false;
  /** Packet identifiers of QoS 2 publishes of this connection whose PUBREL is to come. */
  #unreleased: Set<number> | undefined;

  constructor(
    private readonly broker: Broker,
    private readonly session: Session,
    private readonly link: Requester,
    private readonly output: OutputQueue,
    private readonly answers: OrderedAnswers,
    private readonly pacing: Pacing,
    private readonly bridge: boolean,
  ) {
    this.#rates = broker.access.broadRates;
  }

  // -------------------------------------------------------------------------------------- publish

  /** False: what follows waits for it, or for a look at the clock. */
  publish(packet: PublishPacket): boolean {
    this.broker.context.counters.publishesReceived++;
    const request = this.#aliases.resolve(packet);
    if ("code" in request) {
      this.link.end(request);
      return false;
    }
    const over = this.#charge(request);
    if (over === undefined) return this.#publish(request);
    this.pacing.busy = this.#publishLater(request, over);
    return false;
  }

  #charge({ topic, payload }: PublishPacket): OverRate | undefined {
    const { session } = this;
    const rates = session.access?.rates ?? this.#rates;
    return this.broker.budgets.take(session, rates, payload.byteLength + topic.length);
  }

  /** A client over its rate is not read until the rate has room for the publish at hand. */
  async #publishLater(request: PublishPacket, first: OverRate): Promise<void> {
    const { session, broker } = this;
    if (!this.#slowed) slowedPublisher(broker.context.log, session, first);
    this.#slowed = true;
    for (let over: OverRate | undefined = first; over; over = this.#charge(request)) {
      if (over.waitMs > LONGEST_DEBT_MS) return this.#refuse(request, rateRefusal(over));
      broker.exactlyOnce.unreadFor(session, over.waitMs);
      await this.pacing.rest(over.waitMs);
      if (this.link.open) continue;
      // At any other QoS the client knows that it was not taken.
      if (request.qos === 0) this.#refuse(request, rateRefusal(over));
      return;
    }
    this.#publish(request);
  }

  #refuse(request: PublishPacket, refusal: Refusal): void {
    const token = this.answers.push(request.qos, request.packetId, 0);
    this.broker.publisher.refuse(request, this.session.clientId, this.answers, token, refusal);
  }

  #publish(request: PublishPacket): boolean {
    const { session, pacing } = this;
    const { qos, packetId } = request;
    const bytes = request.payload.byteLength;
    const { publisher } = this.broker;
    const { access } = session;
    const route = publisher.destinations.routes.route(request.topic);
    const denied = access && deniedPublish(access.rules, request, route);
    if (denied !== undefined && !isSystem(request.topic)) {
      this.link.end(denied);
      return false;
    }
    const beyond = qos === 2 && this.#beyondReceiveMaximum(packetId);
    if (beyond && this.link.level === 5) {
      pacing.busy = this.#endBeyondReceiveMaximum(request);
      return false;
    }
    const responds = route.kind === "control" && route.request.verb === "response" && qos !== 2;
    if (responds !== this.#responding && this.answers.outstanding > 0) {
      pacing.busy = this.#publishBehind(request);
      return false;
    }
    this.#responding = responds;
    if (responds) {
      void this.#respond(request);
      return !pacing.mustWait && !this.#mayBeLong();
    }
    if (route.kind === "control") {
      pacing.busy = this.#control(request, route.request.verb);
      return false;
    }
    const token = this.answers.push(qos, packetId, bytes);
    if (qos === 2) this.broker.exactlyOnce.hold(session, packetId, request, this.answers, token);
    else publisher.publish(request, session.clientId, this.answers, token, access?.rules);
    pacing.saturated = publisher.saturated;
    publisher.saturated = undefined;
    // MQTT 3.1.1 cannot be told, and its PUBRELs stand behind what it has sent: to stop reading would
    // stop it for ever, so it is read one allowance at a time.
    if (beyond && this.answers.outstanding >= this.broker.exactlyOnce.receiveMaximum) {
      pacing.busy = pacing.allAnswered();
    }
    return !pacing.mustWait && !this.#mayBeLong();
  }

  /** A job must not be gone before the result that its worker published first is stored. */
  async #publishBehind(request: PublishPacket): Promise<void> {
    await this.pacing.allAnswered();
    if (this.link.open) this.#publish(request);
  }

  /** Answers to jobs do not wait for each other, so that they share commits. Never rejects. */
  async #respond(request: PublishPacket): Promise<void> {
    const { session, broker, answers } = this;
    const token = answers.push(request.qos, request.packetId, request.payload.byteLength);
    try {
      const refusal = await broker.request(session, this.link, request);
      if (refusal === undefined) answers.answered(token, undefined);
      else broker.publisher.refuse(request, session.clientId, answers, token, refusal);
    } catch (error) {
      broker.context.log.error("an answer to a job failed on an internal error", {
        client: session.clientId,
        error: errorText(error),
      });
      this.link.end(INTERNAL_ERROR);
    }
  }

  #mayBeLong(): boolean {
    const { publisher } = this.broker;
    if (++this.#publishes < PUBLISHES_A_LOOK && publisher.reached < REACHED_A_LOOK) return false;
    this.#publishes = 0;
    publisher.reached = 0;
    return true;
  }

  /** Counts a QoS 2 publish until its PUBREL. True when it is one more than the Receive Maximum. */
  #beyondReceiveMaximum(packetId: number): boolean {
    return (this.#unreleased ??= new Set()).add(packetId).size >
      this.broker.exactlyOnce.receiveMaximum;
  }

  async #endBeyondReceiveMaximum({ topic }: PublishPacket): Promise<void> {
    await this.pacing.allAnswered();
    const { context, exactlyOnce } = this.broker;
    const { clientId, user } = this.session;
    const refusal = { ...exactlyOnce.tooMany, code: Reason.ReceiveMaximumExceeded };
    refusedPublish(context, { clientId, user, topic }, refusal);
    this.link.end(refusal);
  }

  /** At QoS 2 a request is carried out once, when its PUBLISH first comes. */
  async #control(request: PublishPacket, verb: ControlTopic["verb"]): Promise<void> {
    await this.pacing.allAnswered();
    const { session, broker } = this;
    if (!this.link.open) return;
    const { qos, packetId } = request;
    const token = this.answers.push(qos, packetId, request.payload.byteLength);
    const applies = qos !== 2 || broker.exactlyOnce.apply(session, packetId);
    // A worker that has lost its state uses an identifier again for another job. Its Correlation Data tells
    // them apart, so an answer is always looked at, and a true repeat finds its lease over.
    const looks = applies || verb === "response";
    const refusal = looks ? await broker.request(session, this.link, request) : undefined;
    if (refusal === undefined || (!applies && request.dup)) {
      return this.answers.answered(token, undefined);
    }
    // A PUBREC that refuses ends the exchange (MQTT 5 4.3.3).
    forgetApplied(session, packetId);
    broker.publisher.refuse(request, session.clientId, this.answers, token, refusal);
  }

  /** Writes one answer, in order of arrival. */
  answer(kind: AnswerKind, packetId: number, refusal: Refusal | undefined): void {
    if (kind === 0 || !this.link.open) return;
    // A 3.1.1 acknowledgement cannot say no.
    if (refusal !== undefined && refusal !== DROPPED && this.link.level === 4) {
      return this.link.end(refusal);
    }
    const { packets } = this.output;
    if (refusal === undefined) {
      if (kind === 1) packets.puback(packetId);
      else packets.pubrec(packetId);
    } else {
      if (kind === 2) this.#unreleased?.delete(packetId);
      const explanation = { reasonString: refusal.reason };
      if (kind === 1) packets.puback(packetId, refusal.code, explanation);
      else packets.pubrec(packetId, refusal.code, explanation);
    }
    this.output.schedule();
  }

  /** A PUBREL. False: what follows waits for it. */
  release({ packetId }: AcknowledgementPacket): boolean {
    const { pacing } = this;
    this.#unreleased?.delete(packetId);
    pacing.releases();
    void this.#release(packetId).finally(() => pacing.released());
    return !pacing.full;
  }

  /** Never rejects. */
  async #release(packetId: number): Promise<void> {
    const { session, link } = this;
    try {
      const outcome = await this.broker.exactlyOnce.release(session, packetId);
      // None for a PUBREL read on a connection whose client id another one has taken.
      if (!link.open || session.link !== link) return;
      if ("refusal" in outcome) return link.end(outcome.refusal);
      this.output.packets.pubcomp(packetId, outcome.code);
      this.output.schedule();
    } catch (error) {
      this.broker.context.log.error("a release failed on an internal error", {
        client: session.clientId,
        error: errorText(error),
      });
      link.end(INTERNAL_ERROR);
    }
  }

  // ---------------------------------------------------------------------- subscribe and unsubscribe

  /** Resolves when the publishes before are answered. They wait for no commit interval. */
  #behindPublishes(): Promise<void> {
    if (this.answers.outstanding > 0) this.broker.publisher.destinations.broadcast.order.hurry();
    return this.pacing.allAnswered();
  }

  async subscribe(packet: SubscribePacket): Promise<void> {
    await this.#behindPublishes();
    if (!this.link.open) return;
    try {
      await this.broker.subscribe(this.session, {
        filters: this.bridge ? packet.subscriptions.map(ofBridge) : packet.subscriptions,
        identifier: packet.subscriptionIdentifier,
        userProperties: packet.userProperties,
      }, (codes, reason) => {
        if (!this.link.open) return;
        this.output.packets.suback(
          packet.packetId,
          codes,
          reason === undefined ? undefined : { reasonString: reason },
        );
        this.output.schedule();
      });
    } catch (error) {
      if (!(error instanceof SubscribeProtocolError)) throw error;
      this.link.end(error.refusal);
    }
  }

  async unsubscribe(packet: UnsubscribePacket): Promise<void> {
    await this.#behindPublishes();
    if (!this.link.open) return;
    const codes = await this.broker.unsubscribe(this.session, packet.filters);
    if (!this.link.open) return;
    const failed = codes.find((code) => code >= 0x80);
    if (failed !== undefined && this.link.level === 4) {
      return this.link.end({ code: failed, reason: "the session store could not forget a filter" });
    }
    const unread = unreadProperty(packet.userProperties, []);
    this.output.packets.unsuback(
      packet.packetId,
      codes,
      unread === undefined ? undefined : { userProperties: [["saguin-unread", unread]] },
    );
    this.output.schedule();
  }
}

/** A bridge is not sent back what it brought, and carries the retain flag to its own broker. */
function ofBridge(asked: SubscriptionRequest): SubscriptionRequest {
  return { ...asked, noLocal: splitShared(asked.filter) === undefined, retainAsPublished: true };
}
