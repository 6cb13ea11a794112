/**
 * Builds names that are unique across all virtual hosts. The database, the metrics and the
 * operations page use these names. In the default host, a queue or exchange keeps its own name.
 */
import { type AmqpChange, VHOST_PREFIX } from "../../storage/contract/amqp.ts";

/** Do not use it for the default host, which has no prefix. */
export function prefixOf(vhost: string): string {
  return `${VHOST_PREFIX}${vhost.replaceAll("%", "%25").replaceAll("/", "%2F")}/`;
}

/** The returned `vhost` is empty for the default host. */
export function splitName(unique: string): [vhost: string, name: string] {
  const end = unique.startsWith(VHOST_PREFIX) ? unique.indexOf("/", VHOST_PREFIX.length) : -1;
  if (end <= VHOST_PREFIX.length) return ["", unique];
  const vhost = unique.slice(VHOST_PREFIX.length, end);
  return [vhost.replaceAll("%2F", "/").replaceAll("%25", "%"), unique.slice(end + 1)];
}

export function withPrefix(prefix: string, change: AmqpChange): AmqpChange {
  switch (change.change) {
    case "declare-exchange":
      return { ...change, exchange: { ...change.exchange, name: prefix + change.exchange.name } };
    case "delete-exchange":
      return { ...change, name: prefix + change.name };
    case "declare-queue":
      return { ...change, queue: { ...change.queue, name: prefix + change.queue.name } };
    case "bind":
    case "unbind": {
      const { exchange, destination: to } = change.binding;
      const destination = typeof to === "number" ? to : prefix + to;
      return {
        ...change,
        binding: { ...change.binding, exchange: prefix + exchange, destination },
      };
    }
    default:
      return change;
  }
}
