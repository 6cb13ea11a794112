import type { BorrowedMessage, Headers, Message, QoS } from "../../storage/record.ts";
import type { ReasonCode } from "../refusals/reason.ts";

/** A payload of this size or more goes to the socket without a copy into the output buffer. */
export const SHARED_PAYLOAD_BYTES = 32 * 1024;

/**
 * An outgoing PUBLISH before a listener encodes it. Subscribers with the same options may share one
 * object.
 */
export interface Delivery<M extends BorrowedMessage = Message> {
  readonly message: M;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly identifiers: readonly number[];
  /** The `saguin-*` User Properties that the broker adds to the message. */
  readonly labels: Headers;
  /**
   * The Response Topic and Correlation Data that a worker uses to report the result of a job from a
   * work queue. They are sent in place of the publisher's values.
   */
  readonly reply?: { readonly responseTopic: string; readonly correlationData: Uint8Array };
  /** In seconds. If it is undefined, the property is not sent. */
  readonly expiry: number | undefined;
  /** The payload is about to be overwritten, so the link must copy it whatever its size. */
  readonly borrowed?: boolean;
}

export type BorrowedDelivery = Delivery<BorrowedMessage>;

/** An MQTT 5 client gets the code and the text in a DISCONNECT. */
export interface CloseReason {
  readonly code: ReasonCode;
  readonly reason: string;
}

/**
 * The interface through which the broker core sends packets to one client connection. No method
 * blocks: the listener buffers the packets and writes them once per event-loop turn. After the
 * connection is closed or lost, every method does nothing.
 */
export interface ClientLink {
  readonly level: 4 | 5;
  /** The level as the CONNECT had it. It is 3 for MQTT 3.1, which is otherwise treated as 4. */
  readonly protocolVersion?: 3 | 4 | 5;
  readonly listener: string;
  readonly address: string;
  /** The number of bytes that are buffered and not yet written to the socket. */
  readonly buffered: number;
  /** False once the connection is closing or lost. */
  readonly open?: boolean;
  /** For how long the broker has kept the client's packets waiting, in all. */
  readonly pausedMs?: number;
  traffic?(): { seconds: number; publishes: number; bytesReceived: number; bytesSent: number };
  /**
   * `packetId` is 0 at QoS 0. Returns false and sends nothing if the packet exceeds the client's
   * Maximum Packet Size. The link may keep only a payload of `SHARED_PAYLOAD_BYTES` or more,
   * and none that is `borrowed`.
   */
  readonly deliver: (delivery: BorrowedDelivery, packetId: number, dup: boolean) => boolean;
  /** Returns true if the delivery fits the client's Maximum Packet Size. */
  readonly takes: (delivery: BorrowedDelivery) => boolean;
  /** Sends a PUBREL. `code` is given only to answer a PUBREC with an unknown packet identifier. */
  release(packetId: number, code?: ReasonCode): void;
  end(closeReason: CloseReason): void;
}
