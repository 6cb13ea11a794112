import { Reason, type ReasonCode, refusalName } from "../../broker/refusals/reason.ts";
import { BATCH_TOPIC } from "../../mqtt/peers/batch_format.ts";
import type { BatchReader } from "../../mqtt/peers/batch_reader.ts";
import { MalformedPacket } from "../../mqtt/codec/fault.ts";
import { PacketReader } from "../../mqtt/codec/primitives.ts";
import { type PacketProperties, readProperties, Section } from "../../mqtt/codec/properties.ts";
import { PacketType, type PublishPacket } from "../../mqtt/packet.ts";
import { NO_PROPERTIES, type QoS } from "../../storage/record.ts";

/** Any packet from a server except PUBLISH. Fields that its type does not have are 0 or empty. */
export interface PeerAcknowledgement {
  readonly type: number;
  readonly packetId: number;
  /** The reason code. For a SUBACK it is the code of the first filter. */
  readonly code: number;
  /** For a SUBACK, the reason codes of all topic filters after the first. */
  readonly moreCodes?: readonly number[];
  readonly sessionPresent: boolean;
  readonly properties: Readonly<PacketProperties>;
}

export interface Incoming extends PublishPacket {
  /**
   * The reason why the received message is invalid, or undefined if it is valid. The bridge drops
   * an invalid message and stays connected. Disconnecting would not help, because the server would
   * resend the message.
   */
  readonly fault: string | undefined;
  /** True if the message is invalid because it exceeds `limits.max_message_size`. */
  readonly oversized: boolean;
}

const READ_BYTES = 64 * 1024;
/** The margin above the message size limit, for properties that the peer adds to a message. */
const LABEL_BYTES = 1024;
const LONGEST_HEADER_BYTES = 5;
const LONGEST_REASON = 300;

const SECTIONS = new Map<number, number>([
  [PacketType.Connack, Section.Connack],
  [PacketType.Puback, Section.Puback],
  [PacketType.Pubrec, Section.Pubrec],
  [PacketType.Pubrel, Section.Pubrel],
  [PacketType.Pubcomp, Section.Pubcomp],
  [PacketType.Suback, Section.Suback],
  [PacketType.Unsuback, Section.Unsuback],
  [PacketType.Pingresp, 0],
  [PacketType.Disconnect, Section.Disconnect],
]);

/**
 * A streaming decoder for the MQTT packets that a server sends. Read bytes into the buffer from
 * `room()`, report their number with `filled()`, and then call `next()` for each packet. The
 * decoded packets do not share memory with the buffer.
 */
export class ServerPackets {
  /** Set only if the remote broker is a saguin broker that may send batches. */
  batches: BatchReader | undefined;
  readonly #reader: PacketReader = new PacketReader();
  #bytes = new Uint8Array(READ_BYTES);
  #start = 0;
  #end = 0;
  /** The total size of the packet that is only partly received. */
  #wanted = 0;
  #opened = false;
  /** The number of bytes of an oversized PUBLISH that have not arrived yet. They are discarded. */
  #discarding = 0;
  /** The oversized PUBLISH that is being received, without its payload. */
  #oversized: Incoming | undefined;

  /** @param largest the value of `limits.max_message_size` */
  constructor(private readonly level: 4 | 5, private readonly largest: number) {}

  get inPacket(): boolean {
    return this.#wanted > 0 || this.#discarding > 0;
  }

