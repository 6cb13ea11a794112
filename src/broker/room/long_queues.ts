/**
 * Bounds the memory of all long queues together. `limits.session_queue_bytes` bounds only each one,
 * so a few hundred sessions with a raised limit could fill the memory and get everybody refused.
 */
import { USUAL_QUEUE_BYTES } from "./budget.ts";

/** What lies beyond the usual size may always take this part of the memory limit. */
const SHARE_OF_MEMORY = 1 / 32;

/** One call drops at most one message for so many wanted bytes, which an unshared place frees. */
const WANTED_BYTES_PER_DROP = 20;

/** A queue is measured again after it has lost this part of its messages. */
const STEP = 1 / 64;

export interface DeliveryQueue {
  readonly length: number;
  /** What it counts towards its limit. */
  readonly bytes: number;
  /** Estimates its memory without the messages, which are stored or which other queues may share. */
  measure(): number;
  dropOldest(cause: "low_memory"): void;
}

/** All three are bytes of memory. */
interface MemoryShortage {
  readonly limit: number;
  readonly wanted: number;
  /** What the largest other part of the broker holds. */
  readonly largestOther: number;
}

/**
 * Drops the oldest messages of the longest queues, unless something else causes the shortage. Returns
 * how many it has dropped.
 */
export function shortenQueues(
  queues: Iterable<DeliveryQueue>,
  { limit, wanted, largestOther }: MemoryShortage,
): number {
  const long = Iterator.from(queues).filter((queue) => extraPlaces(queue) > 0)
    .map((queue) => ({ queue, extra: extraMemory(queue) })).toArray()
    .sort((a, b) => a.extra - b.extra);
  const held = long.reduce((sum, { extra }) => sum + extra, 0);
  let left = Math.max(SHARE_OF_MEMORY * limit, largestOther, held - wanted);
  if (held <= left) return 0;
  let dropped = 0;
  for (const [index, { queue }] of long.entries()) {
    // What a shorter queue leaves of its equal part goes to the longer ones.
    const part = left / (long.length - index);
    // Shared places free almost nothing, and dropping millions at once would stall the broker.
    const most = dropped + (wanted / WANTED_BYTES_PER_DROP - dropped) / (long.length - index);
    let extra = extraMemory(queue);
    for (; extra > part && dropped < most; extra = extraMemory(queue)) {
      // Places differ in their memory, so the first drops may free all that is wanted.
      const step = Math.ceil(STEP * queue.length);
      const count = Math.min(step, Math.ceil(extraPlaces(queue) * (extra - part) / extra));
      for (let n = 0; n < count; n++) queue.dropOldest("low_memory");
      dropped += count;
    }
    left -= Math.min(extra, part);
  }
  return dropped;
}

function extraMemory(queue: DeliveryQueue): number {
  const places = extraPlaces(queue);
  return places === 0 ? 0 : places * queue.measure() / queue.length;
}

function extraPlaces({ length, bytes }: DeliveryQueue): number {
  return bytes <= USUAL_QUEUE_BYTES ? 0 : length - Math.ceil(length * USUAL_QUEUE_BYTES / bytes);
}
