import { forAnotherBroker } from "../../broker/peers/origin_times.ts";
import { HISTORY_LABEL } from "../../broker/peers/progress_format.ts";
import type { RelayLabels, Relays } from "../../broker/peers/relays.ts";
import type { SequenceNumbers } from "../../broker/peers/topic_order.ts";
import { Reason } from "../../broker/refusals/reason.ts";
import { channelExpiry, isExpired } from "../../broker/session/delivery.ts";
import { PacketType } from "../../mqtt/packet.ts";
import { Fifo } from "../../platform/collections/fifo.ts";
import { memory } from "../../platform/memory/account.ts";
import { TurnoverMap } from "../../platform/collections/turnover_map.ts";
import { type Message, NO_HEADERS, type QoS, recordSize } from "../../storage/record.ts";
import type { ConnectionLoss, PeerConnection, Terms } from "../client/connection.ts";
import { type PeerAcknowledgement, refusalText } from "../client/server_packets.ts";
import type { BridgeContext } from "../context.ts";
import { SpeedAdvice } from "./advice.ts";
import { AnswerOrder, type OrderedPublish } from "./answer_order.ts";
import { aheadOf, BRIDGE_MEMORY, BridgeLane, orderKeyIn, type Parcel } from "./lane.ts";
import { PublishIds, QOS_1_IDS } from "./packet_ids.ts";
import { Parking, type PeerRefusal } from "./parking.ts";
import { PublishRate } from "./publish_rate.ts";
import { unfinishedBefore } from "./sparkplug_order.ts";
import { coalesced } from "../../platform/async/coalesced.ts";

const TURN = 16;
/** Yielding after this many QoS 1 or 2 messages keeps a bridge from delaying local clients. */
const BURST = 20;
/** Replaces `BURST` if the peer accepts batches, because a larger batch compresses better. */
const BATCH_BURST = 128;

/**
 * The number of disconnects after which a bridge treats a message as refused. A disconnect counts
 * against the oldest unacknowledged message. This is needed because some brokers refuse a message
 * by closing the connection.
 */
const STRIKES = 3;

/** The MQTT reason codes with which a remote broker rejects a message permanently. */
const FOR_GOOD: readonly number[] = [
  Reason.TopicNameInvalid,
  Reason.PacketTooLarge,
  Reason.PayloadFormatInvalid,
];

/**
 * The reason codes that can mean that the remote broker is full or overloaded, and may be refusing
 * all messages.
 */
const BUSY: readonly number[] = [
  Reason.UnspecifiedError,
  Reason.ImplementationSpecificError,
  Reason.QuotaExceeded,
];

/**
 * The wait for a missing PUBACK after a later one, by protocol level. The MQTT 5 wait is longer,
 * because a resend there needs a reconnect.
 */
const SKIPPED_AFTER_MS = { 4: 1_000, 5: 5_000 };
/** How long each topic is limited to one message in flight after the peer has skipped a publish. */
const SKIPPING_MS = 3_600_000;

/** The estimated network overhead of one retry: the packet headers and the acknowledgement. */
const TRY_BYTES = 256;
/** The estimated network traffic of one reconnect in bytes, including a TLS handshake. */
const RECONNECT_BYTES = 8 * 1024;

interface Flight extends OrderedPublish {
  readonly packetId: number;
  readonly parcel: Parcel;
  readonly lane: BridgeLane;
  readonly qos: QoS;
  /** True once the PUBREC has arrived. */
  received: boolean;
  /** True if the message was sent before the one ahead of it was acknowledged. */
  follows: boolean;
}

/**
 * Sends the outgoing messages of one bridge and tracks those that are not yet acknowledged. The
 * bridge's outgoing queues share one in-flight limit and are served round-robin. Unacknowledged
 * messages are kept when a connection is lost, and are sent first on the next connection.
 */
