import type { Message } from "../record.ts";

/** The measured heap overhead in bytes of one message's objects and payload buffer. */
export const MESSAGE_BYTES = 700;
const HEADER_BYTES = 120;

/**
 * Estimates the memory that a job, a value, a held publish or a message of the broadcast log takes
 * beyond its `recordSize`. The records of append channels are packed as bytes and have no such overhead.
 */
export function messageOverhead(message: Message): number {
  return MESSAGE_BYTES + HEADER_BYTES * message.headers.length;
}
