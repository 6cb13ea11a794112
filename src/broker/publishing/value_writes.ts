import type { StorageFailure } from "../../storage/contract.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";

/** What becomes of a value whose first write found no room. */
export type ValueWriteResult = "again" | "replaced" | StorageFailure;

/** The unfinished writes of one topic. */
interface TopicWrites {
  readonly topic: string;
  /** Those that are with the provider. */
  open: number;
  /** The turn of the newest that is stored. */
  stored: number;
  waiting: { readonly turn: number; readonly decided: (verdict: ValueWriteResult) => void }[];
}

export interface ValueWrite {
  readonly line: TopicWrites;
  readonly turn: number;
  /** Earlier ones wait for it, so it does not try the full log first. */
  readonly awaited: boolean;
}

/**
 * Keeps the values of a topic in order when the broadcast log is full. A value is then written again without
 * its log row, and would land on later ones that are with the provider already. So it waits for those, and
 * needs no write if one of them has replaced it.
 */
export class ValueWrites {
  readonly #lines = new TurnoverMap<string, TopicWrites>();
  #turns = 0;

  /** A write of the topic may be tried again, so those after it have to be known here. */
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

  /** The write with its log row failed. After the verdict `again`, `settled` is still to be called. */
  noRoom({ line, turn }: ValueWrite, decided: (verdict: ValueWriteResult) => void): void {
    line.waiting.push({ turn, decided });
    if (--line.open === 0) this.#decide(line, undefined);
  }

  settled({ line, turn, awaited }: ValueWrite, failure: StorageFailure | undefined): void {
    if (failure === undefined) line.stored = Math.max(line.stored, turn);
    // Where values fail by themselves too, a steady publisher must not keep the others waiting.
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
