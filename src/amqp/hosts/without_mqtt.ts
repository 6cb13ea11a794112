import { CROSSING_EXCHANGE } from "../exchanges/exchange.ts";
import type { Elsewhere } from "../publishing/publishing.ts";
import type { VirtualHost } from "../virtual_host.ts";

/**
 * Replaces the forwarding to MQTT in a virtual host other than the default host. No message leaves
 * such a host, and its `amq.topic` is an ordinary exchange.
 */
export function withoutMqtt({ permissions }: VirtualHost): Elsewhere {
  return {
    objection: ({ message: { exchange }, user }) =>
      exchange === CROSSING_EXCHANGE
        ? permissions.to(user, "write", "exchange", exchange)
        : undefined,
    takes: () => false,
    claim() {},
    hasDestination: () => false,
  };
}