  /** Call it only after all complete packets have been decoded with `next()`. */
  room(): Uint8Array {
    const size = Math.max(READ_BYTES, this.#wanted);
    const rest = this.#bytes.subarray(this.#start, this.#end);
    if (size !== this.#bytes.length) (this.#bytes = new Uint8Array(size)).set(rest);
    else if (this.#start > 0) this.#bytes.copyWithin(0, this.#start, this.#end);
    this.#start = 0;
    this.#end = rest.length;
    return this.#bytes.subarray(this.#end);
  }

  filled(count: number): void {
    this.#end += count;
  }

  /**
   * Returns the next complete packet, or undefined if more bytes are needed.
   * @throws MalformedPacket
   */
  next(): PeerAcknowledgement | Incoming | undefined {
    if (this.batches?.pending) return this.#record(this.batches);
    if (this.#oversized !== undefined) return this.#discard();
    if (!this.#hasHeader()) return undefined;
    const reader = this.#reader;
    reader.bytes = this.#bytes;
    reader.at = this.#start;
    reader.end = this.#end;
    const first = reader.byte();
    if (!this.#opened && first !== PacketType.Connack << 4) {
      reader.fail(Reason.ProtocolError, "its first packet is no CONNACK; is the scheme right?");
    }
    reader.end = reader.variableByteInteger() + reader.at;
    this.#wanted = reader.end - this.#start;
    if (this.#wanted > Math.max(this.largest + LABEL_BYTES, READ_BYTES)) {
      if (first >> 4 === PacketType.Publish) return this.#beginOversized(first);
      reader.fail(Reason.PacketTooLarge, `a packet has ${this.#wanted} bytes`);
    }
    if (reader.end > this.#end) return undefined;
    this.#start = reader.end;
    this.#wanted = 0;
    this.#opened = true;
    if (first >> 4 !== PacketType.Publish) return this.#answer(first >> 4);
    const packet = this.#publish(first);
    if (this.batches === undefined || packet.topic !== BATCH_TOPIC || packet.qos > 0) return packet;
    this.batches.open(packet.payload);
    return this.#record(this.batches);
  }

  #record(batches: BatchReader): Incoming {
    const packet = batches.next();
    const { length } = packet.payload;
    const oversized = length > this.largest;
    const fault = oversized ? this.#tooLarge(length) : batches.fault;
    return { ...packet, payload: packet.payload.slice(), fault, oversized };
  }

  #beginOversized(first: number): Incoming | undefined {
    const reader = this.#reader;
    const size = this.#wanted;
    const topicBytes = reader.at + 2 > this.#end
      ? 0
      : reader.bytes[reader.at] << 8 | reader.bytes[reader.at + 1];
    reader.end = Math.min(reader.end, reader.at + 2 + topicBytes + ((first & 6) === 0 ? 0 : 2));
    this.#wanted = reader.end - this.#start;
    if (reader.end > this.#end) return undefined;
    this.#oversized = { ...this.#publish(first), fault: this.#tooLarge(size), oversized: true };
    this.#wanted = 0;
    this.#discarding = size;
    return this.#discard();
  }

  #discard(): Incoming | undefined {
    const count = Math.min(this.#discarding, this.#end - this.#start);
    this.#start += count;
    this.#discarding -= count;
    if (this.#discarding > 0) return undefined;
    const packet = this.#oversized;
    this.#oversized = undefined;
    return packet;
  }

  #tooLarge(bytes: number): string {
    return `its ${bytes} bytes are more than limits.max_message_size (${this.largest})`;
  }

  #hasHeader(): boolean {
    if (this.#end - this.#start >= LONGEST_HEADER_BYTES) return true;
    return this.#bytes.subarray(this.#start + 1, this.#end).some((byte) => byte < 0x80);
  }

  #publish(first: number): Incoming {
    const reader = this.#reader;
    const qos = (first >> 1 & 3) as QoS;
    if (qos > 2) reader.fail(Reason.MalformedPacket, "a PUBLISH has QoS 3");
    const topic = reader.textOrUndefined() ?? "";
    const packetId = qos === 0 ? 0 : reader.twoByteInteger();
    let properties: Readonly<PacketProperties> = NO_PROPERTIES;
    let fault: string | undefined;
    try {
      properties = this.#properties(Section.Publish);
    } catch (error) {
      if (!(error instanceof MalformedPacket)) throw error;
      fault = error.reason;
    }
    const dup = (first & 8) !== 0;
    const retain = (first & 1) !== 0;
    const payload = reader.rest().slice();
    const oversized = payload.length > this.largest;
    if (oversized) fault = this.#tooLarge(payload.length);
    return {
      type: PacketType.Publish,
      dup,
      qos,
      retain,
      topic,
      packetId,
      payload,
      properties,
      fault,
      oversized,
    };
  }

  #answer(type: number): PeerAcknowledgement {
    const reader = this.#reader;
    const section = SECTIONS.get(type) ??
      reader.fail(Reason.ProtocolError, `it sent a packet of type ${type}`);
    const sessionPresent = type === PacketType.Connack && (reader.byte() & 1) === 1;
    const numbered = type >= PacketType.Puback && type <= PacketType.Unsuback;
    const packetId = numbered ? reader.twoByteInteger() : 0;
    const ofFilters = type === PacketType.Suback || type === PacketType.Unsuback;
    const ahead = ofFilters ? this.#properties(section) : undefined;
    const code = reader.at < reader.end ? reader.byte() : 0;
    if (type === PacketType.Suback) {
      const moreCodes = Array.from({ length: reader.end - reader.at }, () => reader.byte());
      return { type, packetId, code, moreCodes, sessionPresent, properties: ahead! };
    }
    return { type, packetId, code, sessionPresent, properties: ahead ?? this.#properties(section) };
  }

  #properties(section: number): Readonly<PacketProperties> {
    const reader = this.#reader;
    if (this.level === 4 || reader.at === reader.end) return NO_PROPERTIES;
    return readProperties(reader, section, true);
  }
}

export function refusalText(
  { code, properties }: Pick<PeerAcknowledgement, "code" | "properties">,
): string {
  const name = `${refusalName({ code: code as ReasonCode })} (0x${code.toString(16)})`;
  const added = properties.reasonString?.slice(0, LONGEST_REASON);
  return added ? `${name}: ${added}` : name;
}
