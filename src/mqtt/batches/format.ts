/**
 * The format in which two saguin brokers send each other messages after they have agreed on the
 * extension `batch`. A batch is a PUBLISH at QoS 0 on the topic `$b`. Each record in it stands for
 * one PUBLISH, has its own packet identifier, and is checked and acknowledged like any PUBLISH.
 *
 * ```text
 * payload = mode (1 byte) | number of ids | random bytes of the ids | records, deflated if mode is 1
 * record  = delivery flags | label flags | topic | [packet identifier] | [id] | [time of receipt]
 *           | [trail] | [sequence numbers] | [MQTT properties] | payload length | payload
 * ```
 *
 * A number takes 7 bits in each byte, lowest bits first. Packet identifiers, times and sequence
 * numbers are differences to the previous value on the connection. The random bytes of message ids
 * stay outside the deflated part, because they cannot be compressed.
 */

export const BATCH_TOPIC = "$b";

export const BatchMode = { Plain: 0, Deflated: 1 } as const;

/** The size in bytes above which a receiver refuses the unpacked records of one batch. */
export const MOST_UNPACKED_BYTES = 64 * 1024;

/** Bits 0 and 1 hold the QoS on this connection, and bits 4 and 5 the QoS of the first publish. */
export const DeliveryFlag = { Retain: 4, Dup: 8, Properties: 64 } as const;

export const LabelFlag = { UuidId: 1, TextId: 2, Received: 4, Trail: 8, Turn: 16 } as const;

/**
 * The number before a topic. `Once` and `Kept` are followed by the topic's text. Both sides add a
 * `Kept` topic to a list, and `FirstKnown` plus its index then stands for the topic.
 */
export const TopicCode = { Once: 0, Kept: 1, FirstKnown: 2 } as const;

/** The bound on the list of topics of one connection, as a sum of `topicCost`. */
export const MOST_TOPIC_BYTES = 256 * 1024;

/** Returns the estimated number of bytes that a topic takes in the list of a connection. */
export function topicCost(topic: string): number {
  return 2 * topic.length + 32;
}

/** The number of bytes that follow the time in a UUID of version 7. */
export const RANDOM_ID_BYTES = 10;
