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

/** Packet identifiers: the first few are for QoS 2, the last ones are left to subscriptions. */
const QOS_2_IDS = 16;
export const LAST_PUBLISH_ID = 65_000;

/** Messages of one lane in a row. */
const TURN = 16;
/** Messages with QoS after which local clients are served, however wide the window is. */
const BURST = 20;

/** Connections that end on the same message before the peer counts as refusing it. */
const STRIKES = 3;

/** Refusals of the message itself, which no wait mends. */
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
  /** PUBREC has come. */
  received: boolean;
  /** It left before the one ahead of it was answered. */
  follows: boolean;
}

/**
 * The window of one bridge: its lanes take turns in it. What is in flight outlives a connection,
 * and is sent first on the next one.
 */
export class BridgeOutbox {
  #link: { readonly connection: PeerConnection; readonly terms: Terms } | undefined;
  readonly #turns = new Set<BridgeLane>();
  /** Oldest first. */
  readonly #flights = new TurnoverMap<number, Flight>();
  /** Flights that this connection has not carried yet. */
  readonly #again = new Fifo<Flight>();
  /** QoS 2 identifiers under which the peer may hold what is forgotten here. */
  readonly #doubtful = new Set(Array.from({ length: QOS_2_IDS }, (_, at) => at + 1));
  #releasing = false;
  readonly #strikes = new WeakMap<Parcel, number>();
  #lastId = QOS_2_IDS;
  #lastTurn = 0;
  #planned = false;
  #burst = 0;
  #saidNoRetain = false;

  /** `left` hears of every message that is written to the peer. */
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

  /** The message that has waited longest for its answer. */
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
   * Many brokers refuse a message by hanging up, and MQTT 3.1.1 has no other way. True when a message
   * was set aside for that.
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
    // Its topic steps back as a whole, so that nothing overtakes it.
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
    // The peer knows of no such exchange: it was finished, or forgotten. A repeat beats a loss.
    if (type === PacketType.Pubcomp) {
      lane.ready.unshift([parcel]);
      return void this.#turns.add(lane);
    }
    const reason = `the peer refused it: ${refusalText(answer)}`;
    if (FOR_GOOD.includes(code)) this.#drop(flight, reason);
    else if (flight.follows) lane.bounce(parcel);
    else lane.refuse(parcel, reason);
  }

  /** Sends what there is room for. */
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
      // Added again, the lane comes up again in this loop, behind the others.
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

  /** False: the lane waits for a packet identifier. */
  #sendNext(lane: BridgeLane): boolean {
    const parcel = lane.ready.peek()!;
    const { maxQos, relays } = this.#link!.terms;
    // A position moves by answers only. A peer that knows repeats by their id needs no QoS 2.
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

  /** A peer would take a new message under an identifier that it still holds for a repeat. */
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
    // Behind one that has never left it names itself, which the peer cannot have stored.
    return { own, after: ahead === undefined ? 0 : ahead.turn ?? own };
  }

  #drop({ packetId, lane, parcel }: Flight, reason: string): void {
    this.#flights.delete(packetId);
    this.deps.notSent("peer_refused", parcel.message.topic, reason);
    lane.finish(parcel);
  }
}
