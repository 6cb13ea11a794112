import { LONGEST_DEBT_MS, type OverRate, type PublishRates } from "../auth/publish_rates.ts";
import { retainedAhead } from "../broker/broadcast/retained.ts";
import { deniedPublish } from "../broker/subscribing/denials.ts";
import type { ClientLink } from "../broker/session/link.ts";
import { NO_ANSWER, Reason, type Refusal } from "../broker/refusals/reason.ts";
import { rateRefusal, refusedPublish, slowedPublisher } from "../broker/refusals/refusing.ts";
import { DROPPED } from "../broker/routes.ts";
import type { Session } from "../broker/session/session.ts";
import { SubscribeProtocolError, type SubscribeRequest } from "../broker/subscribing/subscribe.ts";
import { errorText } from "../platform/log/log.ts";
import { isSystem, splitShared } from "../topics/filter.ts";
import type { AnswerKind, OrderedAnswers } from "./answers.ts";
import { type Dialect, PLAIN_MQTT } from "./dialect.ts";
import type { OutputQueue } from "./output_queue.ts";
import type {
  AcknowledgementPacket,
  PublishPacket,
  SubscribePacket,
  SubscriptionRequest,
  UnsubscribePacket,
} from "./packet.ts";
import type { Pacing } from "./pacing.ts";
import type { PacketInput } from "./reading.ts";
import { TopicAliases } from "./topic_aliases.ts";
import { traceReceived } from "./tracing.ts";
import { openUnsubscribe, Unsubscribes } from "./unsubscribes.ts";
import { Withholding } from "./withholding.ts";
import { packetTrace } from "../broker/diagnostics/trace.ts";
import { PublisherPace } from "../broker/publishing/direct/pace.ts";
import { forgetApplied } from "../broker/publishing/exactly_once.ts";
import type { ControlTopic } from "../broker/routes.ts";
import {
  cleanupBeforePublish,
  LARGE_MESSAGE_BYTES,
  OUT_OF_MEMORY,
  reserveForPublish,
} from "../broker/memory_use.ts";
import { isBirthFor } from "../broker/lifecycle/replaced_connections.ts";
import type { MqttCore } from "./core.ts";

/**
 * Keeps one publisher with many subscribers from blocking the event loop. After this many
 * deliveries to subscribers, or this many publishes, the publisher's read loop checks whether it
 * should yield.
 */
const FAN_OUT_PER_CHECK = 1_024;
const PUBLISHES_PER_CHECK = 16;

/** How long retained messages may delay an answer, however many SUBSCRIBEs are ahead of it. */
const MOST_HELD_MS = 1_000;

/** How long the questions about later SUBSCRIBEs may delay the first answer of a batch. */
const MOST_ASKING_MS = 200;

const INTERNAL_ERROR: Refusal = { code: Reason.UnspecifiedError, reason: "internal error" };

export interface Requester extends ClientLink {
  readonly open: boolean;
  readonly dialect: Dialect;
  readonly input: Pick<PacketInput, "release" | "leaveToAnswers" | "afterPause" | "following">;
  readonly output: OutputQueue;
  closeForResend(): void;
}

/**
 * Handles the PUBLISH, PUBREL, SUBSCRIBE, UNSUBSCRIBE and PINGREQ packets of a connected client and
 * sends the replies.
 */
export class Requests {
  readonly #aliases = new TopicAliases();
  readonly #rates: PublishRates;
  /** The publishes, and their subscribers, since the read loop last checked whether to yield. */
  #publishes = 0;
  #fanOut = 0;
  /**
   * True if this connection's pending publishes are job responses, and false if they are ordinary
   * messages. The two kinds are never pending at the same time.
   */
  #responding = false;
  #slowed = false;
  /**
   * The packet identifiers of this connection's QoS 2 publishes whose PUBREL has not arrived yet.
   */
  #unreleased: Set<number> | undefined;
  /** Set while answers wait for the retained messages of a SUBSCRIBE. */
  #behindRetained: { readonly sent: Promise<void>; pings: number } | undefined;
  /** How long retained messages may already have delayed the packets that are still unread. */
  #heldMs = 0;
  #unsubscribes: Unsubscribes | undefined;
  #withholding: Withholding | undefined;

