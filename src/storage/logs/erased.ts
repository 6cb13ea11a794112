/**
 * The empty placeholder for a message that an operator deletes from a log. It keeps the offset and
 * the timestamp, so consumers do not report lost messages. A real gap always means corruption.
 *
 * A record that was lost to damage has the same placeholder with a mark, and readers count it.
 */
import type { Nanoseconds } from "../../platform/time/clock.ts";
import { type Message, newMessage } from "../record.ts";

/**
 * No wildcard filter matches this topic. It has one byte, so the placeholder is never larger than
 * the message.
 */
export const ERASED_TOPIC = "$";
export const ERASED_SIZE = ERASED_TOPIC.length;

export function erased({ timestamp, retain, qos, groupCopy, onlyFor }: Message): Message {
  return newMessage({ topic: ERASED_TOPIC, timestamp, retain, qos, groupCopy, onlyFor });
}

/** Stands in `bridge`, which adds nothing to the size and is empty in an erased record. */
export const LOST_MARK = "$lost";

/**
 * Returns the placeholder for a lost record, of `ERASED_SIZE`. Readers find it by its topic, so the
 * log's topic index must be built from the placeholder and not copied.
 * @param timestamp that of the next surviving record, or else of the one before. With 0, the
 *   placeholder would end retention by age.
 */
export function lost(timestamp: Nanoseconds): Message {
  return newMessage({ topic: ERASED_TOPIC, bridge: LOST_MARK, timestamp, qos: 1 });
}

export function isLost({ topic, bridge }: Pick<Message, "topic" | "bridge">): boolean {
  return topic === ERASED_TOPIC && bridge === LOST_MARK;
}
