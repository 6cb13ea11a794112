/** Shows the page which messages a bridge would forward, and what has become of a test. */
import type { BorrowedMessage } from "../storage/record.ts";
import type { BridgeBase } from "./base.ts";
import { UNREADABLE } from "./context.ts";
import { MessageTrace } from "./trace.ts";

export type OutboundView = ReturnType<typeof outboundView>;

export function outboundView(bridge: BridgeBase) {
  const { deps, deps: { settings } } = bridge;
  return {
    kind: settings.webhook ? "webhook" as const : "bridge" as const,
    name: settings.name,
    connected: deps.connected,
    filters: bridge.rules.map(({ filter }) => filter),
    mayRead: (topic: string) => deps.rightTo(topic, "") === "send",
    trace(message: Pick<BorrowedMessage, "topic" | "payload">): void {
      deps.trace = new MessageTrace(message);
    },
    traced: deps.trace && outcomeAt(bridge, deps.trace),
  };
}

function outcomeAt(
  { deps, rules, outbox }: BridgeBase,
  trace: MessageTrace,
): { outcome: MessageTrace["outcome"] | "unmatched"; reason?: string } {
  const { outcome, refusal, message: { topic } } = trace;
  // An error may quote the peer's address, and a host name can be a secret too.
  const withoutAddress = (reason?: string) =>
    reason?.replace(
      /\S+/g,
      (word) => word.includes("://") || word.includes(deps.addresses.current.host) ? "***" : word,
    );
  if (outcome !== "waiting") return { outcome, reason: withoutAddress(refusal) };
  const rule = rules.find((each) => each.carries(topic));
  if (rule === undefined) return { outcome: "unmatched" };
  if (deps.rightTo(topic, "") === "skip") return { outcome: "dropped", reason: UNREADABLE };
  const sentAs = rule.remoteTopic(topic) ?? topic;
  const backoff = outbox.parking.backoffs.values().find((each) => each.topic === sentAs);
  return { outcome, reason: withoutAddress(deps.whyDown ?? backoff?.refusal.reason) };
}
