/** The kind of a Sparkplug B message and its sender, as its topic gives them. */
export interface SparkplugTopic {
  /** Undefined if the topic does not have the form that Sparkplug prescribes. */
  readonly kind: "BIRTH" | "DATA" | "DEATH" | "CMD" | undefined;
  /** The topic without its message type. The text identifies one edge node or one device. */
  readonly sender: string;
  /** Identifies the edge node. For a message of an edge node, it equals `sender`. */
  readonly node: string;
}

/** The message type is the level before the edge node's id. A bridge may have added a prefix. */
const FORMS = [
  /^(.*)\/N(BIRTH|DATA|DEATH|CMD)(\/[^/]*)()$/s,
  /^(.*)\/D(BIRTH|DATA|DEATH|CMD)(\/[^/]*)(\/[^/]*)$/s,
  /^(.*?)\/[ND](BIRTH|DATA|DEATH|CMD)(\/[^/]*)(.*)$/s,
];

export function readSparkplugTopic(topic: string): SparkplugTopic {
  for (const form of FORMS) {
    const [, group, kind, node, device] = form.exec(topic) ?? [];
    if (kind === undefined) continue;
    return {
      kind: kind as SparkplugTopic["kind"],
      sender: group + node + device,
      node: group + node,
    };
  }
  return { kind: undefined, sender: topic, node: topic };
}
