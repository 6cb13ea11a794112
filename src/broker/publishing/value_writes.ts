import type { StorageFailure } from "../../storage/contract.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";

/**
 * What to do with a topic's value after its write failed on full storage:
 * - "again": retry the write.
 * - "replaced": skip the write, because a newer value has been stored.
 * - a failure: report it to the publisher.
 */
export type ValueWriteResult = "again" | "replaced" | StorageFailure;

/** The storage writes of one topic's value (retained or latest) that have not finished yet. */
interface TopicWrites {
  readonly topic: string;
  /** The number of writes that have been submitted to storage and have not finished. */
  open: number;
  /** The sequence number of the newest successful write of this topic's value. */
  stored: number;
  waiting: { readonly turn: number; readonly decided: (verdict: ValueWriteResult) => void }[];
}

export interface ValueWrite {
  readonly line: TopicWrites;
  readonly turn: number;
  /**
   * True if earlier writes of the topic failed on full storage and now wait for this write. To save
   * space, this write then leaves out the message's copy for offline subscribers.
   */
  readonly awaited: boolean;
}

/**
 * Prevents a retried write from overwriting a newer value of the same topic. This applies to
 * retained messages and `latest` channels.
 *
 * When storage is full, a write is retried without the message's copy for offline subscribers. The
 * retry first waits for newer writes of the topic. It is skipped if one of them succeeds.
 */
export class ValueWrites {
  readonly #lines = new TurnoverMap<string, TopicWrites>();
  #turns = 0;

  /**
   * Returns true if `topic` has an unfinished write that may be retried. If so, later writes of the
   * topic must be tracked too, so that the retry cannot overwrite them.
   */
  follows(topic: string): boolean {
    return this.#lines.size > 0 && this.#lines.has(topic);
  }

  begin(topic: string): ValueWrite {
    let line = this.#lines.get(topic);
    if (line === undefined) {
      this.#lines.set(topic, line = { topic, open: 0, stored: 0, waiting: [] });
    }
    line.open++;
    return { line, turn: ++this.#turns, awaited: line.waiting.length > 0 };
  }

  /**
   * Reports that a write of a topic's value failed because storage was full. The callback `decided`
   * is told what to do next. If it gets `again`, the caller must retry the write and then call
   * `settled()`.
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
