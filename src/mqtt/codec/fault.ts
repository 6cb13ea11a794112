import { Reason, type ReasonCode } from "../../broker/refusals/reason.ts";

/** The CONNACK return codes of MQTT 3.1.1 (section 3.2.2.3). */
export const ReturnCode = {
  Accepted: 0x00,
  UnacceptableProtocolVersion: 0x01,
  IdentifierRejected: 0x02,
  ServerUnavailable: 0x03,
  BadUserNameOrPassword: 0x04,
  NotAuthorized: 0x05,
} as const;

/**
 * The packet that is sent to the client before its connection is closed. Undefined means that none
 * is sent.
 */
export type FaultAnswer =
  | { readonly packet: "connack"; readonly level: 4 | 5; readonly code: number }
  | { readonly packet: "disconnect"; readonly code: ReasonCode }
  | undefined;

/**
 * Describes why received bytes are not an acceptable packet. Such an error always closes the
 * connection. The class does not extend Error, so that a hostile client cannot make the broker
 * build a stack trace for each connection.
 */
export class MalformedPacket {
  constructor(
    /** The MQTT 5 reason code. */
    readonly code: ReasonCode,
    /** A one-sentence explanation, used in the log and as the Reason String. */
    readonly reason: string,
    /**
     * The protocol level that the CONNECT declared, even an unsupported one. Undefined if decoding
     * failed before the level.
     */
    readonly level: number | undefined,
    /**
     * True if the error is in the connection's first packet, where the only possible reply is a
     * CONNACK.
     */
    readonly inConnect: boolean,
    /**
     * The MQTT 3.1.1 return code for the CONNACK. If it is undefined, a client below MQTT 5 is
     * closed without a reply.
     */
    readonly returnCode: number | undefined = undefined,
    /**
     * True if the connection is closed without any reply, even in MQTT 5. An example is a PUBLISH
     * whose topic is not valid UTF-8.
     */
    readonly bare: boolean = false,
  ) {}

  /**
   * Returns the error reply to send before closing, in the MQTT version that the client declared.
   * Returns undefined if no reply is sent. The top bit of the protocol level is ignored, because it
   * only marks the client as a bridge.
   */
  get answer(): FaultAnswer {
    if (this.level === undefined || this.bare) return undefined;
    if ((this.level & 0x7f) < 5) {
      return this.inConnect && this.returnCode !== undefined
        ? { packet: "connack", level: 4, code: this.returnCode }
        : undefined;
    }
    return this.inConnect
      ? { packet: "connack", level: 5, code: this.code }
      : { packet: "disconnect", code: this.code };
  }
}

/**
 * The error for a packet whose declared size exceeds a limit. The packet may otherwise be valid.
 */
export class OversizePacket extends MalformedPacket {
  constructor(
    { level, inConnect }: Pick<MalformedPacket, "level" | "inConnect">,
    bytes: number,
    /**
     * The name of the setting that the packet exceeded: `max_message_size` or `max_connect_size`.
     */
    readonly limit: string,
    value: number,
    readonly topic: string | undefined,
  ) {
    super(
      Reason.PacketTooLarge,
      `a packet declares ${bytes} bytes, more than limits.${limit} (${value})`,
      level,
      inConnect,
    );
  }
}
