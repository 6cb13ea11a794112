/**
 * When an operator deletes a message from a log, an empty placeholder replaces it. This file builds
 * that placeholder, which keeps the message's offset and timestamp. The log therefore has no gap,
 * and consumers do not report lost messages. A real gap always means corruption.
 */
import { type Message, NO_HEADERS, NO_PROPERTIES } from "./record.ts";

/**
 * The topic of the empty placeholder that replaces a deleted message. No wildcard filter matches
 * this topic. It has one byte, so the placeholder is never larger than the message.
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
