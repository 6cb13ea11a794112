/**
 * Ends `publish_commit_interval` for a bridge that has `publish_commit_max_records` unanswered. The
 * provider cannot count them itself, because most wait in `TopicOrder` for the record before them. A
 * backlog would otherwise move by only one window in two intervals.
 */
import { coalesced } from "../../platform/async/coalesced.ts";
import type { Provider } from "../../storage/contract.ts";

export class BacklogCommits {
  /** The providers with an interval to which each connection has written, and their limits. */
  readonly #limits = new WeakMap<object, Map<Provider, number>>();
  readonly #due = new Set<Provider>();
  /** The records of the connection's other topics follow in the same turn, and share the commit. */
  readonly #hurrySoon = coalesced(setImmediate, () => {
    for (const provider of this.#due) provider.hurry!();
    this.#due.clear();
  });

  /** @param homes the providers to which a record of the connection has just been submitted */
  waits(connection: object, unanswered: number, homes: readonly Provider[] = []): void {
    for (const home of homes) {
      if (home.hurry === undefined) continue;
      this.#limits.getOrInsertComputed(connection, () => new Map())
        .getOrInsertComputed(home, () => home.statistics().file!.publishMost);
    }
    this.#limits.get(connection)?.forEach((limit, provider) => {
      if (unanswered < limit) return;
      this.#due.add(provider);
      this.#hurrySoon();
    });
  }
}
