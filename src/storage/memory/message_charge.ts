import { type Message, recordSize } from "../record.ts";

/** What the runtime takes for the objects of a message and for the buffer of its payload, as measured. */
export const MESSAGE_BYTES = 700;
const HEADER_BYTES = 120;

/**
 * What a job, a value, a held publish or a message of the broadcast log counts against a memory provider.
 * The records of append channels are kept as bytes, and count their `recordSize`.
 */
export function messageCharge(message: Message, size = recordSize(message)): number {
  return size + MESSAGE_BYTES + HEADER_BYTES * message.headers.length;
}
