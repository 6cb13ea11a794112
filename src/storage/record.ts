import { Buffer } from "node:buffer";
import type { Nanoseconds } from "../platform/time/clock.ts";

/**
 * Offsets start at 1 and are never reused. A stored offset above 2^53-1 does not fit a Number and
 * is rejected when it is read.
 */
export type Offset = number;

export const FIRST_OFFSET: Offset = 1;

export type QoS = 0 | 1 | 2;

/** A property is absent if the publisher did not send it. */
export interface PublishProperties {
  readonly contentType?: string;
  readonly responseTopic?: string;
  readonly correlationData?: Uint8Array;
  readonly payloadFormat?: 0 | 1;
  /** In seconds, as published. It counts from the time when the broker received the message. */
  readonly messageExpiry?: number;
  /** The broker's own flag of a Will, which no client sends or gets (see `broker/will_flag.ts`). */
  readonly will?: true;
}

export const NO_PROPERTIES: PublishProperties = Object.freeze({});

/** The MQTT User Properties in the publisher's order, including repeated names. */
export type Headers = readonly (readonly [name: string, value: string])[];

export const NO_HEADERS: Headers = Object.freeze([]);

declare const BORROWED: unique symbol;

/**
 * Bytes that may be a view of a socket's read buffer. Keeping them would keep the whole buffer, and
 * the next read may overwrite them. The brand exists only for the type checker.
 */
export type BorrowedBytes = Uint8Array & { readonly [BORROWED]?: boolean };

/** Bytes that may be kept. Any array passes for them, except `BorrowedBytes`. */
type OwnedBytes = Uint8Array & { readonly [BORROWED]?: false };

/** An immutable published message that may be kept. */
export interface Message extends BorrowedMessage {
  readonly payload: OwnedBytes;
}

/**
 * A message that is valid only while its publish is handled. `ownedMessage` makes one that may be
 * kept. Code that only looks at a message takes this type, which accepts a `Message` too.
 *
 * In an interface, declare a function that takes one as a property. The type checker would let a
 * method be implemented for a `Message`.
 */
export interface BorrowedMessage {
  /** The User Property `saguin-id` if the publisher sent it, or else a generated UUIDv7. */
  readonly messageId: string;
  readonly topic: string;
  /** The time when the broker received the message, or `0n` if it is not set. */
  readonly timestamp: Nanoseconds;
  readonly headers: Headers;
  readonly properties: PublishProperties;
  readonly payload: BorrowedBytes;
  /** Stored only to support Retain As Published. */
  readonly retain: boolean;
  /** The name of the bridge that the message arrived through, or an empty string. */
  readonly bridge: string;
  /**
   * The publisher's client id, or "". It is used only for No Local and is never sent to clients.
   */
  readonly clientId: string;
  readonly qos: QoS;
  /**
   * Without `onlyFor`, true marks a copy of a channel's message, queued for shared subscriptions.
   * With `onlyFor`, it marks a record that holds a shared payload or refers to one (see
   * `shared_payload.ts`).
   */
  readonly groupCopy: boolean;
  /** The client id of the only session that may receive the message, or "" for all subscribers. */
  readonly onlyFor: string;
}

export interface StoredRecord<M extends BorrowedMessage = Message> {
  readonly offset: Offset;
  readonly message: M;
}

/** Fields that are not given are empty. The keys are in one order, so that V8 sees one shape. */
export function newMessage(given: Partial<Message>): Message {
  return {
    messageId: given.messageId ?? "",
    topic: given.topic ?? "",
    timestamp: given.timestamp ?? 0n,
    headers: given.headers ?? NO_HEADERS,
    properties: given.properties ?? NO_PROPERTIES,
    payload: given.payload ?? new Uint8Array(0),
    retain: given.retain ?? false,
    bridge: given.bridge ?? "",
    clientId: given.clientId ?? "",
    qos: given.qos ?? 0,
    groupCopy: given.groupCopy ?? false,
    onlyFor: given.onlyFor ?? "",
  };
}

/** Copies the payload if it shares memory with a larger buffer. */
export function ownedMessage(message: BorrowedMessage): Message {
  const { payload } = message;
  if (payload.byteLength === payload.buffer.byteLength) return message as Message;
  return { ...message, payload: payload.slice() };
}

export function utf8Length(text: string): number {
  // With cold caches, `Buffer.byteLength` costs more than a loop over a usual topic.
  if (text.length > 32) return Buffer.byteLength(text);
  for (let i = 0; i < text.length; i++) {
    if (text.charCodeAt(i) >= 0x80) return Buffer.byteLength(text);
  }
  return text.length;
}

/**
 * Returns the bytes that a record counts against size limits: its payload, topic, message id and
 * User Properties. Only the payload's length is needed, so a store can size a row without reading
 * the payload.
 */
export function recordSize(
  message: Pick<Message, "topic" | "messageId" | "headers"> & {
    readonly payload: { readonly byteLength: number };
  },
): number {
  let size = message.payload.byteLength + utf8Length(message.topic) +
    utf8Length(message.messageId);
  for (const [name, value] of message.headers) size += utf8Length(name) + utf8Length(value);
  return size;
}
