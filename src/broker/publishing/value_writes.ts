import type { StorageFailure } from "../../storage/contract.ts";
import { TurnoverMap } from "../../platform/collections/turnover_map.ts";

/**
 * The next step after a topic's retained or latest message could not be written because storage was
 * full:
 * - "again": retry the write.
 * - "replaced": skip the write, because a newer message on the topic has been stored.
 * - a `StorageFailure`: give up, and report this failure to the publisher.
 */
export type ValueWriteResult = "again" | "replaced" | StorageFailure;

interface TopicWrites {
  readonly topic: string;
  /** The number of writes that storage has not finished. */
  open: number;
  /**
   * The sequence number of the newest successful write for this topic. An older write that failed
   * is not retried, because it would overwrite the newer message.
   */
  stored: number;
  waiting: { readonly turn: number; readonly decided: (verdict: ValueWriteResult) => void }[];
}

export interface ValueWrite {
  readonly line: TopicWrites;
  readonly turn: number;
  /**
   * True if earlier writes of this topic found storage full, and are waiting to be retried. Storage
   * is short of space, so this write stores only the topic's new value. It does not also queue the
   * message for offline subscribers.
   */
  readonly awaited: boolean;
}

/**
 * Keeps a retried write from overwriting a newer retained message, or a newer value in a `latest`
 * channel.
 *
 * A publish normally stores two things: the topic's new value, and a copy for offline subscribers.
 * If storage is too full, the write is retried with the value alone. But a newer publish to the
 * topic may have started meanwhile. So the retry waits for the newer writes, and is skipped if one
 * of them succeeds.
 */
export class ValueWrites {
  readonly #lines = new TurnoverMap<string, TopicWrites>();
  #writes = 0;

  /** True while an earlier write of `topic` may be retried, so that a new one must be tracked. */
  follows(topic: string): boolean {
    return this.#lines.size > 0 && this.#lines.has(topic);
  }

  begin(topic: string): ValueWrite {
    let line = this.#lines.get(topic);
    if (line === undefined) {
      this.#lines.set(topic, line = { topic, open: 0, stored: 0, waiting: [] });
    }
    line.open++;
    return { line, turn: ++this.#writes, awaited: line.waiting.length > 0 };
  }

  /**
   * Reports that a write of a topic's value failed because storage was full.
   * @param decided called with the next step. If the step is "again", the caller must retry the
   *   write and then call `settled()`.
   */
  noRoom({ line, turn }: ValueWrite, decided: (verdict: ValueWriteResult) => void): void {
    line.waiting.push({ turn, decided });
    if (--line.open === 0) this.#decide(line, undefined);
  }

  settled({ line, turn, awaited }: ValueWrite, failure: StorageFailure | undefined): void {
    if (failure === undefined) line.stored = Math.max(line.stored, turn);
    // If values fail even without their log rows, a steady publisher must not keep earlier writes
    // waiting.
    if (--line.open === 0 || failure === undefined || awaited) this.#decide(line, failure);
  }

  #decide(line: TopicWrites, failure: StorageFailure | undefined): void {
    const { waiting, stored } = line;
    if (waiting.length > 0) {
      const otherwise = line.open === 0 ? "again" : failure;
      const verdicts = waiting.map(({ turn }) => turn < stored ? "replaced" : otherwise);
      line.waiting = waiting.filter((_, i) => verdicts[i] === undefined);
      line.open += verdicts.filter((verdict) => verdict === "again").length;
      verdicts.forEach((verdict, i) => verdict !== undefined && waiting[i].decided(verdict));
    }
    if (line.open === 0 && this.#lines.get(line.topic) === line) this.#lines.delete(line.topic);
  }
}
