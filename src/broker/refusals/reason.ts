import type { Provider, StorageFailure } from "../../storage/contract.ts";

/**
 * The MQTT 5 reason codes (MQTT 5 2.4). The broker core reports every refusal with one of them, and
 * the listeners translate them for MQTT 3.1.1 and other protocols.
 */
export const Reason = {
  Success: 0x00,
  GrantedQoS1: 0x01,
  GrantedQoS2: 0x02,
  DisconnectWithWill: 0x04,
  NoSubscriptionExisted: 0x11,
  UnspecifiedError: 0x80,
  MalformedPacket: 0x81,
  ProtocolError: 0x82,
  ImplementationSpecificError: 0x83,
  UnsupportedProtocolVersion: 0x84,
  ClientIdentifierNotValid: 0x85,
  BadUserNameOrPassword: 0x86,
  NotAuthorized: 0x87,
  ServerUnavailable: 0x88,
  ServerBusy: 0x89,
  ServerShuttingDown: 0x8b,
  BadAuthenticationMethod: 0x8c,
  KeepAliveTimeout: 0x8d,
  SessionTakenOver: 0x8e,
  TopicFilterInvalid: 0x8f,
  TopicNameInvalid: 0x90,
  PacketIdentifierInUse: 0x91,
  PacketIdentifierNotFound: 0x92,
  ReceiveMaximumExceeded: 0x93,
  TopicAliasInvalid: 0x94,
  PacketTooLarge: 0x95,
  QuotaExceeded: 0x97,
  AdministrativeAction: 0x98,
  PayloadFormatInvalid: 0x99,
  RetainNotSupported: 0x9a,
  QoSNotSupported: 0x9b,
  SharedSubscriptionsNotSupported: 0x9e,
  MaximumConnectTime: 0xa0,
} as const;

export type ReasonCode = typeof Reason[keyof typeof Reason];

/**
 * Describes why a request was refused. It is returned as a value and never thrown. `reason` is sent
 * as the MQTT Reason String.
 */
export interface Refusal {
  readonly code: ReasonCode;
  readonly reason: string;
  /** The metric label for this refusal, if the name of its reason code is not specific enough. */
  readonly counted?: string;
  /** The text to log instead of `reason`, if the real cause must be hidden from the client. */
  readonly cause?: string;
  /** The configuration key of the limit that was exceeded. */
  readonly limit?: string;
  /**
   * True if the publish was refused because storage has failed or its disk is full. The same
   * publish may succeed later.
   */
  readonly storageAway?: true;
  /** Set if the publish was refused because storage did not take it. */
  readonly failure?: StorageFailure;
  /** Set if that storage is unavailable, so that the publish may be left unanswered instead. */
  readonly unavailable?: FailedWrite;
  /**
   * True if a QoS 0 message could not be stored, but was still delivered to the connected
   * subscribers.
   */
  readonly passedOn?: true;
}

export interface FailedWrite {
  readonly provider: Provider;
  readonly failure: StorageFailure;
  readonly topic: string;
}

/** The MQTT 5 names, which are used as metric labels. */
const NAMES: Readonly<Partial<Record<ReasonCode, string>>> = {
  [Reason.UnspecifiedError]: "unspecified error",
  [Reason.MalformedPacket]: "malformed packet",
  [Reason.ProtocolError]: "protocol error",
  [Reason.ImplementationSpecificError]: "implementation specific error",
  [Reason.UnsupportedProtocolVersion]: "unsupported protocol version",
  [Reason.ClientIdentifierNotValid]: "client identifier not valid",
  [Reason.BadUserNameOrPassword]: "bad user name or password",
  [Reason.NotAuthorized]: "not authorized",
  [Reason.ServerUnavailable]: "server unavailable",
  [Reason.ServerBusy]: "server busy",
  [Reason.ServerShuttingDown]: "server shutting down",
  [Reason.BadAuthenticationMethod]: "bad authentication method",
  [Reason.KeepAliveTimeout]: "keep alive timeout",
  [Reason.SessionTakenOver]: "session taken over",
  [Reason.TopicFilterInvalid]: "topic filter invalid",
  [Reason.TopicNameInvalid]: "topic name invalid",
  [Reason.PacketIdentifierInUse]: "packet identifier in use",
  [Reason.PacketIdentifierNotFound]: "packet identifier not found",
  [Reason.ReceiveMaximumExceeded]: "receive maximum exceeded",
  [Reason.TopicAliasInvalid]: "topic alias invalid",
  [Reason.PacketTooLarge]: "packet too large",
  [Reason.QuotaExceeded]: "quota exceeded",
  [Reason.AdministrativeAction]: "administrative action",
  [Reason.PayloadFormatInvalid]: "payload format invalid",
  [Reason.RetainNotSupported]: "retain not supported",
  [Reason.QoSNotSupported]: "qos not supported",
  [Reason.SharedSubscriptionsNotSupported]: "shared subscriptions not supported",
  [Reason.MaximumConnectTime]: "maximum connect time",
};

/** The label comes from a fixed set, and is never the free-form Reason String. */
export function refusalName({ code, counted }: Pick<Refusal, "code" | "counted">): string {
  return counted ?? NAMES[code] ?? "rejected";
}

/** The refusal of a request that the login back end has neither allowed nor denied. */
export const NO_ANSWER: Refusal = {
  code: Reason.ImplementationSpecificError,
  reason: "the login back end gave no answer; try again",
};
