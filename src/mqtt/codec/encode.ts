import type { ConnackPacket } from "../packet.ts";
import { packetTrace } from "../../broker/diagnostics/trace.ts";
import type { PacketFraming } from "../../listeners/byte_link.ts";
import type { LogFields } from "../../platform/log/log.ts";
import { type TracedConnection, traceDelivery, traceSent } from "../tracing.ts";
import { PacketType } from "../packet.ts";
import { type BorrowedDelivery, SHARED_PAYLOAD_BYTES } from "../../broker/session/link.ts";
import type { Headers } from "../../storage/record.ts";
import { NO_HEADERS } from "../../storage/record.ts";
import { OutputBuffer } from "../../platform/output_buffer.ts";
import { type PagePool, sharedPages, SMALLEST_PAGE_BYTES } from "../../platform/page_pool.ts";
import {
  binaryFieldSize,
  textFieldSize,
  writeBinary,
  writeString,
  writeVariableByteInteger,
} from "./output.ts";
import {
  LARGEST_VARIABLE_BYTE_INTEGER,
  LONGEST_FIELD_BYTES,
  variableByteIntegerSize,
} from "./primitives.ts";
import { PropertyId } from "./properties.ts";
import { utf8Length } from "../../storage/record.ts";

/** The largest packet that MQTT can express, including the fixed header. */
export const LARGEST_PACKET_BYTES = 1 + 4 + LARGEST_VARIABLE_BYTE_INTEGER;

interface ReasonProperties {
  readonly reasonString?: string;
  readonly userProperties?: Headers;
}

const NOTHING: ReasonProperties = Object.freeze({});
const NO_CODES: readonly number[] = Object.freeze([]);

/**
 * Encodes the outgoing packets of one connection. Each packet method appends one whole packet to
 * the output buffer.
 *
 * A method returns false if the packet would exceed the client's Maximum Packet Size, or does not
 * exist in the client's MQTT version. It throws a RangeError if a field is longer than MQTT's limit
 * of 65,535 bytes. In both cases nothing is written.
 */
export class PacketWriter {
  /** 4 stands for MQTT 3.1.1 and 3.1. It also applies to the refusal of a malformed CONNECT. */
  level: 4 | 5 = 5;
  /** The client's Maximum Packet Size (3.1.2.11.4). */
  maximumPacketSize: number = LARGEST_PACKET_BYTES;
  /** False if the CONNECT set Request Problem Information to 0 (MQTT 5, section 3.1.2.11.7). */
  problemInformation = true;

  /** The number of packets written but not yet added to the metrics. The caller resets it. */
  uncounted = 0;
  /** The connection that a packet trace names. Undefined if the packets cannot be traced. */
  traced: TracedConnection | undefined = undefined;

  /** Writes any pending messages that must precede the next packet. */
  beforePacket: (() => void) | undefined = undefined;

  framing: PacketFraming | undefined = undefined;

  readonly output: OutputBuffer;

  constructor(pages: PagePool = sharedPages) {
    this.output = new OutputBuffer(pages, SMALLEST_PAGE_BYTES);
  }

  /** The bytes that have not yet been passed to the socket. */
  get length(): number {
    return this.output.length;
  }

  /**
   * Returns the next block of encoded bytes, or undefined if there is none. The block stays
   * unchanged until `release` is called.
   */
  take(): Uint8Array | undefined {
    return this.output.take();
  }

  /**
   * Lets the block from `take` be reused. This is optional, and is safe only after the block has
   * been written to the socket.
   */
  release(): void {
    this.output.release();
  }

