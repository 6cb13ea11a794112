/**
 * What stands in a log in the place of a record that an operator deleted. Its offset and time stay, so
 * that no position falls below the floor and a hole in a log still means damage.
 */
import { type Message, NO_HEADERS, NO_PROPERTIES } from "./record.ts";

/** No wildcard matches it, and no record is smaller than one that holds only this. */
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
