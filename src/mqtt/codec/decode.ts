import type {
  AcknowledgementPacket,
  AuthPacket,
  ConnectPacket,
  DisconnectPacket,
  InboundPacket,
  ProtocolLevel,
  PublishPacket,
  PublishPacketProperties,
  SubscribePacket,
  SubscriptionRequest,
  UnsubscribePacket,
  WillPacket,
} from "../packet.ts";
import { PacketType } from "../packet.ts";
import { NO_PROPERTIES, type QoS } from "../../storage/record.ts";
import { Reason } from "../../broker/refusals/reason.ts";
import { MalformedPacket, ReturnCode } from "./fault.ts";
import { NO_BYTES, type PacketReader } from "./primitives.ts";
import { readProperties, Section } from "./properties.ts";
import type { TopicCache } from "./text.ts";

const PINGREQ = Object.freeze({ type: PacketType.Pingreq });

/** The reason codes that a client may send in a PUBACK or PUBREC (MQTT 5, section 2.4). */
const PUBLISH_ANSWERS = new Set([0x00, 0x10, 0x80, 0x83, 0x87, 0x90, 0x91, 0x97, 0x99]);
const RELEASE_ANSWERS = new Set([0x00, 0x92]);
const DISCONNECT_REASONS = new Set([
  ...[0x00, 0x04, 0x80, 0x81, 0x82, 0x83, 0x90, 0x93, 0x94, 0x95, 0x96, 0x97, 0x98, 0x99],
]);
const AUTH_REASONS = new Set([0x18, 0x19]);

const ACKNOWLEDGEMENT_SECTION = new Map<number, number>([
  [PacketType.Puback, Section.Puback],
  [PacketType.Pubrec, Section.Pubrec],
  [PacketType.Pubrel, Section.Pubrel],
  [PacketType.Pubcomp, Section.Pubcomp],
]);

/** The flag bits of a CONNECT packet (section 3.1.2.3). */
const ConnectFlag = {
  Reserved: 0x01,
  CleanStart: 0x02,
  Will: 0x04,
  WillQoS: 0x18,
  WillRetain: 0x20,
  Password: 0x40,
  UserName: 0x80,
} as const;

/** No valid CONNECT begins with this byte, so the error can say that the client used TLS. */
const TLS_HANDSHAKE = 0x16;

/** The first byte of `GET`, with which no valid MQTT packet begins. */
const HTTP_GET = 0x47;

/**
 * Validates the packet type and flags in the first byte of a packet (MQTT 5, sections 2.1.2 and
 * 2.1.3), before the packet is buffered. Unused flags are ignored for MQTT 3.1, whose clients leave
 * them set.
 * @param level the connection's protocol level, or undefined until the CONNECT has been read
 */
export function checkFirstByte(
  reader: PacketReader,
  first: number,
  level: number | undefined,
): void {
  const type = first >> 4;
  const flags = first & 0x0f;
  if (level === undefined && type !== PacketType.Connect) {
    const browser = first === HTTP_GET
      ? "; a browser or another HTTP client came to an MQTT listener; the page and WebSocket have their own ports"
      : "";
    reader.fail(Reason.ProtocolError, `the first packet is not a CONNECT${browser}`);
  }
  if (level === undefined && first === TLS_HANDSHAKE) {
    reader.fail(Reason.MalformedPacket, "a TLS handshake came to a listener without tls");
  }
  switch (type) {
    case PacketType.Publish:
      if ((flags & 0x06) === 0x06) reader.fail(Reason.MalformedPacket, "a PUBLISH has QoS 3");
      if ((flags & 0x0e) === 0x08 && level !== 3) {
        reader.fail(Reason.MalformedPacket, "a PUBLISH has DUP set at QoS 0");
      }
      return;
    case PacketType.Pubrel:
    case PacketType.Subscribe:
    case PacketType.Unsubscribe:
      if (flags !== 0x02 && level !== 3) reservedFlags(reader);
      return;
    case PacketType.Connect:
      // The flags of the first CONNECT are checked once its protocol name is known.
      if (level !== undefined) {
        if (flags !== 0 && level !== 3) reservedFlags(reader);
        reader.fail(Reason.ProtocolError, "a second CONNECT on one connection");
      }
      return;
    case PacketType.Auth:
      if (level !== 5) {
        reader.fail(Reason.MalformedPacket, "packet type 15 is reserved in MQTT 3.1.1");
      }
      if (flags !== 0) reservedFlags(reader);
      return;
    case PacketType.Puback:
    case PacketType.Pubrec:
    case PacketType.Pubcomp:
    case PacketType.Pingreq:
    case PacketType.Disconnect:
      if (flags !== 0 && level !== 3) reservedFlags(reader);
      return;
    case 0:
      reader.fail(Reason.MalformedPacket, "packet type 0 is reserved");
      return;
    default:
      reader.fail(Reason.ProtocolError, "this packet type is only the server's to send");
  }
}

