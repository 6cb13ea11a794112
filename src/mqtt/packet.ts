/**
 * Both versions use the same types; fields that 3.1.1 lacks are undefined or empty. Section numbers
 * refer to the MQTT 5 standard.
 */
import type { BorrowedBytes, Headers, QoS } from "../storage/record.ts";

export type ProtocolLevel = 3 | 4 | 5;

export const PacketType = {
  Connect: 1,
  Connack: 2,
  Publish: 3,
  Puback: 4,
  Pubrec: 5,
  Pubrel: 6,
  Pubcomp: 7,
  Subscribe: 8,
  Suback: 9,
  Unsubscribe: 10,
  Unsuback: 11,
  Pingreq: 12,
  Pingresp: 13,
  Disconnect: 14,
  Auth: 15,
} as const;

export interface PublishPacketProperties {
  readonly payloadFormat?: 0 | 1;
  readonly messageExpiry?: number;
  readonly topicAlias?: number;
  readonly responseTopic?: string;
  readonly correlationData?: Uint8Array;
  /** In their original order, including duplicates. Absent if there are none. */
  readonly userProperties?: Headers;
  /** Absent if there are none. */
  readonly subscriptionIdentifiers?: readonly number[];
  readonly contentType?: string;
}

export interface WillPacket {
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly qos: QoS;
  readonly retain: boolean;
  /** In seconds, or 0 if the client sent none. */
  readonly delay: number;
  readonly properties: PublishPacketProperties;
}

export interface ConnectPacket {
  readonly type: typeof PacketType.Connect;
  readonly level: ProtocolLevel;
  /** The client set the top bit of the protocol level, to say that it is a bridge. */
  readonly bridge?: true;
  readonly cleanStart: boolean;
  /** In seconds. 0 disables it. */
  readonly keepAlive: number;
  readonly clientId: string;
  readonly will?: WillPacket;
  readonly userName?: string;
  readonly password?: Uint8Array;
  /** In seconds. Absent means 0. */
  readonly sessionExpiry?: number;
  readonly receiveMaximum?: number;
  readonly maximumPacketSize?: number;
  readonly topicAliasMaximum?: number;
  readonly requestResponseInformation?: 0 | 1;
  readonly requestProblemInformation?: 0 | 1;
  readonly userProperties?: Headers;
  readonly authenticationMethod?: string;
  readonly authenticationData?: Uint8Array;
}

export interface PublishPacket {
  readonly type: typeof PacketType.Publish;
  readonly dup: boolean;
  readonly qos: QoS;
  readonly retain: boolean;
  /** Empty if the client used a Topic Alias instead. */
  readonly topic: string;
  /** 0 for QoS 0. */
  readonly packetId: number;
  /** All other fields of a packet are copies. */
  readonly payload: BorrowedBytes;
  readonly properties: PublishPacketProperties;
}

export interface AcknowledgementPacket {
  readonly type:
    | typeof PacketType.Puback
    | typeof PacketType.Pubrec
    | typeof PacketType.Pubrel
    | typeof PacketType.Pubcomp;
  readonly packetId: number;
  readonly reasonCode: number;
  readonly reasonString?: string;
  readonly userProperties?: Headers;
}

export interface SubscriptionRequest {
  readonly filter: string;
  readonly qos: QoS;
  readonly noLocal: boolean;
  readonly retainAsPublished: boolean;
  readonly retainHandling: 0 | 1 | 2;
}

export interface SubscribePacket {
  readonly type: typeof PacketType.Subscribe;
  readonly packetId: number;
  readonly subscriptions: readonly SubscriptionRequest[];
  readonly subscriptionIdentifier?: number;
  readonly userProperties?: Headers;
}

export interface UnsubscribePacket {
  readonly type: typeof PacketType.Unsubscribe;
  readonly packetId: number;
  readonly filters: readonly string[];
  readonly userProperties?: Headers;
}

interface PingreqPacket {
  readonly type: typeof PacketType.Pingreq;
}

export interface DisconnectPacket {
  readonly type: typeof PacketType.Disconnect;
  readonly reasonCode: number;
  readonly sessionExpiry?: number;
  readonly reasonString?: string;
  readonly userProperties?: Headers;
}

export interface AuthPacket {
  readonly type: typeof PacketType.Auth;
  readonly reasonCode: number;
}

export type InboundPacket =
  | ConnectPacket
  | PublishPacket
  | AcknowledgementPacket
  | SubscribePacket
  | UnsubscribePacket
  | PingreqPacket
  | DisconnectPacket
  | AuthPacket;

export interface ConnackPacket {
  readonly sessionPresent: boolean;
  /** An MQTT 5 reason code, or an MQTT 3.1.1 return code. */
  readonly reasonCode: number;
  readonly sessionExpiry?: number;
  readonly receiveMaximum?: number;
  readonly maximumQoS?: 0 | 1;
  readonly retainAvailable?: 0 | 1;
  readonly maximumPacketSize?: number;
  readonly assignedClientId?: string;
  readonly topicAliasMaximum?: number;
  readonly reasonString?: string;
  readonly userProperties?: Headers;
  /** User Properties that neither Request Problem Information nor a lack of room leaves out. */
  readonly labels?: Headers;
  readonly sharedSubscriptionAvailable?: 0 | 1;
  readonly serverKeepAlive?: number;
}
