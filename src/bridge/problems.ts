import { topicLevelOf } from "../broker/presence/reports.ts";
import { critical, type Doubt, doubt, type Problem, warning } from "../platform/problem.ts";
import { some } from "../platform/text/some.ts";
import { ALERTS } from "../topics/filter.ts";
import type { BridgeBase } from "./base.ts";
import { report } from "./report.ts";

/** When a stall begins to count towards an alert, and when the page shows it. */
const STALL_MS = { counted: 2_000, shown: 30_000 };

/** A webhook with a backlog has recovered once no request has failed for this long. */
const RECOVERY_SECONDS = 120;

export function* bridgeProblems(bridge: BridgeBase): Iterable<Problem | Doubt> {
  const { name, state, connected, reason, advice, lag_records: lag, ...more } = report(bridge);
  const says = (text: string) => `Bridge ${name} ${text}`;
  if (advice) yield warning("bridge", name, says(`is slow: ${advice}`));
  if (connected && more.parked_topics > 0) {
    const topics = some(more.parked_topics, "topic");
    yield critical("bridge", name, says(`has parked ${topics}: ${reason}`));
  } else if (lag === 1 && owesOwnResolution(bridge)) {
    // An alert for this would cause the next such message, and use up a receiver's daily limit.
    if (reason) yield warning("bridge", name, says(`waits to report its recovery: ${reason}`));
  } else if (reason) {
    yield critical("bridge", name, says(`is ${connected ? "held" : state}: ${reason}`));
  } else if (!connected) {
    yield doubt("bridge", name, says("is down: it is still connecting"));
  } else if (bridge.stall.ms >= STALL_MS.counted) {
    const text = says("is connected but delivers nothing. Check the peer's permissions and log");
    yield (bridge.stall.ms < STALL_MS.shown ? doubt : critical)("bridge", name, text);
  } else if (lag > 0) {
    const isRecovering = more.protocol === "http" && more.state_seconds < RECOVERY_SECONDS;
    if (isRecovering || more.sent === 0 && more.in_flight > 0) yield doubt("bridge", name);
  }
}

function owesOwnResolution({ rules, deps: { settings } }: BridgeBase): boolean {
  const own = `${ALERTS}broker/bridge/${topicLevelOf(settings.name, true)}`;
  return rules.flatMap(({ sources }) => sources).some(({ lane: { first } }) =>
    first !== undefined && (first.localTopic ?? first.topic) === own &&
    first.payload.length > 0 &&
    JSON.parse(new TextDecoder().decode(first.payload)).state === "resolved"
  );
}