export class BridgeOutbox {
  #link: { readonly connection: PeerConnection; readonly terms: Terms } | undefined;
  #linkedAt = 0n;
  readonly #readyLanes = new Set<BridgeLane>();
  /** The messages in flight by packet identifier, oldest first. */
  readonly #flights = new TurnoverMap<number, Flight>();
  /** The unacknowledged messages from an earlier connection that have not been resent yet. */
  readonly #again = new Fifo<Flight>();
  readonly #ids = new PublishIds(this.#flights, (packetId) => this.#release(packetId));
  readonly #strikes = new WeakMap<Parcel, number>();
  #lastTurn = 0;
  readonly #pumpSoon = coalesced(queueMicrotask, () => this.pump());
  #burst = 0;
  #longestBurst = BURST;
  #saidNoRetain = false;
  readonly parking: Parking;
  readonly advice: SpeedAdvice;
  readonly #lanes = new Set<BridgeLane>();
  readonly #rate: PublishRate | undefined;
  /** Undefined if the remote broker also runs saguin, because saguin never skips a publish. */
  #order: AnswerOrder<Flight> | undefined;
  /**
   * The messages that the remote broker acknowledged out of order: an earlier message of the same
   * topic is still unacknowledged. If the earlier message must be resent, these messages are resent
   * after it, to keep the order.
   */
  #early: Flight[] = [];
  #skippedAt = -Infinity;
  /**
   * A temporary, lower limit on in-flight messages. It helps to find the message that makes the
   * remote broker close the connection. The limit starts at 1 and grows with each acknowledgement.
   * It is Infinity in normal operation.
   */
  #careful = Infinity;
  /**
   * The queue whose next message is suspected of making the remote broker close the connection. To
   * test this, the message is sent when nothing else is in flight.
   */
  #alone: BridgeLane | undefined;

  /** @param left called for every message that is sent to the remote broker */
  constructor(
    private readonly deps: BridgeContext,
    private readonly relays: Relays,
    private readonly left: (message: Message) => void,
  ) {
    this.parking = new Parking(deps);
    this.advice = new SpeedAdvice(deps);
    const { maxPublishRate } = deps.settings;
    if (maxPublishRate === undefined) return;
    this.#rate = new PublishRate(maxPublishRate, deps.context, () => this.pump());
  }

  lane(filter: string, stored: boolean): BridgeLane {
    const made = new BridgeLane(this.deps, this.parking, filter, stored, (lane) => {
      this.#readyLanes.add(lane);
      this.#pumpSoon();
    });
    this.#lanes.add(made);
    return made;
  }

  countMemory(): () => void {
    return memory.add({
      name: BRIDGE_MEMORY,
      measure: (report) => {
        const bytes = this.#lanes.values().reduce((sum, lane) => sum + lane.bytes(), 0);
        report(bytes, "bridge", this.deps.settings.name);
      },
    });
  }

  get inFlight(): number {
    return this.#flights.size;
  }

  get isHeldUp(): boolean {
    return this.#flights.size > 0 && this.#lanes.values().some((lane) => lane.isHeldUp);
  }

  get oldest(): Message | undefined {
    return this.#flights.values().next().value?.parcel.message;
  }

  topicInFlight(packetId: number): string | undefined {
    return this.#flights.get(packetId)?.parcel.message.topic;
  }

