import type { Refusal } from "../broker/refusals/reason.ts";
import type { BorrowedDelivery, ClientLink } from "../broker/session/link.ts";
import type { Session } from "../broker/session/session.ts";
import type { Headers } from "../storage/record.ts";
import type { OutputQueue } from "./output_queue.ts";
import type { ConnectPacket, InboundPacket, PublishPacket } from "./packet.ts";

/** What a connection speaks after its CONNECT: plain MQTT, or MQTT with extensions. */
export interface Dialect {
  /** The User Properties of the CONNACK. */
  readonly greeting?: Headers;
  readonly nested?: NestedPackets;
  /** Returns false if the PUBLISH exceeds the client's Maximum Packet Size. */
  readonly deliver: (
    wire: Wire,
    delivery: BorrowedDelivery,
    packetId: number,
    dup: boolean,
  ) => boolean;
  /** Returns the delivery with the properties that `deliver` would give it, for measuring. */
  readonly asSent: (delivery: BorrowedDelivery) => BorrowedDelivery;
  /** Returns the User Properties of the answer to a refused publish. */
  readonly explain?: (refusal: Refusal) => Headers | undefined;
  /** Called when the connection has got its session. */
  connected?(session: Session, link: ClientLink): void;
  /** Handles a PUBLISH and returns true, if it belongs to an extension and is no message. */
  consumes?(packet: PublishPacket): boolean;
  /** Returns a PUBLISH of the client with what the extensions say about it. */
  received?(packet: PublishPacket): PublishPacket;
  /** Called for each PUBACK, before the session hears of it. */
  acknowledged(packetId: number): void;
}

/** Packets that arrive inside another packet. */
export interface NestedPackets {
  /** Starts on `packet` and returns true, if it contains other packets. */
  enter(packet: InboundPacket): boolean;
  readonly pending: boolean;
  /** @throws MalformedPacket */
  next(): InboundPacket;
}

export interface Wire {
  /** Encodes a delivery as one PUBLISH. Returns false if that is too large. */
  readonly writePublish: (delivery: BorrowedDelivery, packetId: number, dup: boolean) => boolean;
}

export type DialectOf = (packet: ConnectPacket, clientId: string, output: OutputQueue) => Dialect;

export const PLAIN_MQTT: Dialect = {
  deliver: (wire, delivery, packetId, dup) => wire.writePublish(delivery, packetId, dup),
  asSent: (delivery) => delivery,
  acknowledged() {},
};
