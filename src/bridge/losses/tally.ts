/** The losses of one bridge from the first until an hour after the last, and when to announce them. */
import { some } from "../../platform/text/some.ts";
import type { BRIDGE_LOSSES } from "../../storage/notes/bridge_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";

export const LOSS_LASTS_MS = 3_600_000;

/**
 * A new total is announced once the losses have paused. Each announcement asks for a longer pause, so that
 * a loss with every reading causes only a few messages.
 */
const PAUSE_MS = { first: 5_000, factor: 4, longest: 3_300_000 };

/** Losses that never pause are announced again when they have grown so much, and after so long. */
const GROWTH = { factor: 10, afterMs: 60_000 };

const CAUSES = {
  retention: "to a channel's retention",
  buffer: "to a full buffer",
  storage: "to full storage (max_bytes)",
  room: "to the deletion of old data whose room was needed",
  damage: "to damaged storage",
  refused: "to the peer's refusal of their size, topic or format",
};

export type LossCause = keyof typeof CAUSES;

type LossesByCause = NoteOf<typeof BRIDGE_LOSSES>["causes"];

/** Times are monotonic. */
export class LossTally {
  #announced: { words: string; records: number; causes: number; at: number } | undefined;
  #pauseMs = PAUSE_MS.first;

  constructor(public lastAt: number, readonly causes: LossesByCause = {}) {}

  /** @param atMost true if some of the records may not have been the bridge's to send */
  add(cause: LossCause, records: number, atMost: boolean, now: number): void {
    const sum = this.causes[cause] ??= { records: 0, atMost };
    sum.records += records;
    sum.atMost ||= atMost;
    this.lastAt = now;
  }

  get words(): string {
    return Object.entries(CAUSES).flatMap(([cause, why]) => {
      if (!(cause in this.causes)) return [];
      const { records, atMost } = this.causes[cause];
      return `${atMost ? "up to " : ""}${some(records, "record")} ${why}`;
    }).join("; ");
  }

  /** Returns the `words` of the last announcement, after making one if it is due. */
  announce(now: number): string {
    const sums = Object.values(this.causes);
    const records = sums.reduce((total, sum) => total + sum.records, 0);
    const last = this.#announced;
    if (last?.causes === sums.length) {
      const hasPaused = records > last.records && now - this.lastAt >= this.#pauseMs;
      const hasGrown = records >= GROWTH.factor * last.records && now - last.at >= GROWTH.afterMs;
      if (!hasPaused && !hasGrown) return last.words;
      if (hasPaused) this.#pauseMs = Math.min(PAUSE_MS.longest, PAUSE_MS.factor * this.#pauseMs);
    }
    this.#announced = { words: this.words, records, causes: sums.length, at: now };
    return this.#announced.words;
  }
}
