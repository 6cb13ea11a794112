/**
 * A filter that is added in a reader's first 30 seconds begins
 * where the reader began. Near the end of that time, and after a lost answer, the broker may do either.
 */
import type { Beginning } from "./facts.ts";

const FIRST_MS = 30_000;
/** The time that is added for a reader that acknowledges records from before its last SUBACK. */
const LATE_SUBACK_MS = 5_000;

export class AddedFilters {
  constructor(private readonly slackMs: number) {}

  begin(offset: number, now: number): Beginning {
    return { offset, since: now, isRenewed: false, state: "open" };
  }

  unknown(): Beginning {
    return { offset: Infinity, since: undefined, isRenewed: false, state: "unsure" };
  }

  mustReplay({ state, since }: Beginning, now: number): boolean {
    return state === "open" && since !== undefined && now - since < FIRST_MS - this.slackMs;
  }

  mayReplay({ state, since }: Beginning, now: number): boolean {
    return state !== "over" &&
      (since === undefined || now - since <= FIRST_MS + LATE_SUBACK_MS + this.slackMs);
  }

  /** If the first connection ends within the time, the second gets it again. From then on it runs out. */
  connectionGone(beginning: Beginning, now: number): void {
    if (beginning.isRenewed) return;
    if (!this.mayReplay(beginning, now)) beginning.state = "over";
    else if (!this.mustReplay(beginning, now)) beginning.state = "unsure";
    beginning.since = undefined;
  }

  connected(beginning: Beginning, now: number): void {
    if (beginning.isRenewed) return;
    beginning.since = now;
    beginning.isRenewed = true;
  }

  /** A killed broker may not have stored that the time was over, or that it was given again. */
  killed(beginning: Beginning): void {
    if (beginning.state === "over" || beginning.isRenewed) Object.assign(beginning, this.unknown());
  }
}
