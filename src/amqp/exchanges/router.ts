import type { AmqpMessage } from "../message.ts";
import type { Permissions } from "../permissions.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import { headersOf } from "../wire/headers.ts";
import { type Binding, CROSSING_EXCHANGE, DEFAULT_EXCHANGE, Exchange } from "./exchange.ts";
import { comparable, type ComparableHeaders } from "./header_match.ts";

/** What routing looks up. */
export interface Topology {
  readonly exchanges: ReadonlyMap<string, Exchange>;
  /** The queue that the default exchange has under this key. */
  addressed(key: string): AmqpQueue | undefined;
  readonly permissions: Pick<Permissions, "hears" | "passesOn">;
}

const NO_QUEUES: readonly AmqpQueue[] = [];

/**
 * The queues that a message enters, each once: through bindings, further exchanges and alternate
 * exchanges. Each exchange is asked once, so circles end by themselves.
 *
 * @param keys its routing key, and those of `CC` and `BCC`
 * @param topic where it came over from MQTT
 * @param follows picks the bindings to follow, in place of those that are not suspended. The caller then
 *   only asks where the message would go, and delivers nothing.
 */
export function route(
  topology: Topology,
  message: AmqpMessage,
  keys: readonly string[],
  topic?: string,
  follows?: (binding: Binding) => boolean,
): readonly AmqpQueue[] {
  if (keys.length === 1 && message.exchange === DEFAULT_EXCHANGE) {
    const queue = topology.addressed(keys[0]);
    return queue === undefined ? NO_QUEUES : [queue];
  }
  const queues: AmqpQueue[] = [];
  const names = [message.exchange];
  let asked: Set<string> | undefined;
  let headers: ComparableHeaders | undefined;
  const goOnTo = (name: string) => {
    asked ??= new Set(names);
    if (!asked.has(name)) names.push(name);
    asked.add(name);
  };
  for (const name of names) {
    if (name === DEFAULT_EXCHANGE) {
      queues.push(...keys.flatMap((key) => topology.addressed(key) ?? []));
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
        if (
          name === CROSSING_EXCHANGE && !binding.suspended &&
          !topology.permissions.hears(binding, key, topic)
        ) continue;
        taken = true;
        if (binding.destination instanceof Exchange) goOnTo(binding.destination.name);
        else queues.push(binding.destination);
      }
      if (exchange.type === "headers" || exchange.type === "fanout") break;
    }
    const { alternate } = exchange;
    if (taken || alternate === undefined) continue;
    if (topology.permissions.passesOn("exchange", exchange, alternate)) goOnTo(alternate);
  }
  return queues.length > 1 ? [...new Set(queues)] : queues;
}