  /** Section 3.2. For MQTT 3.1.1, `reasonCode` is a return code. */
  connack(packet: ConnackPacket): boolean {
    if (packetTrace.on) {
      const { reasonCode: code, reasonString: reason, sessionPresent } = packet;
      this.#trace(PacketType.Connack, { code, reason, session_present: sessionPresent });
    }
    const out = this.output;
    const sessionPresent = packet.sessionPresent && packet.reasonCode === 0 ? 1 : 0;
    if (this.level === 4) {
      if (!this.#begin(PacketType.Connack << 4, 2)) return false;
      out.uint8(sessionPresent);
      out.uint8(packet.reasonCode);
      return true;
    }
    const fixed = connackPropertiesSize(packet);
    const size = this.#explained(2, fixed, packet);
    if (!this.#begin(PacketType.Connack << 4, 2 + sectionSize(size))) return false;
    out.uint8(sessionPresent);
    out.uint8(packet.reasonCode);
    writeVariableByteInteger(out, size);
    writeConnackProperties(out, packet);
    this.#explain();
    return true;
  }

  publishSize(delivery: BorrowedDelivery): number {
    const remaining = this.#publishRemaining(delivery);
    return 1 + variableByteIntegerSize(remaining) + remaining;
  }

  /**
   * Writes a PUBLISH (MQTT 5, section 3.3). The User Properties that the
   * broker adds come before those of the publisher. If `delivery.reply` is set, it replaces the
   * publisher's Response Topic and Correlation Data.
   * @param alias the Topic Alias, or 0 for none
   */
  publish(delivery: BorrowedDelivery, packetId: number, dup: boolean, alias = 0): boolean {
    const remaining = this.#publishRemaining(delivery, alias);
    const out = this.output;
    const { payload, topic } = delivery.message;
    const shared = payload.length >= SHARED_PAYLOAD_BYTES && !delivery.borrowed;
    const first = (PacketType.Publish << 4) | (dup ? 0x08 : 0) | (delivery.qos << 1) |
      (delivery.retain ? 0x01 : 0);
    if (!this.#begin(first, remaining, shared ? payload.length : 0)) return false;
    if (packetTrace.on && this.traced) traceDelivery(this.traced, delivery, packetId, dup);
    writeString(out, topic);
    if (delivery.qos !== 0) out.uint16(packetId);
    if (this.level === 5) {
      writeVariableByteInteger(out, this.#propertiesSize);
      if (this.#propertiesSize > 0) writePublishProperties(out, delivery);
      if (alias !== 0) {
        out.uint8(PropertyId.TopicAlias);
        out.uint16(alias);
      }
    }
    if (shared) out.share(payload);
    else out.copy(payload);
    return true;
  }

  puback(packetId: number, reasonCode = 0, explanation: ReasonProperties = NOTHING): boolean {
    return this.#acknowledge(PacketType.Puback << 4, packetId, reasonCode, explanation);
  }

  pubrec(packetId: number, reasonCode = 0, explanation: ReasonProperties = NOTHING): boolean {
    return this.#acknowledge(PacketType.Pubrec << 4, packetId, reasonCode, explanation);
  }

  pubrel(packetId: number, reasonCode = 0, explanation: ReasonProperties = NOTHING): boolean {
    return this.#acknowledge((PacketType.Pubrel << 4) | 0x02, packetId, reasonCode, explanation);
  }

  pubcomp(packetId: number, reasonCode = 0, explanation: ReasonProperties = NOTHING): boolean {
    return this.#acknowledge(PacketType.Pubcomp << 4, packetId, reasonCode, explanation);
  }

  /** Section 3.9. For MQTT 3.1.1, every failure code becomes 0x80. */
  suback(
    packetId: number,
    reasonCodes: readonly number[],
    explanation: ReasonProperties = NOTHING,
  ): boolean {
    return this.#acknowledgeFilters(PacketType.Suback << 4, packetId, reasonCodes, explanation);
  }

  /** Section 3.11. For MQTT 3.1.1 there are no reason codes. */
  unsuback(
    packetId: number,
    reasonCodes: readonly number[],
    explanation: ReasonProperties = NOTHING,
  ): boolean {
    const codes = this.level === 4 ? NO_CODES : reasonCodes;
    return this.#acknowledgeFilters(PacketType.Unsuback << 4, packetId, codes, explanation);
  }

  pingresp(): boolean {
    if (packetTrace.on) this.#trace(PacketType.Pingresp, {});
    return this.#begin(PacketType.Pingresp << 4, 0);
  }

  /** Section 3.14. Returns false for MQTT 3.1.1, in which a server cannot send one. */
  disconnect(reasonCode: number, explanation: ReasonProperties = NOTHING): boolean {
    if (this.level === 4) return false;
    if (packetTrace.on) {
      this.#trace(PacketType.Disconnect, { code: reasonCode, reason: explanation.reasonString });
    }
    const size = this.#explained(1, 0, explanation);
    if (size === 0 && reasonCode === 0) return this.#begin(PacketType.Disconnect << 4, 0);
    const section = size === 0 ? 0 : sectionSize(size);
    if (!this.#begin(PacketType.Disconnect << 4, 1 + section)) return false;
    this.output.uint8(reasonCode);
    if (size > 0) {
      writeVariableByteInteger(this.output, size);
      this.#explain();
    }
    return true;
  }

  #acknowledge(
    first: number,
    packetId: number,
    reasonCode: number,
    explanation: ReasonProperties,
  ): boolean {
    if (packetTrace.on) {
      const reason = explanation.reasonString;
      this.#trace(first >> 4, { packet_id: packetId, code: reasonCode, reason });
    }
    const out = this.output;
    const size = this.level === 4 || explanation === NOTHING
      ? 0
      : this.#explained(3, 0, explanation);
    if (size === 0) {
      const long = this.level === 5 && reasonCode !== 0;
      if (!this.#begin(first, long ? 3 : 2)) return false;
      out.uint16(packetId);
      if (long) out.uint8(reasonCode);
      return true;
    }
    if (!this.#begin(first, 3 + sectionSize(size))) return false;
    out.uint16(packetId);
    out.uint8(reasonCode);
    writeVariableByteInteger(out, size);
    this.#explain();
    return true;
  }

  #acknowledgeFilters(
    first: number,
    packetId: number,
    codes: readonly number[],
    explanation: ReasonProperties,
  ): boolean {
    const out = this.output;
    if (packetTrace.on) {
      const reason = explanation.reasonString;
      this.#trace(first >> 4, { packet_id: packetId, codes: codes.join(), reason });
    }
    const five = this.level === 5;
    const size = five ? this.#explained(2 + codes.length, 0, explanation) : 0;
    const section = five ? sectionSize(size) : 0;
    if (!this.#begin(first, 2 + section + codes.length)) return false;
    out.uint16(packetId);
    if (five) {
      writeVariableByteInteger(out, size);
      this.#explain();
    }
    for (const code of codes) out.uint8(five || code < 0x80 ? code : 0x80);
    return true;
  }

  #trace(type: number, fields: LogFields): void {
    if (this.traced !== undefined) traceSent(this.traced, type, fields);
  }

  /**
   * Reserves space for a packet and writes its fixed header. Returns false and writes nothing if
   * the packet is too large.
   * @param elsewhere the size of a payload that is sent from its own buffer, and so needs no space
   */
  #begin(first: number, remaining: number, elsewhere = 0): boolean {
    const size = 1 + variableByteIntegerSize(remaining) + remaining;
    if (size > this.maximumPacketSize || remaining > LARGEST_VARIABLE_BYTE_INTEGER) return false;
    this.beforePacket?.();
    this.uncounted++;
    this.reservePacket(size, elsewhere);
    this.output.uint8(first);
    writeVariableByteInteger(this.output, remaining);
    return true;
  }

  /** Every packet must begin with this call. `size` is exact, and includes the fixed header. */
  reservePacket(size: number, elsewhere = 0): void {
    if (this.framing === undefined) this.output.reserve(size - elsewhere);
    else this.framing.begin(this.output, size, size - elsewhere);
  }

  // The Reason String and User Properties that `#explained` chose for the current packet.
  #reasonString: string | undefined = undefined;
  #userProperties: Headers = NO_HEADERS;

  /**
   * Chooses the optional properties of a reply and saves them for writing. Returns the length of
   * all properties in bytes. The reply must fit the client's Maximum Packet Size (MQTT 5, section
   * 3.1.2.11.4). The Reason String is added first, and the User Properties only if they still fit.
   *
   * @param body the size of the reply without its fixed header and properties
   * @param fixed the size of the properties that are always sent
   */
  #explained(body: number, fixed: number, explanation: ReasonProperties): number {
    this.#reasonString = undefined;
    this.#userProperties = NO_HEADERS;
    let size = fixed;
    const { reasonString, userProperties } = explanation;
    if (!this.problemInformation) return size;
    if (reasonString !== undefined) {
      // A reason may quote client input, so it can be longer than an MQTT string allows.
      const length = utf8Length(reasonString);
      const more = 1 + 2 + length;
      if (length <= LONGEST_FIELD_BYTES && this.#fits(body, size + more)) {
        size += more;
        this.#reasonString = reasonString;
      }
    }
    if (userProperties !== undefined && userProperties.length > 0) {
      const more = headersSize(userProperties);
      if (this.#fits(body, size + more)) {
        size += more;
        this.#userProperties = userProperties;
      }
    }
    return size;
  }

  #fits(body: number, properties: number): boolean {
    const remaining = body + sectionSize(properties);
    return 1 + variableByteIntegerSize(remaining) + remaining <= this.maximumPacketSize;
  }

  #explain(): void {
    const out = this.output;
    if (this.#reasonString !== undefined) {
      out.uint8(PropertyId.ReasonString);
      writeString(out, this.#reasonString);
    }
    writeHeaders(out, this.#userProperties);
  }

  /** Saved when a PUBLISH is measured, to avoid computing it twice. */
  #propertiesSize = 0;

  #publishRemaining(delivery: BorrowedDelivery, alias = 0): number {
    const { message } = delivery;
    const size = textFieldSize(message.topic) + (delivery.qos === 0 ? 0 : 2) +
      message.payload.length;
    if (this.level === 4) return size;
    this.#propertiesSize = publishPropertiesSize(delivery) + (alias === 0 ? 0 : 3);
    return size + sectionSize(this.#propertiesSize);
  }
}

function sectionSize(size: number): number {
  return variableByteIntegerSize(size) + size;
}

function headersSize(headers: Headers): number {
  let size = 0;
  for (let i = 0; i < headers.length; i++) {
    const header = headers[i];
    size += 1 + textFieldSize(header[0]) + textFieldSize(header[1]);
  }
  return size;
}

function writeHeaders(out: OutputBuffer, headers: Headers): void {
  for (let i = 0; i < headers.length; i++) {
    const header = headers[i];
    out.uint8(PropertyId.UserProperty);
    writeString(out, header[0]);
    writeString(out, header[1]);
  }
}

// --------------------------------------------------------------------------- PUBLISH (3.3.2.3)

/** The size excludes the properties' length prefix. */
export function publishPropertiesSize(delivery: BorrowedDelivery): number {
  const { message, identifiers } = delivery;
  const { properties } = message;
  const { responseTopic, correlationData } = delivery.reply ?? properties;
  let size = headersSize(delivery.labels) + headersSize(message.headers);
  if (properties.payloadFormat !== undefined) size += 2;
  if (delivery.expiry !== undefined) size += 5;
  if (properties.contentType !== undefined) size += 1 + textFieldSize(properties.contentType);
  if (responseTopic !== undefined) size += 1 + textFieldSize(responseTopic);
  if (correlationData !== undefined) size += 1 + binaryFieldSize(correlationData);
  for (let i = 0; i < identifiers.length; i++) size += 1 + variableByteIntegerSize(identifiers[i]);
  return size;
}

/** Writes into reserved space, without the length prefix. */
export function writePublishProperties(out: OutputBuffer, delivery: BorrowedDelivery): void {
  const { message, identifiers } = delivery;
  const { properties } = message;
  const { responseTopic, correlationData } = delivery.reply ?? properties;
  if (properties.payloadFormat !== undefined) {
    out.uint8(PropertyId.PayloadFormat);
    out.uint8(properties.payloadFormat);
  }
  if (delivery.expiry !== undefined) {
    out.uint8(PropertyId.MessageExpiry);
    out.uint32(delivery.expiry);
  }
  if (properties.contentType !== undefined) {
    out.uint8(PropertyId.ContentType);
    writeString(out, properties.contentType);
  }
  if (responseTopic !== undefined) {
    out.uint8(PropertyId.ResponseTopic);
    writeString(out, responseTopic);
  }
  if (correlationData !== undefined) {
    out.uint8(PropertyId.CorrelationData);
    writeBinary(out, correlationData);
  }
  for (let i = 0; i < identifiers.length; i++) {
    out.uint8(PropertyId.SubscriptionIdentifier);
    writeVariableByteInteger(out, identifiers[i]);
  }
  writeHeaders(out, delivery.labels);
  writeHeaders(out, message.headers);
}

// --------------------------------------------------------------------------- CONNACK (3.2.2.3)

function connackPropertiesSize(packet: ConnackPacket): number {
  let size = 0;
  if (packet.sessionExpiry !== undefined) size += 5;
  if (packet.receiveMaximum !== undefined) size += 3;
  if (packet.maximumQoS !== undefined) size += 2;
  if (packet.retainAvailable !== undefined) size += 2;
  if (packet.maximumPacketSize !== undefined) size += 5;
  if (packet.assignedClientId !== undefined) size += 1 + textFieldSize(packet.assignedClientId);
  if (packet.topicAliasMaximum !== undefined) size += 3;
  if (packet.sharedSubscriptionAvailable !== undefined) size += 2;
  if (packet.serverKeepAlive !== undefined) size += 3;
  if (packet.labels !== undefined) size += headersSize(packet.labels);
  return size;
}

function writeConnackProperties(out: OutputBuffer, packet: ConnackPacket): void {
  if (packet.labels !== undefined) writeHeaders(out, packet.labels);
  if (packet.sessionExpiry !== undefined) {
    out.uint8(PropertyId.SessionExpiry);
    out.uint32(packet.sessionExpiry);
  }
  if (packet.receiveMaximum !== undefined) {
    out.uint8(PropertyId.ReceiveMaximum);
    out.uint16(packet.receiveMaximum);
  }
  if (packet.maximumQoS !== undefined) {
    out.uint8(PropertyId.MaximumQoS);
    out.uint8(packet.maximumQoS);
  }
  if (packet.retainAvailable !== undefined) {
    out.uint8(PropertyId.RetainAvailable);
    out.uint8(packet.retainAvailable);
  }
  if (packet.maximumPacketSize !== undefined) {
    out.uint8(PropertyId.MaximumPacketSize);
    out.uint32(packet.maximumPacketSize);
  }
  if (packet.assignedClientId !== undefined) {
    out.uint8(PropertyId.AssignedClientId);
    writeString(out, packet.assignedClientId);
  }
  if (packet.topicAliasMaximum !== undefined) {
    out.uint8(PropertyId.TopicAliasMaximum);
    out.uint16(packet.topicAliasMaximum);
  }
  if (packet.sharedSubscriptionAvailable !== undefined) {
    out.uint8(PropertyId.SharedSubscriptionAvailable);
    out.uint8(packet.sharedSubscriptionAvailable);
  }
  if (packet.serverKeepAlive !== undefined) {
    out.uint8(PropertyId.ServerKeepAlive);
    out.uint16(packet.serverKeepAlive);
  }
}
