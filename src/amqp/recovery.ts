import { toMilliseconds } from "../platform/time/clock.ts";
import { INDEX_NUMBERS, type StoredDefinition } from "../storage/contract/amqp.ts";
import { StorageFailure } from "../storage/contract.ts";
import type { DefinitionTable } from "./definitions/table.ts";
import { demandExchangeType, demandOtherHost } from "./stored_names.ts";
import { FORMER_EXCHANGE } from "./former_bindings.ts";
import type { VirtualHosts } from "./hosts/hosts.ts";
import { splitName } from "./hosts/names.ts";
import { QueueEntry } from "./queues/entry.ts";
import type { AmqpQueue } from "./queues/queue.ts";
import { applyRights } from "./revocation.ts";
import { queueStopName, type StopNumbers } from "./undelivered.ts";
import type { VirtualHost } from "./virtual_host.ts";
import { WireFault } from "./wire/fault.ts";
import { readerOf } from "./wire/reader.ts";
import { type FieldTable, readTable } from "./wire/table.ts";

const INDEX_PAGE = 20_000;

export interface Recovered {
  readonly queues: number;
  readonly messages: number;
  /** The stored messages whose queue no longer exists. */
  readonly orphans: number;
}

/** It runs before any listener opens. */
export async function recover(hosts: VirtualHosts, numbers: StopNumbers): Promise<Recovered> {
  const stored = await hosts.default.store.load();
  restoreDefinitions(hosts, stored.definitions);
  const place = (uniqueName: string) => {
    const [vhost, name] = splitName(uniqueName);
    return { host: hostOf(hosts, vhost), name };
  };
  for (const { name: uniqueName, type, args, ...rest } of stored.exchanges) {
    const { host, name } = place(uniqueName);
    demandExchangeType(name, type);
    host.addExchange(name, {
      ...rest,
      type,
      durable: true,
      args: storedArguments(args, `exchange '${name}'`),
    });
  }
  const byId = new Map<number, AmqpQueue>();
  const { shared } = hosts;
  shared.lastSeq = stored.lastSeq;
  for (const { name: uniqueName, args, dropped, ...rest } of stored.queues) {
    const { host, name } = place(uniqueName);
    shared.lastQueueId = Math.max(shared.lastQueueId, rest.id);
    if (host.jobQueues.has(name)) {
      host.log.warn("a stored AMQP queue has the name of a queue channel and stays out of reach", {
        queue: name,
      });
      continue;
    }
    const options = {
      ...rest,
      durable: true,
      args: storedArguments(args, `queue '${name}'`),
      owner: undefined,
    };
    const queue = host.addQueue(name, options);
    queue.dropped = dropped;
    byId.set(queue.id, queue);
  }
  for (const { destination: to, ...binding } of stored.bindings) {
    const { host, name } = place(binding.exchange);
    const exchange = host.exchanges.get(name);
    const destination = typeof to === "number"
      ? byId.get(to)
      : host.exchanges.get(splitName(to)[1]);
    if (name === FORMER_EXCHANGE && byId.has(Number(to))) {
      host.formerBindings.restore(byId.get(Number(to))!, { ...binding, destination: to });
    }
    if (exchange === undefined || destination === undefined) continue;
    const args = storedArguments(binding.args, `binding of '${name}'`);
    // Nothing says which binding a stored message has come through.
    const routedUpTo = stored.lastSeq;
    host.addBinding({ ...binding, exchange, destination, args, suspended: false, routedUpTo });
  }
  for (const host of hosts.all()) applyRights(host);
  await recoverMessages(hosts.default, byId, numbers);
  let messages = 0;
  for (const queue of byId.values()) {
    messages += queue.messageCount;
    queue.start();
    hosts.default.formerBindings.of(queue);
  }
  return { queues: byId.size, messages, orphans: stored.orphans };
}

function storedArguments(bytes: Uint8Array, owner: string): FieldTable {
  try {
    return readTable(readerOf(bytes));
  } catch (error) {
    if (!(error instanceof WireFault)) throw error;
    const says = `the stored arguments of the AMQP ${owner} are damaged: ${error.message}`;
    throw new StorageFailure("failed", `${says}; restore a backup`);
  }
}

/** A host that this creates is closed to all users until its stored settings are restored. */
function hostOf(hosts: VirtualHosts, storedName: string): VirtualHost {
  if (storedName === "") return hosts.default;
  demandOtherHost(storedName, hosts.default.name);
  const found = hosts.get(storedName);
  if (found !== undefined) return found;
  const host = hosts.restore(storedName);
  const { host: settings } = host.definitions;
  settings.set(settings.parse("", { restricted: true }));
  return host;
}

function restoreDefinitions(hosts: VirtualHosts, definitions: readonly StoredDefinition[]): void {
  for (const { vhost, kind, name, value } of definitions) {
    const tables = [hosts.users, ...hostOf(hosts, vhost).definitions.tables];
    const table: DefinitionTable<unknown> | undefined = tables.find((each) => each.kind === kind);
    if (table === undefined) {
      throw new Error(`the AMQP definition '${name}' is stored with the unknown kind '${kind}'`);
    }
    table.set(table.parse(name, JSON.parse(value)));
  }
  for (const host of hosts.all()) host.applyPolicies();
}

/** Restores only the metadata. The contents are loaded on demand. */
async function recoverMessages(
  host: VirtualHost,
  byId: Map<number, AmqpQueue>,
  numbers: StopNumbers,
): Promise<void> {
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
      entry.redelivered = seq < (numbers?.get(queueStopName(id, priority)) ?? Infinity);
      queue.restore(entry);
    }
    if (index.length < INDEX_PAGE * INDEX_NUMBERS) return;
    const last = index.length - INDEX_NUMBERS;
    after = { queue: index[last], seq: index[last + 1] };
  }
}
