import type { Relays } from "../../broker/publishing/relays.ts";
import type { SequenceNumbers } from "../../broker/publishing/succession.ts";
import { Reason } from "../../broker/refusals/reason.ts";
import { channelExpiry, isExpired } from "../../broker/session/delivery.ts";
import { PacketType } from "../../mqtt/packet.ts";
import { Fifo } from "../../platform/fifo.ts";
import { type Message, NO_HEADERS, type QoS } from "../../storage/record.ts";
import type { PeerConnection, Terms } from "../client/connection.ts";
import { type PeerAcknowledgement, refusalText } from "../client/server_packets.ts";
import type { BridgeContext } from "../context.ts";
import { aheadOf, BridgeLane, type Parcel } from "./lane.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";

/**
 * The number of packet identifiers, starting from 1, that the bridge reserves for QoS 2 messages.
 */
const QOS_2_IDS = 16;
/** The highest packet identifier for a PUBLISH. Higher ones are for SUBSCRIBE and UNSUBSCRIBE. */
export const LAST_PUBLISH_ID = 65_000;

/**
 * The maximum number of messages that a bridge sends from one queue before it moves on to the next
 * queue.
 */
const TURN = 16;
/**
 * The bridge yields to the event loop after sending this many QoS 1 or 2 messages. This keeps a
 * busy bridge from delaying local clients.
 */
const BURST = 20;

/**
 * The number of disconnects after which a bridge treats a message as refused. A disconnect counts
 * against the oldest unacknowledged message. This is needed because some brokers refuse a message
 * by closing the connection.
 */
const STRIKES = 3;

/** Reason codes that reject the message itself, so that a retry cannot succeed. */
const FOR_GOOD: readonly number[] = [
  Reason.TopicNameInvalid,
  Reason.PacketTooLarge,
  Reason.PayloadFormatInvalid,
];

interface Flight {
  readonly packetId: number;
  readonly parcel: Parcel;
  readonly lane: BridgeLane;
  readonly qos: QoS;
  /** True once the PUBREC has arrived. */
  received: boolean;
  /** True if the message was sent before the previous one of its topic was acknowledged. */
  follows: boolean;
}

/**
 * Sends the outgoing messages of one bridge and tracks those that are not yet acknowledged. The
 * bridge's outgoing queues share one in-flight limit and are served round-robin. Unacknowledged
 * messages are kept when a connection is lost, and are sent first on the next connection.
 */
export class BridgeOutbox {
  #link: { readonly connection: PeerConnection; readonly terms: Terms } | undefined;
  readonly #turns = new Set<BridgeLane>();
  /** The messages in flight by packet identifier, oldest first. */
  readonly #flights = new TurnoverMap<number, Flight>();
  /**
   * The unacknowledged messages from an earlier connection that have not been resent on the current
   * connection yet.
   */
  readonly #again = new Fifo<Flight>();
  /**
   * The QoS 2 packet identifiers that the remote broker may still consider in use, for example
   * after this broker restarted in the middle of an exchange. The bridge frees each one with a
   * PUBREL before using it again.
   */
  readonly #doubtful = new Set(Array.from({ length: QOS_2_IDS }, (_, at) => at + 1));
  #releasing = false;
  readonly #strikes = new WeakMap<Parcel, number>();
  #lastId = QOS_2_IDS;
  #lastTurn = 0;
  #planned = false;
  #burst = 0;
  #saidNoRetain = false;

  /** @param left a callback that is called for every message that is sent to the peer */
  constructor(
    private readonly deps: BridgeContext,
    private readonly relays: Relays,
    private readonly left: (message: Message) => void,
  ) {}

