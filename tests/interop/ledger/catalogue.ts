/** Every feature and every fault that a seed can draw. A new one is a file and a line here. */
import { cutLinks } from "./faults/cut_links.ts";
import { fullDisk } from "./faults/full_disk.ts";
import { kill } from "./faults/kill.ts";
import { maxBytes } from "./faults/max_bytes.ts";
import { memoryLimit } from "./faults/memory_limit.ts";
import { migration } from "./faults/migration.ts";
import { outsider } from "./faults/outsider.ts";
import { pair } from "./faults/pair.ts";
import { reload } from "./faults/reload.ts";
import { sessionQueueBytes } from "./faults/session_queue_bytes.ts";
import { snapshots } from "./faults/snapshots.ts";
import { stop } from "./faults/stop.ts";
import { acl } from "./features/acl.ts";
import { amqp } from "./features/amqp.ts";
import { append } from "./features/append.ts";
import { bridge } from "./features/bridge.ts";
import { gateway } from "./features/gateway.ts";
import { groups } from "./features/groups.ts";
import { eventStreams } from "./features/event_streams.ts";
import { httpPublishes } from "./features/http_publishes.ts";
import { ingest } from "./features/ingest.ts";
import { latest } from "./features/latest.ts";
import { mixed } from "./features/mixed.ts";
import { queue } from "./features/queue.ts";
import { retained } from "./features/retained.ts";
import { storeAfter } from "./features/store_after.ts";
import { topics } from "./features/topics.ts";
import { waitingRows } from "./features/waiting_rows.ts";
import { webhooks } from "./features/webhooks.ts";
import { drawPlan, type Fault, type Feature, type Plan, randomFor } from "./plan.ts";

export const FEATURES: readonly Feature[] = [
  topics,
  retained,
  append,
  latest,
  queue,
  mixed,
  groups,
  amqp,
  ingest,
  bridge,
  acl,
];

/** They come together and by their own draw. The first has the channel that the others read. */
export const HTTP_FEATURES: readonly Feature[] = [httpPublishes, eventStreams, webhooks];

export const FAULTS: readonly Fault[] = [
  kill,
  stop,
  fullDisk,
  maxBytes,
  sessionQueueBytes,
  reload,
  migration,
  snapshots,
  cutLinks,
  memoryLimit,
];

const LAST_FAULT_CHANCE = 0.3;
const GATEWAY_CHANCE = 0.4;
const WAITING_CHANCE = 0.7;
const HTTP_CHANCE = 0.9;

export function planOf(seed: number): Plan {
  const drawn = drawPlan(seed, FEATURES, FAULTS);
  const hasHttp = randomFor(seed, "http").chance(HTTP_CHANCE);
  // The gateway comes by its own draw too. A memory provider could not keep its table.
  const hasGateway = !drawn.faults.includes(snapshots) &&
    randomFor(seed, gateway.name).chance(GATEWAY_CHANCE);
  const added = [...hasHttp ? HTTP_FEATURES : [], ...hasGateway ? [gateway] : []];
  const waits = drawn.features.includes(ingest) &&
    randomFor(seed, waitingRows.name).chance(WAITING_CHANCE);
  if (waits) added.push(waitingRows);
  if (drawn.faults.includes(reload)) added.push(storeAfter);
  const plan = { ...drawn, features: [...drawn.features, ...added] };
  // Only PostgreSQL has a lease and only SQLite a file, so their faults come last, by their own draw.
  const last = plan.faults.reduce((on, fault) => fault.leavesOn?.(on) ?? on, plan.provider);
  const own = last === "postgresql" ? pair : outsider;
  if (!randomFor(seed, own.name).chance(LAST_FAULT_CHANCE)) return plan;
  return { ...plan, faults: [...plan.faults, own] };
}
