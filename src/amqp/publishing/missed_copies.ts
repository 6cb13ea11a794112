import { topicOf } from "../crossing/names.ts";
import { type Binding, CROSSING_EXCHANGE } from "../exchanges/exchange.ts";
import type { RouteGuard } from "../exchanges/route_guard.ts";
import { route } from "../exchanges/router.ts";
import type { Topology } from "../exchanges/walk.ts";
import type { AmqpMessage } from "../message.ts";
import type { AmqpPermissions } from "../permissions.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import type { HostSettings } from "../virtual_host.ts";

/** The inputs that routed one message, with which it can be routed again as a dry run. */
export interface Routing {
  readonly message: AmqpMessage;
  readonly keys: readonly string[];
  /** The topic of a message that came from MQTT. */
  readonly topic?: string;
  readonly guard: RouteGuard | undefined;
}

function routeAlong(
  topology: Topology,
  { message, keys, guard }: Routing,
  follows: (binding: Binding) => boolean,
): readonly AmqpQueue[] {
  return route(topology, message, keys, guard?.fresh(), follows);
}

/** Returns the queues missed because a binding or an alternate exchange has lost its right. */
export function behindSuspendedBindings(
  topology: Topology,
  routing: Routing,
  routed: readonly AmqpQueue[],
): AmqpQueue[] {
  const reached = new Set(routed);
  const unrestricted: Topology = {
    exchanges: topology.exchanges,
    addressed: (key) => topology.addressed(key),
    permissions: { passesOn: () => true },
  };
  return routeAlong(unrestricted, routing, () => true).filter((queue) => !reached.has(queue));
}

/**
 * Returns true if `queue` must not block publishers when it is full. A user who may only read a
 * topic could otherwise stop all publishing to it, by binding a small queue that rejects publishes.
 *
 * Unless `when_full` is `always_refuse`, the result is true if both conditions hold:
 *
 * - The queue rejects publishes when it is full.
 * - A user who may not publish to the message's topic either declared the queue, or created a
 *   binding that is needed to reach it.
 *
 * If such a queue is full and the message has another receiver, the caller skips the queue.
 */
export function isReadersBoundedQueue(
  host: Topology & {
    readonly settings: Pick<HostSettings, "crossing" | "whenFull">;
    readonly permissions: Pick<AmqpPermissions, "mayPublishTo">;
  },
  routing: Routing,
  queue: AmqpQueue,
): boolean {
  const { crossing, whenFull } = host.settings;
  if (queue.policy.dropsHead || !crossing || whenFull === "always_refuse") return false;
  const reachedAlong = (follows: (binding: Binding) => boolean) =>
    routeAlong(host, routing, (binding) => !binding.suspended && follows(binding)).includes(queue);
  // A message has a topic only where it passes amq.topic.
  if (
    routing.message.exchange !== CROSSING_EXCHANGE &&
    reachedAlong(({ exchange }) => exchange.name !== CROSSING_EXCHANGE)
  ) return false;
  const topics = routing.topic === undefined ? routing.keys.map(topicOf) : [routing.topic];
  const writes = (user: string | null) =>
    topics.every((topic) => host.permissions.mayPublishTo(user, topic));
  return !writes(queue.declaredBy) || !reachedAlong(({ boundBy }) => writes(boundBy));
}
