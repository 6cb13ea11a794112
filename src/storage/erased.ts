/**
 * The placeholder for a log record that an operator has deleted. It keeps the record's offset and
 * timestamp. This way no reader's position falls below the floor, and a gap in a log always means
 * corruption.
 */
import { type Message, NO_HEADERS, NO_PROPERTIES } from "./record.ts";

/**
 * The topic of a placeholder. No wildcard filter matches it, and a placeholder is never larger than
 * the record that it replaces.
 */
export const ERASED_TOPIC = "$";
export const ERASED_SIZE = ERASED_TOPIC.length;

export function erased(message: Message): Message {
  return {
    ...message,
    topic: ERASED_TOPIC,
    messageId: "",
    headers: NO_HEADERS,
    properties: NO_PROPERTIES,
    payload: new Uint8Array(0),
    bridge: "",
    clientId: "",
  };
}
