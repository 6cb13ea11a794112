import type { AmqpMessage } from "../message.ts";
import type { AmqpPermissions } from "../permissions.ts";
import { keepsBlindKeys } from "../publishing/death.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import { headersOf } from "../wire/headers.ts";
import { type Binding, CROSSING_EXCHANGE, DEFAULT_EXCHANGE, Exchange } from "./exchange.ts";
import { comparable, type ComparableHeaders } from "./header_match.ts";
import type { RouteGuard } from "./route_guard.ts";

/** What routing looks up. */
export interface Topology {
  readonly exchanges: ReadonlyMap<string, Exchange>;
  /** The queue that the default exchange has under this key. */
  addressed(key: string): AmqpQueue | undefined;
  readonly permissions: Pick<AmqpPermissions, "passesOn">;
}

const NO_QUEUES: readonly AmqpQueue[] = [];

/**
 * The queues that a message enters, each once: through bindings, further exchanges and alternate
 * exchanges. Each exchange is asked once, so circles end by themselves.
 *
 * @param keys its routing key, and those of `CC` and `BCC`
 * @param guard applies the rules about topics, and collects the copies that it withholds
 * @param follows picks the bindings to follow, in place of those that are not suspended. The caller then
 *   only asks where the message would go, and delivers nothing.
 */
export function route(
  topology: Topology,
  message: AmqpMessage,
  keys: readonly string[],
  guard: RouteGuard | undefined,
  follows?: (binding: Binding) => boolean,
): readonly AmqpQueue[] {
  const queues = walk(topology, message, keys, guard, follows);
  if (guard === undefined || !queues.some(deadLettersKeepKeys) || !guard.deniesAny(keys)) {
    return queues;
  }
  return queues.filter((queue) => staysPermitted(topology, queue, message, keys, guard));
}

/** The queues that a dead letter of `queue` enters. */
export function routeDeadLetter(
  topology: Topology,
  queue: AmqpQueue,
  message: AmqpMessage,
  keys: readonly string[],
  guard: RouteGuard | undefined,
): readonly AmqpQueue[] {
  return mayGoOn(topology, message.exchange, queue.declaredBy, keys, guard)
    ? route(topology, message, keys, guard)
    : NO_QUEUES;
}

function deadLettersKeepKeys({ policy }: AmqpQueue): boolean {
  return keepsBlindKeys(policy);
}

/**
 * A queue does not record who published a message. So a message under a key that its author is denied is
 * kept out of a queue whose dead letters would carry it to where that denial applies.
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

/** Whether a message may take a step that `owner` set up to the exchange `name`. */
function mayGoOn(
  { exchanges }: Topology,
  name: string,
  owner: string | null,
  keys: readonly string[],
  guard: RouteGuard | undefined,
): boolean {
  if (guard === undefined || name !== CROSSING_EXCHANGE) return true;
  // Where no binding would take the message, there is no copy to withhold.
  const topics = exchanges.get(name)!;
  return keys.every((key) => topics.byKey(key).length === 0) ||
    guard.entersTopics(owner, keys, name);
}

function walk(
  topology: Topology,
  message: AmqpMessage,
  keys: readonly string[],
  guard: RouteGuard | undefined,
  follows?: (binding: Binding) => boolean,
): readonly AmqpQueue[] {
  if (keys.length === 1 && message.exchange === DEFAULT_EXCHANGE) {
    const queue = topology.addressed(keys[0]);
    if (queue === undefined || guard?.passesByName(keys[0], queue.name) === false) return NO_QUEUES;
    return [queue];
  }
  const queues: AmqpQueue[] = [];
  const names = [message.exchange];
  /** Says of each exchange that was reached whether the message came to it through `amq.topic`. */
  let asked: Map<string, boolean> | undefined;
  let headers: ComparableHeaders | undefined;
  const goOnTo = (name: string, from: string, owner: string | null) => {
    asked ??= new Map([[message.exchange, false]]);
    if (asked.has(name) || !mayGoOn(topology, name, owner, keys, guard)) return;
    names.push(name);
    asked.set(name, from === CROSSING_EXCHANGE || asked.get(from)!);
  };
  for (const name of names) {
    if (name === DEFAULT_EXCHANGE) {
      for (const key of keys) {
        const queue = topology.addressed(key);
        if (queue !== undefined && guard?.passesByName(key, key) !== false) queues.push(queue);
      }
    }
    const exchange = topology.exchanges.get(name);
    if (exchange === undefined) continue;
    let taken = false;
    for (const key of keys) {
      const bindings = exchange.type === "headers"
        ? exchange.byHeaders(headers ??= comparable(headersOf(message)))
        : exchange.byKey(key);
      for (const binding of bindings) {
        if (follows === undefined ? binding.suspended : !follows(binding)) continue;
        // A copy that is withheld does not go to the alternate exchange instead.
        taken = true;
        if (guard !== undefined && !binding.suspended) {
          if (name === CROSSING_EXCHANGE && !guard.reads(binding, key)) continue;
          if (asked?.get(name) && guard.deniesReading(binding, key)) continue;
          if (!guard.passesDots(binding, key)) continue;
        }
        const { destination, suspended, boundBy } = binding;
        if (destination instanceof Exchange) {
          goOnTo(destination.name, name, suspended ? null : boundBy);
        } else queues.push(destination);
      }
      if (exchange.type === "headers" || exchange.type === "fanout") break;
    }
    const { alternate, declaredBy } = exchange;
    if (taken || alternate === undefined) continue;
    if (topology.permissions.passesOn(declaredBy, alternate)) goOnTo(alternate, name, declaredBy);
  }
  return queues.length > 1 ? [...new Set(queues)] : queues;
}
