import { toMilliseconds } from "../platform/clock.ts";
import { INDEX_NUMBERS } from "../storage/amqp.ts";
import { Exchange, isExchangeType } from "./exchanges/exchange.ts";
import { QueueEntry } from "./queues/entry.ts";
import type { AmqpQueue } from "./queues/queue.ts";
import { applyRights } from "./revocation.ts";
import type { VirtualHost } from "./virtual_host.ts";
import { readerOf } from "./wire/reader.ts";
import { readTable } from "./wire/table.ts";

/** The number of stored messages whose metadata is read in one query. */
const INDEX_PAGE = 20_000;

/**
 * The numbers of AMQP objects and messages that were restored from storage when the broker started.
 */
export interface Recovered {
  readonly queues: number;
  readonly messages: number;
  /** The number of stored messages whose queue was missing. */
  readonly orphans: number;
}

/**
 * Restores the stored exchanges, queues, bindings and messages. It runs before any listener opens.
 */
export async function recover(host: VirtualHost): Promise<Recovered> {
  const stored = await host.store.load();
  for (const { name, type, args, ...rest } of stored.exchanges) {
    if (!isExchangeType(type)) {
      throw new Error(`exchange '${name}' is stored with the type '${type}', which this is not`);
    }
    const options = { ...rest, type, durable: true, args: readTable(readerOf(args)) };
    host.exchanges.set(name, new Exchange(name, options));
  }
  const byId = new Map<number, AmqpQueue>();
  let lastId = 0;
  for (const { name, args, dropped, ...rest } of stored.queues) {
    lastId = Math.max(lastId, rest.id);
    if (host.jobQueues.has(name)) {
      host.log.warn("a stored AMQP queue has the name of a queue channel and stays out of reach", {
        queue: name,
      });
      continue;
    }
    const options = { ...rest, durable: true, args: readTable(readerOf(args)), owner: undefined };
    const queue = host.addQueue(name, options);
    queue.dropped = dropped;
    byId.set(queue.id, queue);
  }
  for (const { destination: to, ...binding } of stored.bindings) {
    const exchange = host.exchanges.get(binding.exchange);
    const destination = typeof to === "number" ? byId.get(to) : host.exchanges.get(to);
    // Skip a binding whose source or destination no longer exists.
    if (exchange === undefined || destination === undefined) continue;
    const args = readTable(readerOf(binding.args));
    host.addBinding({ ...binding, exchange, destination, args, suspended: false });
  }
  applyRights(host);
  host.countFrom(stored.lastSeq, lastId);
  await recoverMessages(host, byId);
  let messages = 0;
  for (const queue of byId.values()) {
    messages += queue.messageCount;
    queue.start();
  }
  return { queues: byId.size, messages, orphans: stored.orphans };
}

/** Restores only the metadata of the stored messages. Their contents are loaded on demand. */
async function recoverMessages(host: VirtualHost, byId: Map<number, AmqpQueue>): Promise<void> {
  const now = host.clock.monotonic();
  const wallMs = toMilliseconds(host.clock.wall());
  let after = { queue: 0, seq: 0 };
  for (;;) {
    const index = await host.store.index(after, INDEX_PAGE);
    for (let at = 0; at < index.length; at += INDEX_NUMBERS) {
      const [id, seq, bytes, priority, ttlMs, enqueuedMs, deliveries] = index.subarray(at);
      const queue = byId.get(id);
      if (queue === undefined) continue;
      const entry = new QueueEntry(queue, seq, bytes, true, priority);
      // An enqueue time in the future means that the clock is behind, and counts as now.
      if (ttlMs >= 0) entry.expiresAt = now + ttlMs - Math.max(0, wallMs - enqueuedMs);
      if (queue.policy.quorum) entry.deliveryCount = deliveries;
      queue.restore(entry);
    }
    if (index.length < INDEX_PAGE * INDEX_NUMBERS) return;
    const last = index.length - INDEX_NUMBERS;
    after = { queue: index[last], seq: index[last + 1] };
  }
}
