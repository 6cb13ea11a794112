/** Routes messages and dead letters, and looks ahead to where a message could go as a dead letter. */
import type { AmqpMessage } from "../message.ts";
import { keepsBlindKeys } from "../publishing/death.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import { type Binding, CROSSING_EXCHANGE } from "./exchange.ts";
import type { RouteGuard } from "./route_guard.ts";
import { mayGoOn, NO_QUEUES, type RouteTrace, type Topology, walk } from "./walk.ts";

/**
 * Returns the queues that `walk` finds, without those whose dead letters would reach a topic that the
 * publisher may not write.
 */
export function route(
  topology: Topology,
  message: AmqpMessage,
  keys: readonly string[],
  guard: RouteGuard | undefined,
  follows?: (binding: Binding) => boolean,
  trace?: RouteTrace,
): readonly AmqpQueue[] {
  const queues = walk(topology, message, keys, guard, follows, trace);
  if (guard === undefined || !queues.some(deadLettersKeepKeys) || !guard.deniesAny(keys)) {
    return queues;
  }
  return queues.filter((queue) => staysPermitted(topology, queue, message, keys, guard));
}

export function routeDeadLetter(
  topology: Topology,
  queue: AmqpQueue,
  message: AmqpMessage,
  keys: readonly string[],
  guard: RouteGuard | undefined,
  trace?: RouteTrace,
): readonly AmqpQueue[] {
  return mayGoOn(topology, message.exchange, queue.declaredBy, keys, guard)
    ? route(topology, message, keys, guard, undefined, trace)
    : NO_QUEUES;
}

/**
 * Whether an MQTT message's topic must be saved in a header. The message may later become a dead
 * letter and be routed to a user who is forbidden to read that topic. The routing key is not enough
 * to check this: `a.b.c` could come from `a.b/c` or from `a/b/c`.
 */
export function deadLettersNeedTopic(
  topology: Topology,
  queues: readonly AmqpQueue[],
  message: AmqpMessage,
  guard: RouteGuard,
): boolean {
  if (!queues.some(({ policy }) => policy.deadLetterExchange !== undefined)) return false;
  const trial = guard.fresh();
  let denied = false;
  const follows = (binding: Binding) => {
    denied ||= trial.deniesReading(binding, message.routingKey);
    return true;
  };
  // Maps each queue to the key with which the message enters it. The map grows while it is walked.
  const keys = new Map(queues.map((queue) => [queue, message.routingKey]));
  for (const [{ policy }, enteredWith] of keys) {
    const { deadLetterExchange: exchange, deadLetterKey: key = enteredWith } = policy;
    if (exchange === undefined) continue;
    const keyGuard = key === message.routingKey ? trial : undefined;
    for (const next of walk(topology, { ...message, exchange }, [key], keyGuard, follows)) {
      if (!keys.has(next)) keys.set(next, key);
    }
  }
  return denied || trial.withheld !== undefined;
}

export function passesTopics(
  topology: Topology,
  message: AmqpMessage,
  exchange: string,
  key: string,
): boolean {
  let passes = exchange === CROSSING_EXCHANGE;
  if (passes) return true;
  walk(topology, { ...message, exchange }, [key], undefined, (binding) => {
    passes ||= binding.exchange.name === CROSSING_EXCHANGE;
    return true;
  });
  return passes;
}

function deadLettersKeepKeys({ policy }: AmqpQueue): boolean {
  return keepsBlindKeys(policy);
}

/**
 * Returns false if the message could go from `first` to `amq.topic` as a dead letter, perhaps
 * through more queues, and reach a topic that its publisher is forbidden to write. This must be
 * checked at publish time, because a queue does not record who published a message.
 */
function staysPermitted(
  topology: Topology,
  first: AmqpQueue,
  message: AmqpMessage,
  keys: readonly string[],
  guard: RouteGuard,
): boolean {
  const trial = guard.fresh();
  // The set grows while it is walked.
  const queues = new Set([first]);
  for (const queue of queues) {
    if (!deadLettersKeepKeys(queue)) continue;
    const deadLetter = { ...message, exchange: queue.policy.deadLetterExchange! };
    if (mayGoOn(topology, deadLetter.exchange, null, keys, trial)) {
      for (const next of walk(topology, deadLetter, keys, trial)) queues.add(next);
    }
    if (trial.withheld !== undefined) {
      return guard.withhold({ ...trial.withheld[0], destination: first.name });
    }
  }
  return true;
}
