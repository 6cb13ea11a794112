import { type Binding, CROSSING_EXCHANGE, Exchange } from "./exchanges/exchange.ts";
import type { VirtualHost } from "./virtual_host.ts";
import { userOf } from "./owner.ts";

/**
 * Runs at the start, and after the ACL file or a stored permission has changed. It closes
 * connections and cancels consumers that have lost their permission. A binding is only suspended,
 * so that a mistake in the ACL file deletes nothing.
 */
export function applyRights(host: VirtualHost): void {
  const { permissions, log } = host;
  permissions.refresh();
  for (const connection of [...host.connections]) {
    const refusal = permissions.toOpen(connection.user);
    if (refusal !== undefined) connection.raise(refusal, undefined);
  }
  reviewConsumers(host);
  for (const binding of host.bindings()) {
    if (
      host.isDefault && permissions.hasAclFile && binding.boundBy === null &&
      binding.exchange.name === CROSSING_EXCHANGE
    ) {
      log.warn(
        "a binding to amq.topic has no recorded user, so acl_file does not limit what it receives",
        {
          destination: binding.destination.name,
          key: binding.routingKey,
        },
      );
    }
    reviewBinding(host, binding);
  }
}

export function reviewConsumers(host: VirtualHost, sources = host.sources()): void {
  for (const source of sources) {
    for (const consumer of source.consumerList) {
      if (host.permissions.toConsume(consumer.user, source.name) === undefined) continue;
      host.log.warn("cancelled an AMQP consumer that lost its right", {
        user: userOf(consumer.user),
        queue: source.name,
      });
      consumer.sourceGone();
      source.leave(consumer);
    }
  }
}

/** Reviews the consumers that a new binding leads to, whose logins may be narrower than its own. */
export function reviewConsumersBehind(
  host: VirtualHost,
  { exchange, destination, boundBy }: Binding,
): void {
  if (!host.permissions.hasSources) return;
  // A binding on another exchange can join a path that any login has begun.
  const isAffected = ({ user }: { readonly user: string }) =>
    exchange.name !== CROSSING_EXCHANGE || (user !== boundBy && userOf(user) === userOf(boundBy));
  const reached = new Set([destination]);
  for (const each of reached) {
    if (each instanceof Exchange) {
      for (const binding of each.bindings()) reached.add(binding.destination);
    } else if (each.consumerList.some(isAffected)) reviewConsumers(host, [each]);
  }
}

export function reviewBinding(host: VirtualHost, binding: Binding): void {
  const refusal = host.permissions.toBind(binding);
  if (refusal !== undefined && !binding.suspended) {
    host.log.warn("an AMQP binding routes nothing while its user lacks the right", {
      exchange: binding.exchange.name,
      destination: binding.destination.name,
      reason: refusal.detail,
    });
  }
  binding.suspended = refusal !== undefined;
  if (refusal === undefined) host.suspendedBindings.delete(binding);
  else host.suspendedBindings.set(binding, refusal.detail);
}
