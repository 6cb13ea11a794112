import type { StoredSubscription } from "../../storage/contract.ts";
import type { Grantable } from "./joins.ts";
import { type FirstWrite, isSameSubscription, type Starts } from "./subscription_writes.ts";

/**
 * The subscriptions that several SUBSCRIBEs have put on the disk together, until each packet has had its
 * turn. A packet that is granted anything else by then needs a flush of its own.
 */
export class FlushedBatch {
  readonly #unused: Map<string, StoredSubscription>;

  constructor(
    readonly granted: readonly Grantable[],
    readonly starts: Starts,
    readonly write: FirstWrite,
  ) {
    this.#unused = new Map(granted.map(({ subscription }) => [subscription.filter, subscription]));
  }

  get unused(): string[] {
    return [...this.#unused.keys()];
  }

  covers(granted: readonly Grantable[]): boolean {
    return granted.every(({ subscription }) =>
      isSameSubscription(subscription, this.#unused.get(subscription.filter))
    );
  }

  /** Returns true if the first write already has the offsets of these subscriptions, which it covers. */
  isCurrent(granted: readonly Grantable[]): boolean {
    return this.write.deletions !== undefined &&
      granted.every(({ subscription: { filter, logOffset } }) =>
        this.#unused.get(filter)!.logOffset === logOffset
      );
  }

  /** Call it when these filters have taken effect, or have been taken back. */
  used(filters: readonly string[]): void {
    for (const filter of filters) this.#unused.delete(filter);
  }
}
