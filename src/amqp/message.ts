/**
 * A published message with its exchange, routing key, properties and body. It is immutable, and all
 * queues that hold the message share one object.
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
  /**
   * The size of the encoded properties in bytes. The body follows the properties in the message's
   * buffer, so this is also the offset of the body.
   */
  readonly propertyBytes: number;
}

export function bodyBytes(message: AmqpMessage): number {
  return message.content.length - message.propertyBytes;
}

export function bodyOf(message: AmqpMessage): Uint8Array {
  return message.content.subarray(message.propertyBytes);
}
