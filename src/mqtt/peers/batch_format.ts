/**
 * The format in which two saguin brokers send each other messages after they have agreed on the
 * extension `batch`. A batch is a PUBLISH at QoS 0 on the topic `$b`. Each record in it stands for
 * one PUBLISH, has its own packet identifier, and is checked and acknowledged like any PUBLISH.
 *
 * ```text
 * payload = mode (1 byte) | number of ids | random bytes of the ids | records, deflated if mode is 1
 * record  = delivery flags | label flags | topic | [packet identifier] | [id] | [time of receipt]
 *           | [trail] | [step] | [sequence numbers] | [MQTT properties] | payload length | payload
 * ```
 *
 * A number takes 7 bits in each byte, lowest bits first. Packet identifiers, times and sequence
 * numbers are differences to the previous value on the connection. The random bytes of message ids
 * stay outside the deflated part, because they cannot be compressed.
 */

export const BATCH_TOPIC = "$b";

export const BatchMode = { Plain: 0, Deflated: 1 } as const;

export const MOST_UNPACKED_BYTES = 64 * 1024;

/**
 * The byte of these flags also holds two QoS values: the QoS of this delivery in bits 0 and 1, and
 * the QoS of the original publish in bits 4 and 5.
 */
export const DeliveryFlag = { Retain: 4, Dup: 8, Properties: 64 } as const;

export const LabelFlag = {
  UuidId: 1,
  TextId: 2,
  Received: 4,
  Trail: 8,
  Turn: 16,
  Step: 32,
  Will: 64,
  /** Stands for a `saguin-shift` of 0. Any other is among the MQTT properties. */
  NoShift: 128,
} as const;

/**
 * The code that precedes each topic in a batch:
 * - `Once`: the topic's text follows.
 * - `Kept`: the topic's text follows, and both brokers add the topic to a list.
 * - `FirstKnown` + n: the topic is entry n of that list.
 */
export const TopicCode = { Once: 0, Kept: 1, FirstKnown: 2 } as const;

/** The memory limit, in bytes, of a connection's topic table. */
export const MOST_TOPIC_BYTES = 256 * 1024;

export function topicCost(topic: string): number {
  return 2 * topic.length + 32;
}

/** The number of bytes in a version 7 UUID after its timestamp. */
export const RANDOM_ID_BYTES = 10;
