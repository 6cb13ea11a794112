import type { Parking } from "./parking.ts";

export interface ParkedView {
  list(): IteratorObject<object>;
  /** Retries one parked topic, or all if `topic` is undefined. Returns their number. */
  retry(topic: string | undefined): number;
  /**
   * Skips the message that the peer refuses, or with `all` every waiting message of the topic.
   * Returns the number skipped.
   *
   * @throws StorageFailure
   */
  skip(topic: string, all: boolean): Promise<number | "unknown" | "trying">;
}

export function parkedView(parking: Parking): ParkedView {
  const backoffsOf = (topic: string | undefined) =>
    [...parking.backoffs].filter((backoff) => topic === undefined || backoff.topic === topic);
  return {
    list: () => parking.describe(),
    retry(topic) {
      const backoffs = backoffsOf(topic);
      for (const backoff of backoffs) parking.retryNow(backoff);
      return backoffs.length;
    },
    async skip(topic, all) {
      const [backoff] = backoffsOf(topic);
      return backoff === undefined ? "unknown" : await parking.skip(backoff, all) ?? "trying";
    },
  };
}