  constructor(
    private readonly broker: MqttCore,
    private readonly session: Session,
    private readonly link: Requester,
    private readonly answers: OrderedAnswers,
    private readonly pacing: Pacing,
    private readonly bridge: boolean,
  ) {
    this.#rates = broker.access.broadRates;
  }

  /** Call it for a client that sends an unanswered publish again on its next connection. */
  withholdAnswers(): void {
    const { broker, session, link, answers } = this;
    const release = (packetId: number) => this.#release(packetId);
    answers.withholder = this.#withholding = new Withholding(
      broker,
      session,
      link,
      answers,
      release,
    );
  }

  // -------------------------------------------------------------------------------------- publish

  /**
   * Returns false to pause decoding, so that the read loop can apply backpressure or yield before
   * the next packet.
   */
  publish(packet: PublishPacket): boolean {
    this.broker.context.counters.publishesReceived++;
    if (this.answers.patience === undefined) this.#allowWaiting();
    const request = this.#aliases.resolve(packet);
    if (packetTrace.on) {
      traceReceived(this.link.output.packets.traced!, "topic" in request ? request : packet);
    }
    if ("code" in request) {
      this.link.end(request);
      return false;
    }
    // A repeat is not charged, or a client at its rate limit would fall behind ever further.
    if (request.dup && request.qos === 1 && this.answers.takeRepeat(request)) {
      this.link.input.release(request.payload);
      return !this.pacing.mustWait && !this.#mayBeLong();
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

  /** The connection is not read until the client's rate limit allows the publish. */
  async #publishLater(request: PublishPacket, first: OverRate): Promise<void> {
    const { session, broker } = this;
    if (!this.#slowed) slowedPublisher(broker.context.log, session, first);
    this.#slowed = true;
    for (let over: OverRate | undefined = first; over; over = this.#charge(request)) {
      if (over.waitMs > LONGEST_DEBT_MS) return this.#refuse(request, rateRefusal(over));
      broker.exactlyOnce.unreadFor(session, over.waitMs);
      await this.pacing.rest(over.waitMs);
      if (this.link.open) continue;
      // At QoS 1 and 2, the missing acknowledgement tells the client that the publish was not
      // accepted.
      if (request.qos === 0) this.#refuse(request, rateRefusal(over));
      return;
    }
    this.#publish(request);
  }

  /**
   * Gives a publish its place among the answers. `ExactlyOnce` finds the repeats at QoS 2, and a
   * saguin's bridge repeats only on a new connection.
   */
  #expectAnswer(request: PublishPacket): number {
    const { qos, packetId, payload } = request;
    const mayRepeat = qos === 1 && this.link.dialect === PLAIN_MQTT;
    return this.answers.push(qos, packetId, payload.byteLength, mayRepeat ? request : undefined);
  }

  #refuse(request: PublishPacket, refusal: Refusal): void {
    // Without memory, the payload is not kept for comparing.
    const token = refusal === OUT_OF_MEMORY
      ? this.answers.push(request.qos, request.packetId, 0)
      : this.#expectAnswer(request);
    this.broker.publisher.refuse(request, this.session.clientId, this.answers, token, refusal);
  }

  #publish(request: PublishPacket, cleaned = false): boolean {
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
    const asked = access?.rules.asked;
    if (asked !== undefined && (route.kind === "broadcast" || route.kind === "channel")) {
      const channel = route.kind === "channel" ? route.channel.name : undefined;
      const asking = asked.pending("write", request.topic, channel, bytes === 0);
      if (asking !== undefined) {
        pacing.busy = this.#publishOnceAnswered(request, asking);
        return false;
      }
    }
    const exceeds = qos === 2 && this.#beyondReceiveMaximum(packetId);
    if (exceeds && this.link.level === 5 && this.answers.withheld === undefined) {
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
    const large = bytes > LARGE_MESSAGE_BYTES;
    const cleanup = large && !cleaned &&
      cleanupBeforePublish(this.broker.providers.values(), bytes);
    if (cleanup) {
      pacing.busy = this.#publishAfter(cleanup, request);
      return false;
    }
    const reservation = large
      ? reserveForPublish(this.broker.providers.values(), bytes, session.clientId)
      : undefined;
    if (large && reservation === undefined) {
      this.#refuse(request, OUT_OF_MEMORY);
      return false;
    }
    if (qos === 1 && publisher.direct.isOn) this.#allowDirectWay();
    const token = this.#expectAnswer(request);
    const { overloaded, fanOut, payloadFree, hasItsShare } = qos === 2
      ? this.broker.exactlyOnce.hold(session, request, route, this.answers, token)
      : publisher.publish(request, session.clientId, this.answers, token, access?.rules, route);
    pacing.overloaded = overloaded;
    this.#fanOut += fanOut;
    const will = session.will.armed;
    const isOnWillTopic = request.topic === will?.topic;
    const isNews = isOnWillTopic || will !== undefined && isBirthFor(will.topic, request.topic);
    if (isNews && publisher.refusal(request, route, access?.rules) === undefined) {
      if (isOnWillTopic) this.broker.clients.publishedOnWillTopic(session);
      else this.broker.clients.publishedBirth(will!);
    }
    if (payloadFree) this.#freePayload(request, token);
    // An MQTT 3.1.1 client does not know the Receive Maximum, and its PUBRELs are queued behind its
    // publishes. Waiting for a PUBREL would deadlock, so read one Receive Maximum of publishes at a
    // time.
    const isFull = exceeds && this.answers.outstanding >= this.broker.exactlyOnce.receiveMaximum;
    if (isFull || hasItsShare) pacing.busy = pacing.allAnswered();
    if (reservation !== undefined) {
      pacing.busy = (pacing.busy ?? pacing.allAnswered()).finally(reservation.release);
    }
    return !pacing.mustWait && !this.#mayBeLong();
  }

  /** A payload stays for comparing with a repeat, but an answered one keeps no page from the pool. */
  #freePayload({ payload }: PublishPacket, token: number): void {
    const { answers, link: { input } } = this;
    if (!answers.refersTo(token, payload)) input.release(payload);
    else if (answers.isAnswered(token) && input.leaveToAnswers(payload)) answers.forget(token);
  }

  /** Only a connection that publishes spends memory on it. A saguin's bridge sends its own batches. */
  #allowWaiting(): void {
    const { answers, broker: { publisher } } = this;
    if (this.link.dialect !== PLAIN_MQTT) return;
    const patience = answers.patience = publisher.newPatience();
    this.pacing.beforeWait = () => {
      if (answers.outstanding === 0) return;
      publisher.direct.waiting.storeBefore(this.session.clientId);
      patience.stopWaiting();
    };
  }

  /** Only a connection that can use the direct way spends memory on it. A saguin's bridge cannot. */
  #allowDirectWay(): void {
    if (this.answers.pace !== undefined || this.link.dialect !== PLAIN_MQTT) return;
    this.answers.pace = new PublisherPace();
  }

  /**
   * A consumer of a work queue may publish a job's result and then report the job as done. The
   * delay ensures that the result is stored before the job is deleted.
   */
  async #publishBehind(request: PublishPacket): Promise<void> {
    await this.pacing.allAnswered();
    if (this.link.open) this.#publish(request);
  }

  async #publishAfter(cleanup: Promise<void>, request: PublishPacket): Promise<void> {
    await cleanup;
    if (this.link.open) this.#publish(request, true);
  }

  async #publishOnceAnswered(request: PublishPacket, asking: Promise<boolean>): Promise<void> {
    const answered = await asking;
    if (!this.link.open) return;
    if (answered) return void this.#publish(request);
    // Without a reply, the client sends the message again after it has reconnected.
    if (this.pacing.stopping) return;
    // An error in a PUBREC would end an exchange whose first PUBLISH the broker may already hold.
    if (request.qos === 2 && request.dup) this.link.end(NO_ANSWER);
    else this.#refuse(request, NO_ANSWER);
  }

  /**
   * Several job responses are processed concurrently, so that they can share a storage commit. The
   * promise never rejects.
   */
  async #respond(request: PublishPacket): Promise<void> {
    const { session, broker, answers } = this;
    const token = this.#expectAnswer(request);
    try {
      const refusal = await broker.clients.request(session, this.link, request);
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
    if (++this.#publishes < PUBLISHES_PER_CHECK && this.#fanOut < FAN_OUT_PER_CHECK) {
      return false;
    }
    this.#publishes = 0;
    this.#fanOut = 0;
    return true;
  }

  /** A QoS 2 publish is counted from now until its PUBREL arrives. */
  #beyondReceiveMaximum(packetId: number): boolean {
    return (this.#unreleased ??= new Set()).add(packetId).size >
      this.broker.exactlyOnce.receiveMaximum;
  }

  async #endBeyondReceiveMaximum(request: PublishPacket): Promise<void> {
    await this.pacing.allAnswered();
    if (this.answers.withheld !== undefined && this.link.open) return void this.#publish(request);
    const { context, exactlyOnce } = this.broker;
    const { clientId, user } = this.session;
    const refusal = { ...exactlyOnce.tooMany, code: Reason.ReceiveMaximumExceeded };
    refusedPublish(context, { clientId, user, topic: request.topic }, refusal);
    this.link.end(refusal);
  }

  /** At QoS 2 a command to the broker runs once, when its PUBLISH first arrives. */
  async #control(request: PublishPacket, verb: ControlTopic["verb"]): Promise<void> {
    await this.pacing.allAnswered();
    const { session, broker } = this;
    if (!this.link.open) return;
    const { qos, packetId } = request;
    const token = this.#expectAnswer(request);
    const applies = qos !== 2 || broker.exactlyOnce.apply(session, packetId, request);
    // A worker that has lost its state may reuse a packet identifier for another job. The
    // Correlation Data identifies the job, so every response is processed; a true duplicate finds
    // that its lease has ended.
    const runs = applies || verb === "response";
    const refusal = runs ? await broker.clients.request(session, this.link, request) : undefined;
    if (refusal === undefined || (!applies && request.dup)) {
      return this.answers.answered(token, undefined);
    }
    // A PUBREC with an error code ends the QoS 2 exchange (MQTT 5, section 4.3.3).
    forgetApplied(session, packetId);
    broker.publisher.refuse(request, session.clientId, this.answers, token, refusal);
  }

  /** Called in the order in which the publishes arrived. */
  answer(kind: AnswerKind, packetId: number, refusal: Refusal | undefined): void {
    if (kind === 0 || !this.link.open) return;
    // An MQTT 3.1.1 acknowledgement cannot report a failure, so close the connection instead.
    if (refusal !== undefined && refusal !== DROPPED && this.link.level === 4) {
      return this.link.end(refusal);
    }
    const { packets } = this.link.output;
    if (refusal === undefined) {
      if (kind === 1) packets.puback(packetId);
      else packets.pubrec(packetId);
    } else {
      if (kind === 2) this.#unreleased?.delete(packetId);
      if (refusal.unavailable !== undefined && this.#withholding !== undefined) return;
      const userProperties = this.link.dialect.explain?.(refusal);
      const explanation = { reasonString: refusal.reason, ...userProperties && { userProperties } };
      if (kind === 1) packets.puback(packetId, refusal.code, explanation);
      else packets.pubrec(packetId, refusal.code, explanation);
    }
    this.link.output.schedule();
  }

  /** Returns false if the read loop must wait before the next packet. */
  release({ packetId }: AcknowledgementPacket): boolean {
    const { pacing } = this;
    this.#unreleased?.delete(packetId);
    if (this.#withholding?.queuesRelease(packetId)) return true;
    pacing.releases();
    void this.#release(packetId).finally(() => pacing.released());
    return !pacing.full;
  }

  /** The promise never rejects. */
  async #release(packetId: number): Promise<void> {
    const { session, link } = this;
    try {
      const retained = this.#behindRetained?.sent;
      const outcome = await this.broker.exactlyOnce.release(session, packetId);
      if (retained !== undefined) await retained;
      // Send no PUBCOMP if another connection has taken over the session.
      if (!link.open || session.link !== link) return;
      if ("refusal" in outcome) return this.#releaseFailed(packetId, outcome.refusal);
      this.link.output.packets.pubcomp(packetId, outcome.code);
      this.link.output.schedule();
    } catch (error) {
      this.broker.context.log.error(
        "the PUBREL of a QoS 2 publish failed on an internal error; please report this bug",
        {
          client: session.clientId,
          error: errorText(error),
        },
      );
      link.end(INTERNAL_ERROR);
    }
  }

  #releaseFailed(packetId: number, refusal: Refusal): void {
    if (refusal.unavailable && this.#withholding) {
      this.#withholding.releaseFailed(refusal.unavailable, packetId);
    } else this.link.end(refusal);
  }

  // ---------------------------------------------------------------------- subscribe and unsubscribe

  /**
   * Resolves when all earlier publishes of the connection are acknowledged. To shorten the wait, it
   * asks storage to commit now and not at the end of its commit interval.
   */
  #behindPublishes(): Promise<void> {
    const answered = this.pacing.allAnswered();
    if (this.answers.outstanding > 0) this.broker.publisher.destinations.broadcast.order.hurry();
    return answered;
  }

  /** Returns `first`, and the packets behind it that can share its flush or its replay. */
  #batch<Packet extends SubscribePacket | UnsubscribePacket>(
    first: Packet,
    added: readonly SubscriptionRequest[],
  ): Packet[] {
    if (!this.broker.clients.gainsByBatch(this.session, added)) return [first];
    const { input, output } = this.link;
    const following = input.following(first);
    if (packetTrace.on) following.forEach((each) => traceReceived(output.packets.traced!, each));
    return [first, ...following];
  }

  async subscribe(first: SubscribePacket): Promise<void> {
    const packets = this.#batch(first, first.subscriptions);
    do await this.#subscribeSome(packets); while (packets.length > 0 && this.link.open);
  }

  /** Takes packets off the front of `packets`: all of them, unless a login back end is slow to answer. */
  async #subscribeSome(packets: SubscribePacket[]): Promise<void> {
    const { session, link, broker, broker: { context: { clock } } } = this;
    await this.#behindPublishes();
    if (this.#unsubscribes?.areWaiting) {
      const all = packets.flatMap(({ subscriptions }) => subscriptions);
      await this.#unsubscribes.beforeSubscribe(all.map(({ filter }) => filter));
    }
    const asked = session.access?.rules.asked;
    const releases: (() => void)[] = [];
    const requests: SubscribeRequest[] = [];
    const askUntil = clock.monotonic() + MOST_ASKING_MS;
    let isUnanswered = false;
    try {
      while (packets.length > 0 && link.open && clock.monotonic() < askUntil) {
        const packet = packets.shift()!;
        if (asked !== undefined) {
          const release = await asked.hold(
            packet.subscriptions.slice(0, broker.context.limits.maxSubscriptions)
              .map(({ filter }) => ({ access: "subscribe", topic: filter })),
          );
          isUnanswered = release === undefined;
          if (release === undefined) break;
          releases.push(release);
        }
        requests.push(this.#requestOf(packet));
      }
      if (link.open && requests.length > 0) {
        await broker.clients.subscribe(session, requests, () => this.#betweenSubscribes());
        if (link.open) this.#holdAnswers();
      }
      // Clients subscribe again after a reconnect, but not after an error in a SUBACK.
      if (isUnanswered) link.end(NO_ANSWER);
    } catch (error) {
      if (!(error instanceof SubscribeProtocolError)) throw error;
      link.end(error.refusal);
    } finally {
      for (const release of releases) release();
    }
  }

  #requestOf(packet: SubscribePacket): SubscribeRequest {
    const { link } = this;
    return {
      filters: this.bridge ? packet.subscriptions.map(ofBridge) : packet.subscriptions,
      identifier: packet.subscriptionIdentifier,
      userProperties: packet.userProperties,
      answer(codes, reason) {
        if (!link.open) return;
        const explanation = reason === undefined ? undefined : { reasonString: reason };
        link.output.packets.suback(packet.packetId, codes, explanation);
        link.output.schedule();
      },
    };
  }

  async #betweenSubscribes(): Promise<boolean> {
    this.#holdAnswers();
    await this.#behindPublishes();
    return this.link.open;
  }

  /**
   * Lets a subscription's retained messages go ahead of later answers, while reading goes on. They
   * take a place among the publishes, behind which everything but PINGRESP and PUBCOMP waits anyway.
   */
  #holdAnswers(): void {
    const sent = retainedAhead(this.session, MOST_HELD_MS - this.#heldMs);
    if (sent === undefined) return;
    const held = this.#behindRetained = { sent, pings: 0 };
    const token = this.answers.push(0, 0, 0);
    const countHeld = this.#beginHolding();
    void sent.then(() => {
      countHeld();
      this.#behindRetained = undefined;
      while (held.pings-- > 0 && this.link.open) this.ping();
      this.answers.answered(token, undefined);
    });
  }

  /** Returns the function to call when the later packets are no longer held. */
  #beginHolding(): () => void {
    const { clock } = this.broker.context;
    const since = clock.monotonic();
    this.#resetHeldAfterPause();
    return () => this.#heldMs += clock.monotonic() - since;
  }

  #resetHeldAfterPause(): void {
    this.link.input.afterPause = () => {
      this.#heldMs = 0;
      if (this.#behindRetained !== undefined) this.#resetHeldAfterPause();
    };
  }

  ping(): void {
    if (this.#behindRetained !== undefined) {
      this.#behindRetained.pings++;
      return;
    }
    this.link.output.packets.pingresp();
    this.link.output.schedule();
  }

  async unsubscribe(first: UnsubscribePacket): Promise<void> {
    const packets = this.#batch(first, []);
    await this.#behindPublishes();
    if (!this.link.open) return;
    const { broker, session, link } = this;
    this.#unsubscribes ??= new Unsubscribes(broker, session, link, (error) => {
      broker.context.log.error("an UNSUBSCRIBE failed on an internal error", {
        client: session.clientId,
        error: errorText(error),
      });
      link.end(INTERNAL_ERROR);
    });
    const batch = packets.map(openUnsubscribe);
    while (batch.length > 0 && link.open) {
      const countHeld = session.outbox.owesValues() ? this.#beginHolding() : undefined;
      await this.#unsubscribes.take(batch.shift()!, batch, MOST_HELD_MS - this.#heldMs);
      countHeld?.();
    }
  }

  /** Resolves when all earlier packets have their answers. Nothing is read meanwhile. */
  async allAnswered(): Promise<void> {
    await this.pacing.allAnswered();
    if (this.#unsubscribes?.areWaiting) await this.#unsubscribes.beforePause();
  }
}

/**
 * For another broker's bridge, No Local is set unless the subscription is shared, so that messages
 * do not loop back.
 */
function ofBridge(asked: SubscriptionRequest): SubscriptionRequest {
  return { ...asked, noLocal: splitShared(asked.filter) === undefined, retainAsPublished: true };
}
