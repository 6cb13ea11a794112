import { critical, type Doubt, doubt, type Problem, warning } from "../platform/problem.ts";
import { some } from "../platform/text/some.ts";
import { jsonIn } from "../storage/notes/kind.ts";
import { ALERTS } from "../topics/filter.ts";
import type { BridgeBase } from "./base.ts";
import { report, withoutNames } from "./report.ts";

/** When a stall begins to count towards an alert, and when the page shows it. */
const STALL_MS = { counted: 2_000, shown: 30_000 };

/** A stall that began before the connection is blamed on the outage for this long. */
const RESUMING_SECONDS = 15;

/** A rate-limited webhook with a backlog has recovered once no request has failed for this long. */
const RECOVERY_SECONDS = 120;

export function* bridgeProblems(bridge: BridgeBase): Iterable<Problem | Doubt> {
  const whole = report(bridge);
  const { name, state, connected, reason, advice, lag_records: lag, ...more } = whole;
  const says = (text: string) => `Bridge ${name} ${text}`;
  const withReason = (problem: Problem): Problem => ({
    ...problem,
    text: `${problem.text}: ${withoutNames(whole).reason}`,
    namingText: `${problem.text}: ${reason}`,
  });
  for (const stream of bridge.rules.flatMap(({ streams }) => streams)) {
    for (const problem of stream.problems()) yield { ...problem, reportedAs: "peer_lacks" };
  }
  yield* bridge.deps.losses.problems();
  if (advice) {
    yield { ...warning("bridge", name, says(`is slow: ${advice}`)), reportedAs: "slow_link" };
  }
  if (bridge.isFallingBehind) {
    // This is no alert, because an alert's messages could add to the backlog that they report.
    const cause = bridge.isRateLimited
      ? "Its receiver limits the rate, so send it fewer messages"
      : "Check the receiver's speed, max_publish_rate and the size of batches";
    const waiting = `${some(lag, "record")} to send, the oldest ${
      Math.round(more.lag_seconds)
    } s old`;
    yield warning("falling_behind", name, says(`has fallen behind, with ${waiting}. ${cause}`));
  }
  if (connected && more.parked_topics > 0) {
    const topics = some(more.parked_topics, "topic");
    const problem = critical("bridge", name, says(`has parked ${topics}`));
    yield { ...withReason(problem), reportedAs: "parked" };
  } else if (lag === 1 && bridge.isRateLimited && owesRecovery(bridge)) {
    // An alert for this would cause the next such message, and use up a receiver's daily limit.
    if (reason) yield withReason(warning("bridge", name, says("waits to report a recovery")));
  } else if (reason) {
    const problem = critical("bridge", name, says(`is ${connected ? "held" : state}`));
    yield { ...withReason(problem), alert: { isOutage: !connected } };
  } else if (!connected) {
    const text = says("is down: it is still connecting");
    yield { ...doubt("bridge", name, text), alert: { isOutage: true } };
  } else if (bridge.stall.ms >= STALL_MS.counted) {
    const isResuming = more.state_seconds < RESUMING_SECONDS &&
      bridge.stall.ms > 1_000 * (more.state_seconds + 1);
    const text = says(
      isResuming
        ? "has yet to resume sending after an outage"
        : "is connected but delivers nothing. Check the peer's permissions and log",
    );
    const problem = (bridge.stall.ms < STALL_MS.shown ? doubt : critical)("bridge", name, text);
    // A silent link looks like this until it times out. If nothing waits, the peer has refused it.
    yield { ...problem, alert: { isOutage: lag > 0 } };
  } else if (lag > 0) {
    const isRecovering = bridge.isRateLimited && more.state_seconds < RECOVERY_SECONDS;
    const isUntried = more.sent === 0 && (more.protocol === "http" || more.in_flight > 0);
    if (isRecovering || isUntried) yield doubt("bridge", name);
  }
}

function owesRecovery({ rules }: BridgeBase): boolean {
  return rules.flatMap(({ sources }) => sources).some(({ lane: { first } }) =>
    first !== undefined &&
    (first.localTopic ?? first.topic).startsWith(`${ALERTS}broker/bridge/`) &&
    Object(jsonIn(first.payload)).state === "resolved"
  );
}