  opened(connection: PeerConnection, terms: Terms, moved: boolean): void {
    this.#link = { connection, terms };
    this.#linkedAt = this.deps.context.clock.wall();
    const { deps, deps: { settings, context } } = this;
    this.#longestBurst = terms.isSaguin ? BATCH_BURST : BURST;
    deps.toSaguin = terms.isSaguin;
    deps.window = terms.window;
    deps.chained = terms.isSaguin && settings.inflightPerTopic === 1;
    // A peer with MQTT 3.1.1 cannot refuse one message and accept the next.
    const ordered = connection.level === 4 && settings.wholeWindow;
    deps.perTopic = ordered ? Infinity : settings.inflightPerTopic;
    this.#order = terms.isSaguin ? undefined : new AnswerOrder(
      context.timers,
      SKIPPED_AFTER_MS[connection.level],
      (flights) => this.#skipped(flights),
    );
    this.#saidNoRetain = false;
    for (const flight of this.#flights.values()) {
      if (this.#dropsWithdrawn(flight) || !this.#expiredUnseen(flight)) continue;
      if (flight.parcel.rank === undefined) this.#rewind(flight);
      else if (!flight.received) this.#expire(flight);
    }
    this.#ids.opened(terms.sessionPresent, moved);
    const flights = [...this.#flights.values()];
    if (terms.sessionPresent && !moved) { for (const flight of flights) this.#again.push(flight); }
    else {
      this.#flights.clear();
      for (const { lane, parcel } of flights.reverse()) {
        lane.ready.unshift([parcel]);
        this.#readyLanes.add(lane);
      }
    }
    for (const lane of this.#lanes) lane.reconnected();
    this.parking.wake();
  }

  /**
   * Returns true if the oldest unacknowledged message now counts as refused. Many brokers refuse a
   * message by disconnecting, and MQTT 3.1.1 has no other way.
   */
  lost({ reason, kind }: ConnectionLoss): boolean {
    this.#link = undefined;
    this.#again.clear();
    this.#order?.stop();
    for (const flight of this.#early) this.#rewind(flight);
    const [oldest] = this.#flights.values();
    if (kind === "resend" || kind === "read_only") return false;
    if (oldest === undefined || oldest.received) return false;
    if (kind === "unanswered") {
      if (this.#order !== undefined) this.#noteSkip(oldest);
      if (this.#strike(oldest) < STRIKES && oldest.parcel.heldFor === undefined) return false;
      this.#rewind(oldest, this.#refusal(oldest, "busy", reason, RECONNECT_BYTES));
      return true;
    }
    const strikes = this.#strike(oldest);
    // A peer that hangs up may not deliver its last acknowledgements, so the oldest message can be
    // innocent. The last try of a message is therefore made with nothing else in flight.
    if (strikes >= STRIKES - 1 || this.#careful < Infinity) this.#careful = 1;
    if (strikes < STRIKES && oldest.parcel.heldFor !== "hangup") return false;
    const why = `the link ends whenever this is sent: ${reason}`;
    this.#rewind(oldest, this.#refusal(oldest, "hangup", why, RECONNECT_BYTES));
    if (this.#flights.size === 0) this.#careful = Infinity;
    return true;
  }

  /**
   * Drops what waits only in memory, sent or not, under `clean_session` or a rule's `max_qos`.
   * Otherwise a command that went into a dead link would be carried out after the outage.
   */
  dropUnkept(): void {
    const { cleanSession } = this.deps.settings;
    for (const lane of this.#lanes) {
      if (lane.stored || !cleanSession && lane.maxQos === undefined) continue;
      lane.dropAll("the link ended, and the message was only in memory");
      for (const { lane: own, packetId, qos, received } of [...this.#flights.values()]) {
        if (own !== lane || received) continue;
        this.#flights.delete(packetId);
        if (qos === 2) this.#ids.abandoned(packetId);
      }
    }
  }

  #strike({ parcel }: Flight): number {
    const strikes = (this.#strikes.get(parcel) ?? 0) + 1;
    this.#strikes.set(parcel, strikes);
    return strikes;
  }

  #refusal({ parcel }: Flight, kind: PeerRefusal["kind"], reason: string, more = 0): PeerRefusal {
    return { kind, reason, bytes: recordSize(parcel.message) + TRY_BYTES + more };
  }

  /** Drops a message in flight, and leaves those behind it in their places. */
  #expire({ packetId, qos, lane, parcel }: Flight): void {
    this.#flights.delete(packetId);
    if (qos === 2) this.#ids.abandoned(packetId);
    if (!parcel.finished) this.deps.unsent.expired++;
    lane.finish(parcel);
  }

  /** A message whose publisher was refused when the link ended must not arrive after the outage. */
  #dropsWithdrawn({ packetId, qos, lane, parcel, received }: Flight): boolean {
    if (lane.stored || received || !parcel.dropIfRemoved?.()) return false;
    this.#flights.delete(packetId);
    if (qos === 2) this.#ids.abandoned(packetId);
    lane.finish(parcel);
    return true;
  }

  /** Queues all in-flight messages of the topic of `first` for resending, in order. */
  #rewind(first: Flight, refusal?: PeerRefusal): void {
    // The next connection would send the other Sparkplug topics first.
    const withOthers = this.#link === undefined && refusal === undefined;
    const goesBack = (flight: Flight) =>
      sameTopic(flight, first) || withOthers && flight.qos === 1 && bothRanked(flight, first);
    const flights = [...this.#flights.values(), ...this.#early]
      .filter((flight) => goesBack(flight) && !flight.received);
    this.#early = this.#early.filter((flight) => !goesBack(flight));
    for (const flight of flights) {
      const { packetId, lane, parcel } = flight;
      if (this.#flights.get(packetId) === flight) this.#flights.delete(packetId);
      flight.settled = true;
      if (flight.qos === 2) this.#ids.abandoned(packetId);
      if (flight === first && refusal !== undefined) lane.refuse(parcel, refusal);
      else lane.resend(parcel);
    }
  }

  #skipped(flights: readonly Flight[]): void {
    for (const flight of flights) {
      if (this.#flights.get(flight.packetId) !== flight) continue;
      this.#noteSkip(flight);
      const refused = this.#strike(flight) >= STRIKES || flight.parcel.heldFor !== undefined;
      const reason = "the peer answers other messages, but not this one";
      const more = this.#link!.connection.level === 5 ? RECONNECT_BYTES : 0;
      this.#rewind(flight, refused ? this.#refusal(flight, "denied", reason, more) : undefined);
    }
    const { connection } = this.#link!;
    if (connection.level === 4) this.pump();
    else connection.end({ reason: "the peer skipped a publish", kind: "resend" });
  }

  #noteSkip({ parcel }: Flight): void {
    if (parcel.heldFor !== undefined) return;
    if (!this.deps.skipping) {
      const { topic } = parcel.message;
      this.deps.warn("the peer of a bridge left a publish unanswered", { topic });
    }
    this.deps.skipping = true;
    this.#skippedAt = this.deps.context.clock.monotonic();
  }

  answered(answer: PeerAcknowledgement): void {
    const { type, packetId, code } = answer;
    const flight = this.#flights.get(packetId);
    if (flight === undefined) return this.#ids.freed(packetId);
    if (type === PacketType.Pubrec && code < 0x80) {
      flight.received = true;
      return this.#release(packetId);
    }
    this.#flights.delete(packetId);
    if (++this.#careful > this.#link!.terms.window) this.#careful = Infinity;
    const overtakes = flight.qos === 1 && this.#order?.answered(flight) === true;
    if (code >= 0x80) this.#refused(flight, answer);
    else if (overtakes && this.#overtakesOwnTopic(flight)) this.#early.push(flight);
    else this.#accepted(flight);
    if (this.#early.length === 0) return;
    for (const early of this.#early.splice(0)) {
      if (!sameTopic(early, flight) || this.#overtakesOwnTopic(early)) this.#early.push(early);
      else this.#accepted(early);
    }
  }

  #overtakesOwnTopic(flight: Flight): boolean {
    return this.#order!.before(flight.place).some((earlier) => sameTopic(earlier, flight));
  }

  #accepted({ lane, parcel }: Flight): void {
    const { deps } = this;
    if (parcel.message.messageId !== "") deps.sent++;
    this.parking.accepted++;
    parcel.accepted = true;
    if (deps.skipping) {
      deps.skipping = deps.context.clock.monotonic() - this.#skippedAt < SKIPPING_MS;
    } else if (this.#order !== undefined && parcel.rank === undefined) {
      const waiting = lane.waitingOn(parcel);
      this.advice.acknowledged(waiting, this.#flights.size, this.#link!.terms.window);
    }
    lane.finish(parcel);
  }

  #refused(flight: Flight, answer: PeerAcknowledgement): void {
    const { lane, parcel } = flight;
    const { type, code } = answer;
    // The peer does not know this packet identifier: it either completed the exchange or lost it.
    // Resend, because a duplicate is better than a loss.
    if (type === PacketType.Pubcomp) return lane.resend(parcel);
    const reason = `the peer refused it: ${refusalText(answer)}`;
    if (FOR_GOOD.includes(code)) return this.#drop(flight, reason);
    // A saguin refuses a message with this code if it has not stored the message before it.
    const outOfTurn = flight.follows && code === Reason.ImplementationSpecificError;
    if (outOfTurn || aheadOf(parcel) !== undefined) return lane.resend(parcel);
    lane.refuse(parcel, this.#refusal(flight, BUSY.includes(code) ? "busy" : "denied", reason));
  }

  pump(): void {
    while (this.#hasRoom && this.#again.length > 0) {
      const flight = this.#again.shift()!;
      if (this.#flights.get(flight.packetId) !== flight) continue;
      if (flight.received) this.#release(flight.packetId);
      // After a seek, the record would overtake older ones and then be sent once more.
      else if (flight.parcel.finished && flight.qos === 1) this.#flights.delete(flight.packetId);
      else this.#write(flight, true);
    }
    if (this.#alone !== undefined && !this.#sendAlone(this.#alone)) return;
    for (const lane of this.#readyLanes) {
      if (!this.#hasRoom) return;
      let sent = 0;
      while (sent < TURN && lane.ready.length > 0 && this.#hasRoom && this.#sendNext(lane)) sent++;
      if (this.#alone !== undefined) return;
      if (sent === 0) continue;
      // Adding the lane again moves it to the end, so this loop visits it again after the others.
      this.#readyLanes.delete(lane);
      if (lane.ready.length > 0) this.#readyLanes.add(lane);
    }
  }

  /** Returns true if other messages may be sent next. */
  #sendAlone(lane: BridgeLane): boolean {
    if (this.#flights.size > 0 || !this.#hasRoom) return false;
    this.#alone = undefined;
    if (lane.ready.length > 0) this.#sendNext(lane);
    return this.#alone === undefined;
  }

  readonly #rested = () => {
    this.#burst = 0;
    this.pump();
  };

  get #hasRoom(): boolean {
    if (this.#burst >= this.#longestBurst || this.deps.holding || this.deps.checking) return false;
    if (this.#link === undefined || this.#link.connection.congested) return false;
    const window = Math.min(this.#link.terms.window, QOS_1_IDS, this.#careful);
    return this.#flights.size - this.#again.length < window && (this.#rate?.allows() ?? true);
  }

  /** Returns false if no packet identifier is free, or if a message must be sent alone first. */
  #sendNext(lane: BridgeLane): boolean {
    const parcel = lane.ready.peek()!;
    if (parcel.finished) return lane.ready.shift() === parcel;
    if (parcel.dropIfRemoved?.()) {
      lane.finish(lane.ready.shift()!);
      return true;
    }
    const alone = parcel.heldFor === "hangup";
    if (this.#alone !== undefined) return false;
    if (alone && this.#flights.size > 0) {
      this.#alone = lane;
      return false;
    }
    const { maxQos, isSaguin } = this.#link!.terms;
    // Stored messages need at least QoS 1, because only acknowledgements advance the position. A
    // peer that detects duplicates by id does not need QoS 2.
    const wanted = Math.max(parcel.message.qos, lane.stored ? 1 : 0);
    const qos = Math.min(wanted, maxQos, lane.maxQos ?? 2, isSaguin ? 1 : 2) as QoS;
    const packetId = qos === 0 ? 0 : qos === 1 ? this.#ids.forQos1() : this.#ids.forQos2();
    if (packetId === undefined) return false;
    lane.ready.shift();
    // MQTT 3.1.1 has no property that could show that a message has expired.
    const perishable = parcel.perishable || this.#link!.connection.level === 4;
    if (perishable && this.#isExpired(parcel.message)) {
      this.deps.unsent.expired++;
      lane.finish(parcel);
      return true;
    }
    const flight = {
      packetId,
      parcel,
      lane,
      qos,
      received: false,
      follows: false,
      place: 0,
      settled: false,
    };
    if (qos > 0) this.#flights.set(packetId, flight);
    this.#write(flight, false);
    if (alone && this.#flights.size > 0) this.#alone = lane;
    return true;
  }

  #isExpired(message: Message): boolean {
    return isExpired(message, this.deps.context.clock.wall(), message.timestamp >= this.#linkedAt);
  }

  /** Returns the Message Expiry Interval to send, or undefined if there is none or it has run out. */
  #expiryOf({ message, perishable }: Parcel, saguin: boolean): number | undefined {
    if (message.properties.messageExpiry !== 0 || this.#isExpired(message)) {
      return channelExpiry(message, this.deps.context.clock);
    }
    // mosquitto reads 0 as "never expires".
    return saguin ? 0 : perishable ? 1 : undefined;
  }

  /** MQTT 3.1.1 has no message expiry, so the remote broker cannot detect the expiry itself. */
  #expiredUnseen({ parcel }: Flight): boolean {
    return this.#link!.connection.level === 4 &&
      isExpired(parcel.message, this.deps.context.clock.wall());
  }

  #release(packetId: number): void {
    this.#link!.connection.packets.pubrel(packetId);
    this.#link!.connection.flush();
  }

  #write(flight: Flight, dup: boolean): void {
    const { connection, terms } = this.#link!;
    const { packetId, qos, lane, parcel, parcel: { message } } = flight;
    // The peer may hold the identifier of a repeated QoS 2 message, so that exchange must end.
    if (!(dup && qos === 2) && this.deps.hasLost(message)) {
      this.#flights.delete(packetId);
      this.deps.unsent.superseded++;
      return lane.finish(parcel);
    }
    if (message.retain && !terms.retains && !this.#saidNoRetain) {
      this.#saidNoRetain = true;
      this.deps.warn(
        "the peer of a bridge does not support retained messages; they are sent without the RETAIN flag",
      );
    }
    const bare = connection.level === 4 || message.messageId === "";
    const delivery = {
      message,
      qos,
      retain: message.retain && terms.retains,
      identifiers: [],
      labels: NO_HEADERS,
      expiry: this.#expiryOf(parcel, terms.isSaguin),
    };
    const labels = bare
      ? undefined
      : this.relays.labels(message, terms.isSaguin, this.#turnOf(flight));
    if (labels !== undefined) {
      labels.step = parcel.step?.();
      labels.shiftMs = this.deps.peerClock?.shiftOf(message);
    }
    let sent = forAnotherBroker(delivery, terms.isSaguin);
    if (parcel.isHistory) sent = { ...sent, labels: [...sent.labels, HISTORY_LABEL] };
    const send = (labels: RelayLabels | undefined) =>
      connection.publish(sent, labels, packetId, dup);
    // A record that just fits the peer's limit matters more than its time, its step and the Will's flag.
    let fits = send(labels);
    if (!fits && labels?.shiftMs !== undefined) {
      labels.shiftMs = undefined;
      fits = send(labels);
    }
    parcel.hasStep = fits && labels?.step !== undefined;
    if (!fits && labels?.step) fits = send({ ...labels, step: undefined });
    if (!fits && labels?.will) fits = send({ ...labels, step: undefined, will: false });
    if (!fits) {
      const most = connection.packets.maximumPacketSize;
      return this.#drop(flight, `it is larger than the ${most} bytes that the peer takes`);
    }
    this.#rate?.sent();
    if (qos === 1) this.#order?.sent(flight);
    if (qos > 0 && this.#burst++ === 0) setImmediate(this.#rested);
    this.left(message);
    if (qos > 0) return;
    this.deps.sent++;
    parcel.sentAtQos0 = true;
    this.deps.trace?.ended(parcel.message, "sent");
    lane.finish(parcel);
  }

  #turnOf(flight: Flight): SequenceNumbers | undefined {
    if (!flight.lane.chains(flight.parcel)) return undefined;
    const crosses = flight.parcel.rank !== undefined;
    const ahead = crosses ? unfinishedBefore(flight.parcel) : aheadOf(flight.parcel);
    const own = flight.parcel.turn = ++this.#lastTurn;
    flight.follows = ahead !== undefined;
    // If the previous message was never sent, name this one as its own predecessor, so that the
    // peer refuses it.
    return { own, after: ahead === undefined ? 0 : ahead.turn ?? own };
  }

  #drop({ packetId, lane, parcel }: Flight, reason: string): void {
    this.#flights.delete(packetId);
    this.deps.notSent("peer_refused", parcel.message.topic, reason);
    if (!parcel.finished) parcel.refusedForGood?.();
    lane.finish(parcel);
  }
}

function bothRanked(a: Flight, b: Flight): boolean {
  return a.lane === b.lane && a.parcel.rank !== undefined && b.parcel.rank !== undefined;
}

function sameTopic(a: Flight, b: Flight): boolean {
  return a.lane === b.lane && orderKeyIn(a.parcel) === orderKeyIn(b.parcel);
}
