import { errorText } from "../../platform/log/log.ts";
import { retryLater } from "../../platform/async/retry.ts";
import { isUnwritable } from "../../storage/contract.ts";
import type { Context } from "../context.ts";

/** One deletion from storage that is still needed after a session has ended. */
class Drop {
  #attempt: Promise<boolean> | undefined;
  done = false;
  /** True if it only deletes a clean session's Will, and storage takes no write. */
  canWait = false;

  constructor(
    private readonly write: () => Promise<void>,
    private readonly refused: ErrorCallback,
    private readonly isOfWill: boolean,
  ) {}

  /** Resolves to true if the deletion has succeeded. */
  attempt(): Promise<boolean> {
    if (this.done) return Promise.resolve(true);
    return this.#attempt ??= this.write().then(() => this.done = true, (error) => {
      this.canWait = this.isOfWill && isUnwritable(error);
      this.refused(error);
      return false;
    }).finally(() => this.#attempt = undefined);
  }
}

type ErrorCallback = (error: unknown) => void;

/**
 * Deletes the stored state of ended sessions, and retries every second if storage fails. A new
 * session must never inherit old state. So a CONNECT with the same client id is refused while the
 * deletion keeps failing. The record of a clean session's Will keeps no other clean session out, as long
 * as that one stores nothing.
 */
export class PendingCleanup {
  readonly #left = new Map<string, Set<Drop>>();
  readonly #logged = new Set<string>();

  constructor(private readonly context: Context) {}

  /** No record of the client id may be stored meanwhile, because the deletion would hit it. */
  has(clientId: string): boolean {
    return this.#left.has(clientId);
  }

  /**
   * Resolves like `settle`, after the first attempt.
   * @param ofWill deletes a record that holds only a clean session's Will
   */
  async leave(
    clientId: string,
    others: readonly (() => Promise<void>)[],
    ofWill?: () => Promise<void>,
  ): Promise<boolean> {
    const writes = ofWill === undefined ? others : [...others, ofWill];
    if (writes.length === 0) return true;
    const left = this.#left.getOrInsert(clientId, new Set());
    for (const write of writes) {
      left.add(new Drop(write, (error) => this.#refused(clientId, error), write === ofWill));
    }
    const settled = await this.settle(clientId);
    if (this.has(clientId)) this.#again(clientId);
    return settled;
  }

  /** Resolves to true if no deletion remains that keeps a clean session out. */
  async settle(clientId: string): Promise<boolean> {
    const left = this.#left.get(clientId);
    if (left === undefined) return true;
    while (left.size > 0) {
      const tried = [...left];
      await Promise.all(tried.map((drop) => drop.attempt()));
      for (const drop of tried) if (drop.done) left.delete(drop);
      // Writes that were added meanwhile have not failed. The next iteration tries them.
      if (tried.some(({ done }) => !done)) return left.values().every(({ canWait }) => canWait);
    }
    if (this.#left.get(clientId) === left) this.#left.delete(clientId);
    if (this.#logged.delete(clientId)) {
      this.context.log.error("the stored data of an ended session has now been deleted", {
        client: clientId,
      });
    }
    return true;
  }

  /** State that still remains is deleted at the next start. */
  async stop(): Promise<void> {
    await Promise.all([...this.#left.keys()].map((clientId) => this.settle(clientId)));
  }

  #again(clientId: string): void {
    retryLater(this.context.timers, () => {
      void this.settle(clientId).then(() => {
        if (this.has(clientId)) this.#again(clientId);
      });
    });
  }

  #refused(clientId: string, error: unknown): void {
    if (this.#logged.has(clientId)) return;
    this.#logged.add(clientId);
    this.context.log.error(
      "cannot delete the stored data of an ended session, and tries again every second; check the disk",
      {
        client: clientId,
        error: errorText(error),
      },
    );
  }
}
