import type { StorageFailure } from "../../storage/contract.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";

/**
 * The decision for a value whose first write found no space: write it again, skip it because a
 * newer value replaced it, or fail.
 */
export type ValueWriteResult = "again" | "replaced" | StorageFailure;

/** The unfinished writes of one topic. */
interface TopicWrites {
  readonly topic: string;
  /** The number of writes that are submitted to the provider and not finished. */
  open: number;
  /** The sequence number (`turn`) of the newest write that was stored. */
  stored: number;
  waiting: { readonly turn: number; readonly decided: (verdict: ValueWriteResult) => void }[];
}

export interface ValueWrite {
  readonly line: TopicWrites;
  readonly turn: number;
  /**
   * True if earlier writes of the topic wait for this one. It then skips the attempt that includes
   * the log row.
   */
  readonly awaited: boolean;
}

/**
 * Keeps the values of a topic in order while the broadcast log is full. A value that failed is
 * retried without its log row, and that retry could overwrite newer values that are already
 * submitted. So the retry waits for them, and is skipped if one of them was stored.
 */
export class ValueWrites {
  readonly #lines = new TurnoverMap<string, TopicWrites>();
  #turns = 0;

  /**
   * Returns whether the topic has a write that may be retried. Later writes of that topic must then
   * be tracked too.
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
   * Reports that a write with its log row found no space. If `decided` receives `again`, the caller
   * retries and must then call `settled`.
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