function reservedFlags(reader: PacketReader): never {
  reader.fail(Reason.MalformedPacket, "reserved flags of the fixed header are not as they must be");
}

/** `reader` starts at the variable header. The caller has already validated the `first` byte. */
export function decodePacket(
  reader: PacketReader,
  first: number,
  topics: TopicCache,
): InboundPacket {
  const type = first >> 4;
  switch (type) {
    case PacketType.Publish:
      return decodePublish(reader, first, topics);
    case PacketType.Puback:
    case PacketType.Pubrec:
    case PacketType.Pubrel:
    case PacketType.Pubcomp:
      return decodeAcknowledgement(reader, type);
    case PacketType.Subscribe:
      return decodeSubscribe(reader);
    case PacketType.Unsubscribe:
      return decodeUnsubscribe(reader);
    case PacketType.Pingreq:
      reader.finish();
      return PINGREQ;
    case PacketType.Disconnect:
      return decodeDisconnect(reader);
    case PacketType.Connect:
      checkConnectHeaderFlags(reader, first, reader.bytes.subarray(reader.at, reader.end));
      return decodeConnect(reader);
    default:
      return decodeAuth(reader);
  }
}

// ------------------------------------------------------------------------------------ CONNECT (3.1)

const PROTOCOL_NAME = [0x00, 0x04, 0x4d, 0x51, 0x54, 0x54];
const PROTOCOL_NAME_OF_3_1 = [0x00, 0x06, 0x4d, 0x51, 0x49, 0x73, 0x64, 0x70];

/**
 * Returns the protocol level of a CONNECT whose variable header starts at `at`, or undefined if the
 * level has not arrived yet. The error for an unknown protocol name has no level.
 */
export function readDeclaredLevel(
  reader: PacketReader,
  bytes: Uint8Array,
  at: number,
  end: number,
): number | undefined {
  const name = at + 1 < end && bytes[at + 1] === PROTOCOL_NAME_OF_3_1[1]
    ? PROTOCOL_NAME_OF_3_1
    : PROTOCOL_NAME;
  for (let i = 0; i < name.length; i++) {
    if (at + i >= end) return undefined;
    if (bytes[at + i] !== name[i]) {
      reader.fail(Reason.UnsupportedProtocolVersion, "the protocol name is not MQTT");
    }
  }
  return at + name.length < end ? bytes[at + name.length] : undefined;
}

/**
 * MQTT 3.1 clients may set the reserved flags, so the CONNECT is not rejected while the part of its
 * protocol name that has arrived could still be "MQIsdp".
 */
export function checkConnectHeaderFlags(
  reader: PacketReader,
  first: number,
  body: Uint8Array,
): void {
  if ((first & 0x0f) === 0) return;
  if (PROTOCOL_NAME_OF_3_1.some((byte, i) => i < body.length && body[i] !== byte)) {
    reservedFlags(reader);
  }
}

/**
 * The bit in the protocol level of a CONNECT that marks the client as a bridge (mosquitto's
 * `try_private`). It is valid only below MQTT 5.
 */
export const BRIDGE_BIT = 0x80;

/**
 * Stores the protocol level in `reader.level`, where it decides the format of any error reply.
 * Returns the raw byte, with its `BRIDGE_BIT`.
 */
