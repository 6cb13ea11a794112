/** Names the switch between the two ways that a step has caused, to show that the seed covers each. */
import type { Broker } from "../../../src/broker/broker.ts";
import type { Connection } from "./connection.ts";
import { type Client, type Facts, mayHaveExpired, type Published } from "./facts.ts";
import { CHANNEL_TOPIC, type Step } from "./steps.ts";

export const SWITCHES = [
  "direct",
  "deadline",
  "disconnect",
  "takeover",
  "clean takeover",
  "stop",
  "other log row",
  "own connection stores",
  "own connection waits",
  "SUBSCRIBE",
  "reload",
  "offline session",
  "full window",
  "slow session",
  "quick again",
  "publisher's pace",
  "acknowledged during the write",
  "refused late",
  "crash while waiting",
  "resent after a restart",
  "right withdrawn while waiting",
  "session expired",
] as const;

export type Switch = typeof SWITCHES[number];

/** Why a step would store what waits. Call it before the step. */
export function causeOfLateWrite(step: Step, actor: Client | undefined): Switch | undefined {
  const hasWaiting = actor?.connection?.peer.usable && actor.connection.unanswered.size > 0;
  switch (step.do) {
    case "pass":
      return "deadline";
    case "restart":
      return "stop";
    case "reload":
      return "reload";
    case "connect":
      return step.clean && actor!.role.level === 5 ? "clean takeover" : "takeover";
    case "leave":
      return step.politely && hasWaiting ? "own connection waits" : "disconnect";
    case "subscribe":
      return hasWaiting ? "own connection waits" : "SUBSCRIBE";
    case "unsubscribe":
      return "own connection waits";
    case "publish":
      if (step.topic === CHANNEL_TOPIC) return "own connection stores";
      return hasWaiting ? undefined : "other log row";
  }
}

export function recipientsOf(facts: Facts, message: Published): Client[] {
  return facts.clients.filter(({ session }) => session?.owed.get(message) === "durably");
}

/** Why a message that the broker has not read yet would go the stored way. */
export function causeOfStoring(facts: Facts, core: Broker, message: Published): Switch | undefined {
  const recipients = recipientsOf(facts, message);
  if (recipients.some((client) => mayHaveExpired(client, facts.now()))) return undefined;
  if (recipients.some(({ connection }) => !connection!.peer.usable)) return "offline session";
  if (recipients.some((client) => isSlow(core, client))) return "slow session";
  if (recipients.some(({ connection, role }) => connection!.inFlight.size >= role.receiveMaximum)) {
    return "full window";
  }
  return waitedMs(facts, message.from) > 100 ? "publisher's pace" : undefined;
}

export function isSlow(core: Broker, { name }: Client): boolean {
  const delay = core.sessions.get(name)?.outbox.ackDelay;
  return delay !== undefined && delay.deadlineMs === core.configuration.session.storeAfterMs &&
    delay.isSlow(core.context.clock.monotonic());
}

/** For how much of the last second the connection has waited for subscribers. */
export function waitedMs(facts: Facts, connection: Connection): number {
  let until = facts.now() - 1_000;
  let waited = 0;
  for (const { from, sentFirst, readBy, answeredAt = facts.now() } of facts.messages.values()) {
    if (from !== connection || !sentFirst || readBy === undefined || answeredAt <= until) continue;
    waited += Math.max(0, answeredAt - Math.max(until, readBy));
    until = answeredAt;
  }
  return waited;
}
