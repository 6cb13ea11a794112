/**
 * Says who sent a row. A topic is one sender, except in Sparkplug, where the births, data and deaths
 * of a node or device are.
 */
import { readSparkplugTopic } from "../payloads/sparkplug_topic.ts";

export type SparkplugKind = NonNullable<ReturnType<typeof readSparkplugTopic>["kind"]>;

export class SparkplugSender {
  /**
   * @param kind the kind of the message
   * @param groupEnd the place of the slash before the message type
   */
  constructor(
    readonly kind: SparkplugKind,
    private readonly topic: string,
    private readonly groupEnd: number,
  ) {}

  /** Returns the topic on which the same node or device sends messages of another kind. */
  topicOf(other: SparkplugKind): string {
    const { topic, kind, groupEnd } = this;
    if (other === kind) return topic;
    // The message type is a letter for the node or the device, and then the kind.
    return topic.slice(0, groupEnd + 2) + other + topic.slice(groupEnd + 2 + kind.length);
  }

  /** The topics of the deaths that end its session. A device dies with its node. */
  get deaths(): readonly string[] {
    const { topic, groupEnd } = this;
    const [, node] = topic.slice(groupEnd + 1).split("/", 2);
    return [this.topicOf("DEATH"), `${topic.slice(0, groupEnd)}/NDEATH/${node}`];
  }
}

/** Returns undefined for a topic that names no kind of message, such as a host's STATE. */
export function sparkplugSender(topic: string): SparkplugSender | undefined {
  const { kind, groupEnd } = readSparkplugTopic(topic);
  return kind && new SparkplugSender(kind, topic, groupEnd);
}