function readLevel(reader: PacketReader): number {
  const { bytes, at } = reader;
  const declared = readDeclaredLevel(reader, bytes, at, reader.end);
  if (declared === undefined) return reader.overrun();
  const old = bytes[at + 1] === PROTOCOL_NAME_OF_3_1[1];
  const level = declared & ~BRIDGE_BIT;
  if (old ? level !== 3 : level !== 4 && declared !== 5) {
    reader.level = old ? 3 : declared;
    reader.fail(
      Reason.UnsupportedProtocolVersion,
      `protocol level ${declared} is not served; MQIsdp 3, MQTT 4 (3.1.1) and MQTT 5 are`,
      ReturnCode.UnacceptableProtocolVersion,
    );
  }
  reader.level = level;
  reader.at = at + (old ? PROTOCOL_NAME_OF_3_1 : PROTOCOL_NAME).length + 1;
  return declared;
}

function decodeConnect(reader: PacketReader): ConnectPacket {
  const bridge = (readLevel(reader) & BRIDGE_BIT) !== 0;
  const level = reader.level as ProtocolLevel;
  const flags = level === 3 ? meantIn31(reader.byte()) : reader.byte();
  checkConnectFlags(reader, flags, level);
  const keepAlive = reader.twoByteInteger();
  const properties = level === 5 ? readProperties(reader, Section.Connect) : {};
  if (
    properties.authenticationData !== undefined && properties.authenticationMethod === undefined
  ) {
    reader.fail(Reason.ProtocolError, "Authentication Data came without an Authentication Method");
  }
  const clientId = reader.text("client identifier");
  const will = (flags & ConnectFlag.Will) !== 0 ? decodeWill(reader, flags, level) : undefined;
  // An MQTT 3.1 packet may end before the user name or password even if their flags are set.
  const has = (flag: number) => (flags & flag) !== 0 && (level !== 3 || reader.at < reader.end);
  const userName = has(ConnectFlag.UserName) ? reader.text("user name") : undefined;
  const password = has(ConnectFlag.Password) ? reader.binary() : undefined;
  reader.finish();
  return {
    type: PacketType.Connect,
    level,
    ...bridge ? { bridge } : {},
    cleanStart: (flags & ConnectFlag.CleanStart) !== 0,
    keepAlive,
    clientId,
    will,
    userName,
    password,
    sessionExpiry: properties.sessionExpiry,
    receiveMaximum: properties.receiveMaximum,
    maximumPacketSize: properties.maximumPacketSize,
    topicAliasMaximum: properties.topicAliasMaximum,
    requestResponseInformation: properties.requestResponseInformation,
    requestProblemInformation: properties.requestProblemInformation,
    userProperties: properties.userProperties,
    authenticationMethod: properties.authenticationMethod,
    authenticationData: properties.authenticationData,
  };
}

/** MQTT 3.1 does not require unused connect flags to be 0, and its clients leave them set. */
function meantIn31(flags: number): number {
  const ofWill = (flags & ConnectFlag.Will) === 0
    ? ConnectFlag.WillQoS | ConnectFlag.WillRetain
    : 0;
  return flags & ~(ConnectFlag.Reserved | ofWill);
}

function checkConnectFlags(reader: PacketReader, flags: number, level: ProtocolLevel): void {
  if ((flags & ConnectFlag.Reserved) !== 0) {
    reader.fail(
      Reason.MalformedPacket,
      "the reserved connect flag is set",
    );
  }
  if ((flags & ConnectFlag.WillQoS) === ConnectFlag.WillQoS) {
    reader.fail(Reason.MalformedPacket, "the Will QoS is 3");
  }
  if ((flags & ConnectFlag.Will) === 0) {
    if ((flags & ConnectFlag.WillQoS) !== 0) {
      reader.fail(
        Reason.MalformedPacket,
        "a Will QoS is set without a Will",
      );
    }
    if ((flags & ConnectFlag.WillRetain) !== 0) {
      reader.fail(
        Reason.ProtocolError,
        "Will Retain is set without a Will",
      );
    }
  }
  const credentials = flags & (ConnectFlag.UserName | ConnectFlag.Password);
  if (level !== 5 && credentials === ConnectFlag.Password) {
    reader.fail(
      Reason.ProtocolError,
      "MQTT 3.1.1 has no password without a user name",
    );
  }
}