  lane(filter: string, stored: boolean): BridgeLane {
    return new BridgeLane(this.deps, filter, stored, (lane) => {
      this.#turns.add(lane);
      if (this.#planned) return;
      this.#planned = true;
      queueMicrotask(() => {
        this.#planned = false;
        this.pump();
      });
    });
  }

  get inFlight(): number {
    return this.#flights.size;
  }

  /** The message that has waited longest for its acknowledgement. */
  get oldest(): Message | undefined {
    return this.#flights.values().next().value?.parcel.message;
  }

  opened(connection: PeerConnection, terms: Terms): void {
    this.#link = { connection, terms };
    this.deps.chained = terms.relays && this.deps.settings.inflightPerTopic === 1;
    this.#saidNoRetain = this.#releasing = false;
    const flights = [...this.#flights.values()];
    if (terms.sessionPresent) { for (const flight of flights) this.#again.push(flight); }
    else {
      this.#doubtful.clear();
      this.#flights.clear();
      for (const { lane, parcel } of flights.reverse()) {
        lane.ready.unshift([parcel]);
        this.#turns.add(lane);
      }
    }
  }

  /**
   * Called when the connection to the remote broker is lost. Returns true if the oldest
   * unacknowledged message is now treated as refused.
   *
   * That happens after `STRIKES` disconnects without an acknowledgement for the message. The reason
   * is that many brokers refuse a message by disconnecting, and MQTT 3.1.1 has no other way.
   */
  lost(reason: string): boolean {
    this.#link = undefined;
    this.#again.clear();
    const [oldest] = this.#flights.values();
    if (oldest === undefined || oldest.received) return false;
    const { parcel, lane } = oldest;
    const strikes = (this.#strikes.get(parcel) ?? 0) + 1;
    this.#strikes.set(parcel, strikes);
    if (strikes < STRIKES) return false;
    // Set aside all in-flight messages of the topic, so that they stay in order.
    for (const flight of this.#flights.values()) {
      const same = flight.lane === lane && flight.parcel.message.topic === parcel.message.topic;
      if (!same || flight.received) continue;
      this.#flights.delete(flight.packetId);
      if (flight.qos === 2) this.#doubtful.add(flight.packetId);
      lane.refuse(flight.parcel, `the link ends whenever this is sent: ${reason}`);
    }
    return true;
  }

  answered(answer: PeerAcknowledgement): void {
    const { type, packetId, code } = answer;
    const flight = this.#flights.get(packetId);
    if (flight === undefined) return void this.#doubtful.delete(packetId);
    if (type === PacketType.Pubrec && code < 0x80) {
      flight.received = true;
      return this.#release(packetId);
    }
    const { lane, parcel } = flight;
    this.#flights.delete(packetId);
    if (code < 0x80) {
      if (parcel.message.messageId !== "") this.deps.sent++;
      return lane.finish(parcel);
    }
    // The peer does not know this packet identifier: it either completed the exchange or lost it.
    // Resend, because a duplicate is better than a loss.
    if (type === PacketType.Pubcomp) {
      lane.ready.unshift([parcel]);
      return void this.#turns.add(lane);
    }
    const reason = `the peer refused it: ${refusalText(answer)}`;
    if (FOR_GOOD.includes(code)) this.#drop(flight, reason);
    else if (flight.follows) lane.bounce(parcel);
    else lane.refuse(parcel, reason);
  }

  /**
   * Sends queued messages to the peer until the in-flight limit is reached. Unacknowledged messages
   * from an earlier connection are resent first.
   */
  pump(): void {
    while (this.#hasRoom && this.#again.length > 0) {
      const flight = this.#again.shift()!;
      if (this.#flights.get(flight.packetId) !== flight) continue;
      if (flight.received) this.#release(flight.packetId);
      else this.#write(flight, true);
    }
    for (const lane of this.#turns) {
      if (!this.#hasRoom) return;
      let sent = 0;
      while (sent < TURN && lane.ready.length > 0 && this.#hasRoom && this.#sendNext(lane)) sent++;
      if (sent === 0) continue;
      // Adding the lane again moves it to the end, so this loop visits it again after the others.
      this.#turns.delete(lane);
      if (lane.ready.length > 0) this.#turns.add(lane);
    }
  }

  readonly #rested = () => {
    this.#burst = 0;
    this.pump();
  };

  get #hasRoom(): boolean {
    if (this.#burst >= BURST) return false;
    if (this.#link === undefined || this.#link.connection.congested) return false;
    const window = Math.min(this.#link.terms.window, LAST_PUBLISH_ID - QOS_2_IDS);
    return this.#flights.size - this.#again.length < window;
  }

  /**
   * Sends the next message of the outgoing queue `lane` to the peer. Returns false if no packet
   * identifier is free.
   */
  #sendNext(lane: BridgeLane): boolean {
    const parcel = lane.ready.peek()!;
    const { maxQos, relays } = this.#link!.terms;
    // Stored messages need at least QoS 1, because only acknowledgements advance the position. A
    // peer that detects duplicates by id does not need QoS 2.
    const wanted = Math.max(parcel.message.qos, lane.stored ? 1 : 0);
    const qos = Math.min(wanted, maxQos, relays ? 1 : 2) as QoS;
    const packetId = qos === 0 ? 0 : qos === 1 ? this.#nextId() : this.#nextQos2Id();
    if (packetId === undefined) return false;
    lane.ready.shift();
    if (parcel.perishable && isExpired(parcel.message, this.deps.context.clock.wall())) {
      this.deps.unsent.expired++;
      lane.finish(parcel);
      return true;
    }
    const flight = { packetId, parcel, lane, qos, received: false, follows: false };
    if (qos > 0) this.#flights.set(packetId, flight);
    this.#write(flight, false);
    return true;
  }

  #nextId(): number {
    do this.#lastId = (this.#lastId < LAST_PUBLISH_ID ? this.#lastId : QOS_2_IDS) + 1; while (
      this.#flights.has(this.#lastId)
    );
    return this.#lastId;
  }

  /**
   * Returns a free QoS 2 packet identifier, or undefined if there is none. Identifiers that the
   * peer may still consider in use are first freed with PUBREL. Otherwise the peer would treat a
   * new message as a duplicate.
   */
  #nextQos2Id(): number | undefined {
    if (this.#doubtful.size > 0) {
      if (!this.#releasing) { for (const packetId of this.#doubtful) this.#release(packetId); }
      this.#releasing = true;
      return undefined;
    }
    for (let packetId = 1; packetId <= QOS_2_IDS; packetId++) {
      if (!this.#flights.has(packetId)) return packetId;
    }
  }

  #release(packetId: number): void {
    this.#link!.connection.packets.pubrel(packetId);
    this.#link!.connection.flush();
  }

  #write(flight: Flight, dup: boolean): void {
    const { connection, terms } = this.#link!;
    const { packetId, qos, lane, parcel, parcel: { message } } = flight;
    if (message.retain && !terms.retains && !this.#saidNoRetain) {
      this.#saidNoRetain = true;
      this.deps.warn("the peer of a bridge retains nothing; values cross without the flag");
    }
    const bare = connection.level === 4 || message.messageId === "";
    const delivery = {
      message,
      qos,
      retain: message.retain && terms.retains,
      identifiers: [],
      labels: NO_HEADERS,
      expiry: channelExpiry(message, this.deps.context.clock),
    };
    const labelled = bare ? delivery : this.relays.labelled(delivery, this.#turnOf(flight));
    if (!connection.packets.publish(labelled, packetId, dup)) {
      const most = connection.packets.maximumPacketSize;
      return this.#drop(flight, `it is larger than the ${most} bytes that the peer takes`);
    }
    connection.flush();
    if (qos > 0 && this.#burst++ === 0) setImmediate(this.#rested);
    this.left(message);
    if (qos > 0) return;
    this.deps.sent++;
    lane.finish(parcel);
  }

  #turnOf(flight: Flight): SequenceNumbers | undefined {
    if (!flight.lane.chained) return undefined;
    const ahead = aheadOf(flight.parcel);
    const own = flight.parcel.turn = ++this.#lastTurn;
    flight.follows = ahead !== undefined;
    // If the previous message was never sent, name this one as its own predecessor, so that the
    // peer refuses it.
    return { own, after: ahead === undefined ? 0 : ahead.turn ?? own };
  }

  #drop({ packetId, lane, parcel }: Flight, reason: string): void {
    this.#flights.delete(packetId);
    this.deps.notSent("peer_refused", parcel.message.topic, reason);
    lane.finish(parcel);
  }
}
