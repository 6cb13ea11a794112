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
  /**
   * The body, if the message shares it with messages that have other properties. `content` then
   * holds only the properties.
   */
  readonly body?: Uint8Array;
}

/** Sharing a body is worth its cost if it saves this number of bytes. */
export const WORTH_SHARING_BYTES = 4096;

export function bodyBytes(message: AmqpMessage): number {
  return message.body?.length ?? message.content.length - message.propertyBytes;
}

export function bodyOf(message: AmqpMessage): Uint8Array {
  return message.body ?? message.content.subarray(message.propertyBytes);
}

/** Returns the properties and the body in one buffer. It copies them only if they are apart. */
export function wholeContent({ content, body }: AmqpMessage): Uint8Array {
  if (body === undefined) return content;
  const whole = new Uint8Array(content.length + body.length);
  whole.set(content);
  whole.set(body, content.length);
  return whole;
}
