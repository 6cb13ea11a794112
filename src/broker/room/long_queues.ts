/**
 * Bounds the memory of all long queues together. `limits.session_queue_bytes` bounds only each one,
 * so a few hundred sessions with a raised limit could fill the memory and get everybody refused.
 */
import { USUAL_QUEUE_BYTES } from "./budget.ts";

/** While memory is nearly full, what lies beyond the usual size may take this part of its limit. */
const SHARE_OF_MEMORY = 1 / 32;

export interface DeliveryQueue {
  readonly length: number;
  /** What it counts towards its limit. */
  readonly bytes: number;
  /** Estimates its memory without the messages, which are stored or which other queues may share. */
  measure(): number;
  dropOldest(): void;
}

/** Drops the oldest messages of the longest queues. Returns how many it has dropped. */
export function shortenQueues(queues: Iterable<DeliveryQueue>, memoryLimit: number): number {
  const long = Iterator.from(queues).filter((queue) => extraPlaces(queue) > 0).map((queue) => {
    const placeBytes = queue.measure() / queue.length;
    return { queue, extraMemory: () => placeBytes * extraPlaces(queue) };
  }).toArray().sort((a, b) => a.extraMemory() - b.extraMemory());
  let left = SHARE_OF_MEMORY * memoryLimit;
  let dropped = 0;
  for (const [index, { queue, extraMemory }] of long.entries()) {
    // What a shorter queue leaves of its equal part goes to the longer ones.
    const part = left / (long.length - index);
    for (; extraMemory() > part; dropped++) queue.dropOldest();
    left -= extraMemory();
  }
  return dropped;
}

function extraPlaces({ length, bytes }: DeliveryQueue): number {
  return bytes <= USUAL_QUEUE_BYTES ? 0 : length - Math.ceil(length * USUAL_QUEUE_BYTES / bytes);
}
