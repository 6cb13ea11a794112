/**
 * A published message with its address, properties and body. It is immutable, and all queues that
 * hold the message share one object.
 */
export interface AmqpMessage {
  /**
   * The exchange that the publisher named. Like the routing key, it has at most 255 bytes of UTF-8.
   */
  readonly exchange: string;
  readonly routingKey: string;
  /**
   * The property flags and properties in wire format, followed by the body. The bytes are shared
   * and must not be changed.
   */
  readonly content: Uint8Array;
  /** The offset in `content` at which the body begins. */
  readonly propertyBytes: number;
}

export function bodyBytes(message: AmqpMessage): number {
  return message.content.length - message.propertyBytes;
}

export function bodyOf(message: AmqpMessage): Uint8Array {
  return message.content.subarray(message.propertyBytes);
}
