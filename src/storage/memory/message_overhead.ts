import type { Message } from "../record.ts";

/** The measured heap overhead in bytes of one message's objects and payload buffer. */
export const MESSAGE_BYTES = 700;
const HEADER_BYTES = 120;

/**
 * Estimates the memory that a message object uses in addition to its payload, topic and other
 * counted bytes. The messages of `append` channels are stored as bytes and not as objects, so they
 * have no such overhead.
 */
export function messageOverhead(message: Message): number {
  return MESSAGE_BYTES + HEADER_BYTES * message.headers.length;
}
