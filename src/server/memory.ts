/** Starts the memory limit of a running broker, and logs when the broker comes near the limit. */
import { liveQueues } from "../broker/broadcast/live_queue.ts";
import type { Broker } from "../broker/broker.ts";
import { countSessions, MEMORY_STORAGE } from "../broker/memory_use.ts";
import { errorText, type Log } from "../platform/log.ts";
import { memory, MEMORY_STATES, type MemoryState } from "../platform/memory/account.ts";
import { availableMemory, processMemory } from "../platform/memory/process_memory.ts";

/** The share of the available memory that the default limit leaves to the operating system. */
const DEFAULT_MARGIN = 0.15;

/** The number of holders, and of owners, that one log line names. */
const NAMED_IN_LOG = 3;

/** Starts to enforce `broker.limits.memory`. Call it after the stored data has been loaded. */
export async function limitMemory(
  broker: Broker,
  spawn: (name: string) => Worker,
): Promise<void> {
  const { limits, clock, timers, log } = broker.context;
  countSessions(
    broker.sessions,
    (session) => session.outbox.window.bytes + (liveQueues.of(session)?.bytes ?? 0),
  );
  for (const provider of broker.providers.values()) {
    memory.add({
      name: provider.kind === "memory" ? MEMORY_STORAGE : "unwritten_messages",
      measure(report) {
        report(provider.statistics().waitingBytes, "provider", provider.name);
        provider.measureMemory?.((bytes, channel) => report(bytes, "channel", channel));
      },
    });
  }
  const limit = limits.memory ?? Math.floor(availableMemory() * (1 - DEFAULT_MARGIN));
  await memory.enforce({
    limit,
    process: processMemory(spawn),
    clock,
    timers,
    changed: (state, before) => logChange(log, state, before),
    trimFailed: (error) =>
      log.warn("freed memory could not be returned to the system", { error: errorText(error) }),
  });
}

function logChange(log: Log, state: MemoryState, before: MemoryState): void {
  const [level, levelBefore, slowing] = [state, before, "slowing" as const]
    .map((each) => MEMORY_STATES.indexOf(each));
  if (level < slowing && levelBefore >= slowing) log.warn("the broker has enough memory again");
  if (level < slowing || level < levelBefore) return;
  const { limit, resident, heap, heapLimit } = memory.status()!;
  const { holders, owners } = memory.holdings();
  log.warn("the broker is near its memory limit", {
    state,
    resident,
    limit,
    heap,
    heap_limit: heapLimit,
    holders: holders.slice(0, NAMED_IN_LOG).map(({ name, bytes }) => `${name}=${bytes}`).join(", "),
    owners: owners.slice(0, NAMED_IN_LOG).map(({ kind, name, bytes }) => `${kind} ${name}=${bytes}`)
      .join(", "),
  });
}
