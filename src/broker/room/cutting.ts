export function largestOf<T>(queues: Iterable<T>, held: (queue: T) => number): number {
  return Iterator.from(queues).reduce((most, queue) => Math.max(most, held(queue)), 0);
}

/**
 * Cuts the queues that hold most, until no bytes are missing. A message is free only once all queues
 * have dropped it, so `missing` is asked again after each cut.
 */
export function cutLargest<T>(
  queues: readonly T[],
  held: (queue: T) => number,
  missing: () => number,
  cut: (queue: T, most: number) => void,
): void {
  for (let bytes, largest; (bytes = missing()) > 0 && (largest = largestOf(queues, held)) > 0;) {
    const least = Math.max(0, largest - bytes);
    const near = queues.filter((queue) => held(queue) > least);
    for (const queue of near) cut(queue, Math.max(0, Math.floor(largest - bytes / near.length)));
  }
}