function decodeWill(reader: PacketReader, flags: number, level: ProtocolLevel): WillPacket {
  const { willDelay, ...properties } = level === 5
    ? readProperties(reader, Section.Will)
    : { willDelay: undefined };
  const topic = reader.text("Will topic");
  if (topic === "") {
    reader.fail(Reason.TopicNameInvalid, "the Will topic is empty");
  }
  if (level !== 5 && /[+#]/.test(topic)) {
    reader.fail(Reason.TopicNameInvalid, "the Will topic holds a wildcard");
  }
  const payload = reader.binary();
  return {
    topic,
    payload,
    qos: ((flags & ConnectFlag.WillQoS) >> 3) as QoS,
    retain: (flags & ConnectFlag.WillRetain) !== 0,
    delay: willDelay ?? 0,
    properties,
  };
}

// ------------------------------------------------------------------------------------ PUBLISH (3.3)

function decodePublish(reader: PacketReader, first: number, topics: TopicCache): PublishPacket {
  const topic = reader.topicOrUndefined(topics);
  if (topic === undefined) {
    throw new MalformedPacket(
      Reason.MalformedPacket,
      "the topic is not a UTF-8 string without U+0000",
      reader.level,
      false,
      undefined,
      true,
    );
  }
  const qos = ((first >> 1) & 0x03) as QoS;
  const packetId = qos === 0 ? 0 : readPacketId(reader);
  const properties: PublishPacketProperties = reader.level === 5
    ? readProperties(reader, Section.Publish)
    : NO_PROPERTIES;
  if (topic === "" && properties.topicAlias === undefined) {
    reader.fail(Reason.ProtocolError, "a PUBLISH has neither a topic nor a Topic Alias");
  }
  return {
    type: PacketType.Publish,
    dup: qos > 0 && (first & 0x08) !== 0,
    qos,
    retain: (first & 0x01) !== 0,
    topic,
    packetId,
    payload: reader.at === reader.end ? NO_BYTES : reader.rest(),
    properties,
  };
}

/** Section 2.2.1 forbids the identifier 0. */
function readPacketId(reader: PacketReader): number {
  const packetId = reader.twoByteInteger();
  if (packetId === 0) reader.fail(Reason.ProtocolError, "the packet identifier is 0");
  return packetId;
}

// ------------------------------------------- PUBACK, PUBREC, PUBREL, PUBCOMP (3.4, 3.5, 3.6, 3.7)

function decodeAcknowledgement(
  reader: PacketReader,
  type: AcknowledgementPacket["type"],
): AcknowledgementPacket {
  const packetId = readPacketId(reader);
  if (reader.at === reader.end) return { type, packetId, reasonCode: Reason.Success };
  if (reader.level !== 5) reader.finish();
  const reasonCode = reader.byte();
  const legal = type === PacketType.Puback || type === PacketType.Pubrec
    ? PUBLISH_ANSWERS
    : RELEASE_ANSWERS;
  if (!legal.has(reasonCode)) undefinedReason(reader, reasonCode);
  if (reader.at === reader.end) return { type, packetId, reasonCode };
  const { reasonString, userProperties } = readProperties(
    reader,
    ACKNOWLEDGEMENT_SECTION.get(type)!,
  );
  reader.finish();
  return { type, packetId, reasonCode, reasonString, userProperties };
}

function undefinedReason(reader: PacketReader, reasonCode: number): never {
  reader.fail(
    Reason.ProtocolError,
    `reason code 0x${reasonCode.toString(16).padStart(2, "0")} is not a client's to send here`,
  );
}

// --------------------------------------------------------------- SUBSCRIBE, UNSUBSCRIBE (3.8, 3.10)

function decodeSubscribe(reader: PacketReader): SubscribePacket {
  const packetId = readPacketId(reader);
  const properties = reader.level === 5 ? readProperties(reader, Section.Subscribe) : {};
  const subscriptions: SubscriptionRequest[] = [];
  do {
    const filter = readFilter(reader);
    subscriptions.push(
      reader.level === 5 ? readOptions(reader, filter) : readRequestedQoS(reader, filter),
    );
  } while (reader.at < reader.end);
  return {
    type: PacketType.Subscribe,
    packetId,
    subscriptions,
    subscriptionIdentifier: properties.subscriptionIdentifiers?.[0],
    userProperties: properties.userProperties,
  };
}

/** Reads the MQTT 5 subscription options (section 3.8.3.1). */
function readOptions(reader: PacketReader, filter: string): SubscriptionRequest {
  const options = reader.byte();
  if ((options & 0xc0) !== 0) {
    reader.fail(Reason.MalformedPacket, "reserved bits of the subscription options are set");
  }
  const qos = options & 0x03;
  if (qos === 3) reader.fail(Reason.ProtocolError, "a subscription asks for QoS 3");
  const retainHandling = (options >> 4) & 0x03;
  if (retainHandling === 3) reader.fail(Reason.ProtocolError, "Retain Handling is 3");
  return {
    filter,
    qos: qos as QoS,
    noLocal: (options & 0x04) !== 0,
    retainAsPublished: (options & 0x08) !== 0,
    retainHandling: retainHandling as 0 | 1 | 2,
  };
}

/** The upper six bits must be zero in MQTT 3.1.1 (section 3.8.3), and are ignored in MQTT 3.1. */
function readRequestedQoS(reader: PacketReader, filter: string): SubscriptionRequest {
  const qos = reader.level === 3 ? reader.byte() & 0x03 : reader.byte();
  if (qos > 2) reader.fail(Reason.MalformedPacket, "the requested QoS is not 0, 1 or 2");
  return {
    filter,
    qos: qos as QoS,
    noLocal: false,
    retainAsPublished: false,
    retainHandling: 0,
  };
}

function decodeUnsubscribe(reader: PacketReader): UnsubscribePacket {
  const packetId = readPacketId(reader);
  const properties = reader.level === 5 ? readProperties(reader, Section.Unsubscribe) : {};
  const filters: string[] = [];
  do {
    filters.push(readFilter(reader));
  } while (reader.at < reader.end);
  return {
    type: PacketType.Unsubscribe,
    packetId,
    filters,
    userProperties: properties.userProperties,
  };
}

function readFilter(reader: PacketReader): string {
  if (reader.at === reader.end) reader.fail(Reason.ProtocolError, "the packet has no topic filter");
  const filter = reader.text("topic filter");
  if (filter === "") reader.fail(Reason.ProtocolError, "a topic filter is empty");
  return filter;
}

// --------------------------------------------------------------------- DISCONNECT, AUTH (3.14, 3.15)

function decodeDisconnect(reader: PacketReader): DisconnectPacket {
  if (reader.at === reader.end) return { type: PacketType.Disconnect, reasonCode: Reason.Success };
  if (reader.level !== 5) reader.finish();
  const reasonCode = reader.byte();
  if (!DISCONNECT_REASONS.has(reasonCode)) undefinedReason(reader, reasonCode);
  if (reader.at === reader.end) return { type: PacketType.Disconnect, reasonCode };
  const properties = readProperties(reader, Section.Disconnect);
  reader.finish();
  return {
    type: PacketType.Disconnect,
    reasonCode,
    sessionExpiry: properties.sessionExpiry,
    reasonString: properties.reasonString,
    userProperties: properties.userProperties,
  };
}

/** The broker rejects every AUTH, but decodes it so that the error can name the exact problem. */
function decodeAuth(reader: PacketReader): AuthPacket {
  if (reader.at === reader.end) undefinedReason(reader, Reason.Success);
  const reasonCode = reader.byte();
  if (!AUTH_REASONS.has(reasonCode)) undefinedReason(reader, reasonCode);
  const properties = readProperties(reader, Section.Auth);
  if (properties.authenticationMethod === undefined) {
    reader.fail(Reason.ProtocolError, "an AUTH has no Authentication Method");
  }
  reader.finish();
  return { type: PacketType.Auth, reasonCode };
}
