/** Finds the queues that may miss a message although a binding leads to them. */
import { topicOf } from "../crossing/names.ts";
import { type Binding, CROSSING_EXCHANGE } from "../exchanges/exchange.ts";
import type { RouteGuard } from "../exchanges/route_guard.ts";
import { route, type Topology } from "../exchanges/router.ts";
import type { AmqpMessage } from "../message.ts";
import type { AmqpPermissions } from "../permissions.ts";
import type { AmqpQueue } from "../queues/queue.ts";

/** The arguments with which a message was routed. */
export interface Routing {
  readonly message: AmqpMessage;
  readonly keys: readonly string[];
  /** The topic of a message that came from MQTT. */
  readonly topic?: string;
  readonly guard: RouteGuard | undefined;
}

/**
 * Returns the queues that the message would reach if exactly the bindings that `follows` accepts
 * were active.
 */
function routeAlong(
  topology: Topology,
  { message, keys, guard }: Routing,
  follows: (binding: Binding) => boolean,
): readonly AmqpQueue[] {
  return route(topology, message, keys, guard?.fresh(), follows);
}

/**
 * Returns the queues that are missing from `routed` only because a binding is suspended or because
 * a user has lost the permission for an alternate exchange.
 */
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
 * Whether `queue` is a `reject-publish` queue of a user who may not publish to the message's topic. That
 * user either declared the queue or made a binding without which the message would not get there. Such a
 * queue must not refuse a publish that another destination takes.
 */
export function isReadersBoundedQueue(
  host: Topology & {
    readonly settings: { readonly crossing: boolean };
    readonly permissions: Pick<AmqpPermissions, "mayPublishTo">;
  },
  routing: Routing,
  queue: AmqpQueue,
): boolean {
  if (queue.policy.dropsHead || !host.settings.crossing) return false;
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
