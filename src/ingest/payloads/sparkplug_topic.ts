interface SparkplugTopic {
  /** "DATA" stands for NDATA and DDATA, and so on. Undefined for other topics, such as STATE. */
  readonly kind: "BIRTH" | "DATA" | "DEATH" | "CMD" | undefined;
  /**
   * Identifies the Sparkplug edge node or device that sent the message, or that a command is sent
   * to. It is the topic without the message type.
   */
  readonly sender: string;
  /** Identifies the Sparkplug edge node. It equals `sender` if the topic names no device. */
  readonly node: string;
  /** The place of the slash before the message type. */
  readonly groupEnd: number;
}

/**
 * The message type, such as `NDATA`, is the topic level before the edge node's id. Any prefix is
 * accepted, because a bridge may have added one.
 */
const FORMS = [
  /^(.*)\/N(BIRTH|DATA|DEATH|CMD)(\/[^/]*)()$/s,
  /^(.*)\/D(BIRTH|DATA|DEATH|CMD)(\/[^/]*)(\/[^/]*)$/s,
  /^(.*?)\/[ND](BIRTH|DATA|DEATH|CMD)(\/[^/]*)(.*)$/s,
];

/** The decoder, the births and each alert rule ask about one message in turn. */
let last: readonly [topic: string, read: SparkplugTopic] | undefined;

export function readSparkplugTopic(topic: string): SparkplugTopic {
  if (last?.[0] !== topic) last = [topic, parsed(topic)];
  return last[1];
}

function parsed(topic: string): SparkplugTopic {
  for (const form of FORMS) {
    const [, group, kind, node, device] = form.exec(topic) ?? [];
    if (kind === undefined) continue;
    return {
      kind: kind as SparkplugTopic["kind"],
      sender: group + node + device,
      node: group + node,
      groupEnd: group.length,
    };
  }
  return { kind: undefined, sender: topic, node: topic, groupEnd: 0 };
}
