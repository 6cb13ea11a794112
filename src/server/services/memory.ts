/** Enforces the broker's memory limit, and logs when the broker comes near that limit. */
import { liveQueues } from "../../broker/broadcast/live_queue.ts";
import { logReaders } from "../../broker/broadcast/log_reader.ts";
import { USUAL_QUEUE_BYTES } from "../../broker/room/budget.ts";
import { type DeliveryQueue, shortenQueues } from "../../broker/room/long_queues.ts";
import type { Broker } from "../../broker/broker.ts";
import { countSessions, DELIVERIES, MEMORY_STORAGE } from "../../broker/memory_use.ts";
import type { Session } from "../../broker/session/session.ts";
import { BROADCAST_LOG } from "../../storage/contract.ts";
import { recordSize } from "../../storage/record.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { memory, MEMORY_STATES, type MemoryStatus } from "../../platform/memory/account.ts";
import type { Timer, Timers } from "../../platform/time/timers.ts";
import { defaultMemoryLimit, processMemory } from "../../platform/memory/process_memory.ts";

const GROUPS = "groups";

/** Estimates without the messages. */
const GROUP_BYTES = 3_000;
const GROUP_READER_BYTES = 4_000;
const JOB_BYTES = 500;
const LOGGED_MESSAGE_BYTES = 50;

/** How long memory use must stay low before the broker logs that a memory shortage is over. */
const RECOVERED_MS = 1_000;

/** How many of the largest holders and owners a low-memory warning lists. */
const NAMED_IN_LOG = 3;

/** Call it after the stored data has been loaded. */
export async function limitMemory(
  broker: Broker,
  spawn: (name: string) => Worker,
): Promise<void> {
  const { limits, clock, timers, log } = broker.context;
  countHolders(broker);
  countGroups(broker);
  countJobs(broker);
  boundQueues(broker);
  const limit = limits.memory ?? defaultMemoryLimit();
  await memory.enforce({
    limit,
    process: processMemory(spawn),
    clock,
    timers,
    changed: stateLogger(log, timers),
    trimFailed: (error) =>
      log.warn("freed memory could not be returned to the system", { error: errorText(error) }),
  });
}

function waitingBytes(session: Session): number {
  return session.outbox.window.bytes + (liveQueues.of(session)?.bytes ?? 0);
}

function countHolders(broker: Broker): void {
  countSessions(broker.sessions, waitingBytes);
  for (const provider of broker.providers.values()) {
    memory.add({
      name: provider.kind === "memory" ? MEMORY_STORAGE : "unwritten_messages",
      measure(report) {
        report(provider.statistics().waitingBytes, "provider", provider.name);
        provider.measureMemory?.((bytes, channel) => report(bytes, "channel", channel));
      },
    });
  }
  const { waiting } = broker.publisher.direct;
  memory.add({
    name: "unwritten_messages",
    measure: (report) => report(waiting.bytes, "channel", BROADCAST_LOG),
  });
  memory.add({
    name: "bridge_fingerprints",
    measure: (report) => report(broker.peers.resends.bytes, "broker", "bridges"),
  });
  const logs = () => broker.channels.values().filter((channel) => channel.kind === "append");
  memory.add({
    name: "newest_records",
    measure: (report) => logs().forEach(({ tail, name }) => report(tail.bytes, "channel", name)),
    drop: () => logs().forEach(({ tail }) => tail.clear()),
  });
}

function boundQueues(broker: Broker): void {
  const { log, bursts: { room } } = broker.context;
  memory.add({
    name: DELIVERIES,
    measure(report) {
      report(LOGGED_MESSAGE_BYTES * broker.logLength, "broker", DELIVERIES);
      for (const session of broker.sessions.values()) {
        const offline = session.link === undefined ? waitingBytes(session) : 0;
        report(offline + (logReaders.of(session)?.measure() ?? 0), "client", session.clientId);
      }
    },
    shrink(wanted) {
      if (!room.hasLargeQueues) return;
      room.returnMemory();
      const other = memory.holdings().holders
        .find(({ name }) => name !== DELIVERIES && name !== GROUPS);
      const shortage = { limit: memory.capacity, wanted, largestOther: other?.bytes ?? 0 };
      const deliveries = shortenQueues(queuesOf(broker), shortage);
      if (deliveries === 0) return;
      log.warn("memory is nearly full: the longest queues lose their oldest messages", {
        deliveries,
      });
    },
  });
}

function* queuesOf({ sessions, shares }: Broker): Generator<DeliveryQueue> {
  for (const session of sessions.values()) {
    if (session.outbox.waitingBytes <= USUAL_QUEUE_BYTES) continue;
    yield* [logReaders.of(session), liveQueues.of(session)].filter((queue) => queue !== undefined);
  }
  for (const group of shares.values()) yield* group.queues;
}

function countGroups({ shares, groups }: Broker): void {
  memory.add({
    name: GROUPS,
    measure(report) {
      for (const { name, waitingBytes } of shares.values()) {
        report(GROUP_BYTES + waitingBytes, "group", name);
      }
      for (const { group, inFlightBytes } of groups.readers()) {
        report(GROUP_READER_BYTES + inFlightBytes, "group", group.name);
      }
    },
  });
}

function countJobs(broker: Broker): void {
  memory.add({
    name: "jobs",
    measure(report) {
      for (const channel of broker.channels) {
        if (channel.kind !== "queue") continue;
        let bytes = channel.store.memoryBytes();
        for (const { offer } of channel.held) bytes += JOB_BYTES + recordSize(offer.message);
        report(bytes, "channel", channel.name);
      }
    },
  });
}

/** Logs once each time a shortage reaches a more severe level, and once when it ends. */
function stateLogger(log: Log, timers: Timers): (status: MemoryStatus) => void {
  const quiet = MEMORY_STATES.indexOf("short");
  let worst = quiet;
  let recovery: Timer | undefined;
  return (status) => {
    const level = MEMORY_STATES.indexOf(status.state);
    recovery?.cancel();
    if (level > worst) logShortage(log, status);
    worst = Math.max(worst, level);
    if (level > quiet || worst === quiet) return;
    recovery = timers.after(RECOVERED_MS, () => {
      worst = quiet;
      log.warn("the broker has enough memory again");
    });
  };
}

function logShortage(log: Log, { state, limit, resident, heap, heapLimit }: MemoryStatus): void {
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
    kept_for_login: memory.keptBytes || undefined,
  });
}
