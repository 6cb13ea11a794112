/** Recognises Sparkplug topics, here or at the peer. A bridge may have put levels before the namespace. */
import type { AddressedMessage } from "./lane.ts";
import type { OutboundRule } from "./rule.ts";

const NAMESPACE = /(?:^|\/)spBv1\.0\//;
const MESSAGE_TYPE = /(?:^|\/)spBv1\.0\/[^/]+\/[ND](BIRTH|DATA|DEATH|CMD)\//;

export function isSparkplug({ topic, localTopic }: AddressedMessage): boolean {
  return NAMESPACE.test(topic) || localTopic !== undefined && NAMESPACE.test(localTopic);
}

/** Returns `report` for a birth, data or a death, and `command` for NCMD and DCMD. */
export function sparkplugKind(rule: OutboundRule, topic: string): "report" | "command" | undefined {
  const mayBeRenamed = rule.settings.topic?.includes("spBv1.0");
  const type = MESSAGE_TYPE.exec(topic)?.[1] ??
    (mayBeRenamed ? MESSAGE_TYPE.exec(rule.remoteTopic(topic) ?? "")?.[1] : undefined);
  return type === undefined ? undefined : type === "CMD" ? "command" : "report";
}
