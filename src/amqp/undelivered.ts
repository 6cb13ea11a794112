/**
 * Carries across a clean stop which stored messages no consumer has had. A queue delivers the
 * messages of one priority in order, so one stop number says from which sequence number or offset on
 * they are undelivered. Without a stop number, every stored message counts as redelivered.
 */
import type { Log } from "../platform/log/log.ts";
import type { Provider } from "../storage/contract.ts";
import { leaveStopNumbers } from "../storage/database/start/stop_numbers.ts";
import type { VirtualHosts } from "./hosts/hosts.ts";

/** A stop does not wait longer for a database, since nothing is lost without the numbers. */
const WRITE_MS = 10_000;

/** Undefined for a memory provider. */
export type StopNumbers = ReadonlyMap<string, number> | undefined;

export function queueStopName(queueId: number, priority: number): string {
  return `amqp/${queueId}/${priority}`;
}

export function channelStopName(channel: string): string {
  return `jobs/${channel}`;
}

/**
 * Call it when nothing can be delivered any more. A failure is logged.
 * @param home the provider of the AMQP queues
 */
export async function markUndelivered(hosts: VirtualHosts, home: Provider): Promise<void> {
  const numbers = new Map<Provider, Map<string, number>>();
  const of = (provider: Provider) => numbers.getOrInsertComputed(provider, () => new Map());
  for (const queue of hosts.queues()) {
    for (const [priority, seq] of queue.undeliveredFrom()) {
      of(home).set(queueStopName(queue.id, priority), seq);
    }
  }
  for (const queue of hosts.default.jobQueues.values()) {
    const offset = queue.undeliveredFrom();
    if (offset !== undefined) of(queue.provider).set(channelStopName(queue.name), offset);
  }
  await Promise.all([...numbers].map(([provider, own]) => write(provider, own, hosts.default.log)));
}

async function write(provider: Provider, numbers: Map<string, number>, log: Log): Promise<void> {
  const error = await leaveStopNumbers(provider, numbers, WRITE_MS);
  if (error === undefined) return;
  log.warn("cannot store which AMQP messages were never delivered; they count as redelivered", {
    provider: provider.name,
    error,
  });
}
