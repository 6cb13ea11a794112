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
   * The message body, if it is kept apart so that several messages can share it. If this field is
   * set, `content` holds only the properties.
   */
  readonly body?: Uint8Array;
}

/**
 * A message body is shared instead of copied only if that saves at least this many bytes. Sharing
 * has its own overhead.
 */
export const WORTH_SHARING_BYTES = 4096;

export function bodyBytes(message: AmqpMessage): number {
  return message.body?.length ?? message.content.length - message.propertyBytes;
}

export function bodyOf(message: AmqpMessage): Uint8Array {
  return message.body ?? message.content.subarray(message.propertyBytes);
}

/**
 * Returns a message's properties and body in one buffer. They are copied only if the message keeps
 * them in separate buffers.
 */
export function wholeContent({ content, body }: AmqpMessage): Uint8Array {
  if (body === undefined) return content;
  const whole = new Uint8Array(content.length + body.length);
  whole.set(content);
  whole.set(body, content.length);
  return whole;
}
