import type { PublishEntry, StorageFailure } from "../../contract.ts";
import { goesOn, type PendingOutcome, type SettleBudget } from "./outcomes.ts";

/** Publishes whose transaction has ended, in commit order. */
export interface Results {
  readonly entries: readonly PublishEntry[];
  /** Why single entries were not stored. */
  readonly failures: ReadonlyMap<PublishEntry, StorageFailure> | undefined;
}

/** Calls `notify` with each entry, over as many event-loop turns as their deliveries need. */
export class Notices implements PendingOutcome {
  #told = 0;

  /** @param thrown gets what `notify` throws. The other entries are still notified. */
  constructor(
    private readonly entries: readonly PublishEntry[],
    private readonly notify: (entry: PublishEntry) => void,
    private readonly thrown: (error: unknown) => void,
  ) {}

  tell(turn: SettleBudget): boolean {
    const { entries } = this;
    while (this.#told < entries.length) {
      const entry = entries[this.#told++];
      try {
        this.notify(entry);
      } catch (error) {
        this.thrown(error);
      }
      if (!goesOn(turn, entry)) break;
    }
    return this.#told === entries.length;
  }
}
