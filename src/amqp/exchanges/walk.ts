/** Follows one message through exchanges and bindings to its queues. */
import type { FormerBindings } from "../former_bindings.ts";
import type { AmqpMessage } from "../message.ts";
import type { AmqpPermissions } from "../permissions.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import { headersOf } from "../wire/headers.ts";
import { type Binding, CROSSING_EXCHANGE, DEFAULT_EXCHANGE, Exchange } from "./exchange.ts";
import { comparable, type ComparableHeaders } from "./header_match.ts";
import type { RouteGuard } from "./route_guard.ts";

export interface Topology {
  readonly exchanges: ReadonlyMap<string, Exchange>;
  /** Returns the queue that the default exchange routes this key to. */
  addressed(key: string): AmqpQueue | undefined;
  readonly permissions: Pick<AmqpPermissions, "passesOn">;
  readonly formerBindings?: Pick<FormerBindings, "routed">;
}

export class RouteTrace {
  /** A binding or an alternate exchange was skipped, because its creator has lost the right. */
  skipped = false;
  /** The queues behind an alternate exchange, and the bindings on `amq.topic` that may lead there. */
  diverted: { readonly bindings: Binding[]; readonly queues: AmqpQueue[] } | undefined;
}

export const NO_QUEUES: readonly AmqpQueue[] = [];

/** Only forwarding to `amq.topic` is restricted. `owner` is the user who set it up. */
export function mayGoOn(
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

/**
 * Returns the queues that a message reaches, each once. Each exchange is visited once, so cycles end.
 * @param keys the routing key and the keys in `CC` and `BCC`
 * @param guard withholds the copies that the ACL forbids. Without one, every copy is permitted.
 * @param follows selects the bindings for a dry run. By default all active bindings are followed.
 */
export function walk(
  topology: Topology,
  message: AmqpMessage,
  keys: readonly string[],
  guard: RouteGuard | undefined,
  follows?: (binding: Binding) => boolean,
  trace?: RouteTrace,
): readonly AmqpQueue[] {
  if (keys.length === 1 && message.exchange === DEFAULT_EXCHANGE) {
    const queue = topology.addressed(keys[0]);
    if (queue === undefined || guard?.passesByName(keys[0], queue.name) === false) return NO_QUEUES;
    return [queue];
  }
  return new ExchangeWalk(topology, message, keys, guard, follows, trace).run();
}

/** Most messages pass one exchange, so the state for further ones is made on first use. */
class ExchangeWalk {
  readonly #queues: AmqpQueue[] = [];
  /** The exchanges to visit. The list grows while it is walked. */
  readonly #exchanges: string[];
  /** The exchanges reached, each with whether the message passed `amq.topic` on its way. */
  #isBehindTopics: Map<string, boolean> | undefined;
  #headers: ComparableHeaders | undefined;
  /** The bindings on `amq.topic` that the guard has let the message pass. */
  #passed: Binding[] | undefined;
  /** What the message has reached through an alternate exchange behind `amq.topic`. */
  #diverted: { exchanges: Set<string>; queues: AmqpQueue[] } | undefined;

  constructor(
    private readonly topology: Topology,
    private readonly message: AmqpMessage,
    private readonly keys: readonly string[],
    private readonly guard: RouteGuard | undefined,
    private readonly follows: ((binding: Binding) => boolean) | undefined,
    private readonly trace: RouteTrace | undefined,
  ) {
    this.#exchanges = [message.exchange];
  }

  run(): readonly AmqpQueue[] {
    for (const name of this.#exchanges) this.#visit(name);
    const queues = this.#queues;
    for (const queue of this.#diverted?.queues ?? NO_QUEUES) queues.push(queue);
    this.#report();
    return queues.length > 1 ? [...new Set(queues)] : queues;
  }

  #visit(name: string): void {
    const reached = this.#diverted?.exchanges.has(name) ? this.#diverted.queues : this.#queues;
    if (name === DEFAULT_EXCHANGE) this.#reachByName(reached);
    const exchange = this.topology.exchanges.get(name);
    if (exchange !== undefined && !this.#followBindings(exchange, reached)) this.#divert(exchange);
  }

  #reachByName(reached: AmqpQueue[]): void {
    for (const key of this.keys) {
      const queue = this.topology.addressed(key);
      if (queue !== undefined && this.guard?.passesByName(key, key) !== false) reached.push(queue);
    }
  }

  /** Returns true if a binding matched. A withheld copy does not go to the alternate exchange instead. */
  #followBindings(exchange: Exchange, reached: AmqpQueue[]): boolean {
    const { name, type } = exchange;
    let hasMatch = false;
    for (const key of this.keys) {
      const bindings = type === "headers"
        ? exchange.byHeaders(this.#headers ??= comparable(headersOf(this.message)))
        : exchange.byKey(key);
      for (const binding of bindings) {
        const { destination, suspended, boundBy } = binding;
        if (suspended) this.#reportSkipped();
        if (this.follows === undefined ? suspended : !this.follows(binding)) continue;
        hasMatch = true;
        if (!suspended && !this.#passesGuard(name, binding, key)) continue;
        if (destination instanceof Exchange) {
          this.#goOnTo(destination.name, name, suspended ? null : boundBy, false);
        } else reached.push(destination);
      }
      if (type === "headers" || type === "fanout") break;
    }
    return hasMatch;
  }

  #passesGuard(exchange: string, binding: Binding, key: string): boolean {
    const { guard } = this;
    if (guard === undefined) return true;
    if (exchange === CROSSING_EXCHANGE && !guard.reads(binding, key)) return false;
    if (this.#isBehindTopics?.get(exchange) && guard.deniesReading(binding, key)) return false;
    if (guard.deniesOrigin(binding) || !guard.passesDots(binding, key)) return false;
    if (exchange === CROSSING_EXCHANGE) (this.#passed ??= []).push(binding);
    return true;
  }

  #divert({ name, alternate, alternateSetBy, declaredBy }: Exchange): void {
    if (alternate === undefined) return;
    if (this.topology.permissions.passesOn(alternateSetBy, alternate)) {
      this.#goOnTo(alternate, name, declaredBy, true);
    } else this.#reportSkipped();
  }

  #goOnTo(name: string, from: string, owner: string | null, isAlternate: boolean): void {
    const isBehindTopics = this.#isBehindTopics ??= new Map([[this.message.exchange, false]]);
    if (isBehindTopics.has(name)) return;
    if (!mayGoOn(this.topology, name, owner, this.keys, this.guard)) return;
    this.#exchanges.push(name);
    if (isAlternate && isBehindTopics.get(from) || this.#diverted?.exchanges.has(from)) {
      (this.#diverted ??= { exchanges: new Set(), queues: [] }).exchanges.add(name);
    }
    isBehindTopics.set(name, from === CROSSING_EXCHANGE || isBehindTopics.get(from)!);
  }

  #reportSkipped(): void {
    if (this.trace !== undefined) this.trace.skipped = true;
  }

  /** Tells which bindings on `amq.topic` have brought the message to its queues. */
  #report(): void {
    const passed = this.#passed;
    if (this.#diverted !== undefined && this.trace !== undefined) {
      const bindings = passed?.filter(({ destination }) => destination instanceof Exchange) ?? [];
      this.trace.diverted = { bindings, queues: this.#diverted.queues };
    }
    if (passed !== undefined) this.topology.formerBindings?.routed(passed, this.#queues.length);
  }
}
