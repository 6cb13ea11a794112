/**
 * Says who sent a row. A topic is one sender, except in Sparkplug, where the births, data and deaths
 * of a node or device are.
 */
import { readSparkplugTopic } from "../payloads/sparkplug_topic.ts";

export type SparkplugKind = NonNullable<ReturnType<typeof readSparkplugTopic>["kind"]>;

export interface SparkplugSender {
  /** The kind of the message. */
  readonly kind: SparkplugKind;
  /** Returns the topic on which the same node or device sends messages of another kind. */
  topicOf(kind: SparkplugKind): string;
  /** The topics of the deaths that end its session. A device dies with its node. */
  readonly deaths: readonly string[];
}

/** Alerts look a sender's topics up for each row and rule, which is slow with newly joined texts. */
const known = new Map<string, SparkplugSender | undefined>();
const MOST_KNOWN = 2_000;

/** Returns undefined for a topic that names no kind of message, such as a host's STATE. */
export function sparkplugSender(topic: string): SparkplugSender | undefined {
  if (!topic.includes("/N") && !topic.includes("/D")) return undefined;
  if (known.size >= MOST_KNOWN) known.clear();
  if (!known.has(topic)) {
    // The topic may be a slice of a larger text, which the copy does not keep in memory.
    const own = structuredClone(topic);
    known.set(own, senderOf(own));
  }
  return known.get(topic);
}

function senderOf(topic: string): SparkplugSender | undefined {
  const { kind, node } = readSparkplugTopic(topic);
  if (kind === undefined) return undefined;
  const groupEnd = node.lastIndexOf("/");
  // The message type is a letter for the node or the device, and then the kind.
  const [before, after] = [topic.slice(0, groupEnd + 2), topic.slice(groupEnd + 2 + kind.length)];
  const topicOf = (other: SparkplugKind) => other === kind ? topic : before + other + after;
  const ofNode = `${node.slice(0, groupEnd)}/NDEATH${node.slice(groupEnd)}`;
  return { kind, topicOf, deaths: [topicOf("DEATH"), ofNode] };
}
