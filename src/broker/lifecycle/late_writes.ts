/**
 * Retries, every second, the writes to the session store that failed for a new connection.
 */
import { retryLater } from "../../platform/async/retry.ts";
import { type SessionStore, StorageFailure } from "../../storage/contract.ts";
import { sessionRecord } from "../session/session_record.ts";
import type { Context } from "../context.ts";
import type { ClientLink } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { SessionRegistry } from "./registry.ts";

export class LateWrites {
  #stopping = false;
  /** Each function ends the wait of an undo for its next attempt. */
  readonly #waits = new Set<() => void>();

  constructor(
    private readonly context: Context,
    private readonly store: SessionStore,
    private readonly registry: SessionRegistry,
  ) {}

  /**
   * Saves a connected session that has a record, and resolves after the first attempt. The retries stop
   * when `link` closes, because every disconnect saves or ends the session.
   */
  storeConnected(session: Session, link: ClientLink): Promise<void> {
    return this.registry.inTurn(session.clientId, async () => {
      const { stored, willStored } = session.lifetime;
      if (session.link !== link || !(stored || willStored)) return;
      const record = sessionRecord(session);
      try {
        await this.store.save(stored ? record : { ...record, subscriptions: [] }, "connected");
      } catch (error) {
        // The provider has logged and counted the failure.
        if (!(error instanceof StorageFailure)) throw error;
        this.storeLater(session, link);
      }
    });
  }

  storeLater(session: Session, link: ClientLink): void {
    retryLater(this.context.timers, () => void this.storeConnected(session, link));
  }

  /**
   * Resolves when `write`, which undoes a CONNECT whose CONNACK was not sent, has succeeded, or has
   * failed during a stop.
   */
  async undoConnect(client: string, write: () => Promise<void>): Promise<void> {
    for (let failed = false;; failed = true) {
      try {
        return await write();
      } catch (error) {
        if (!(error instanceof StorageFailure)) throw error;
        if (!failed) {
          this.context.log.error(
            "cannot undo a failed session takeover in storage, and tries again every second; check the disk",
            { client, error: error.message },
          );
        }
        if (this.#stopping) return;
        const { promise, resolve } = Promise.withResolvers<void>();
        const timer = retryLater(this.context.timers, resolve);
        this.#waits.add(resolve);
        await promise;
        this.#waits.delete(resolve);
        timer.cancel();
      }
    }
  }

  /** Gives each undo its last attempt at once, because the stop waits for the lock that it holds. */
  stop(): void {
    this.#stopping = true;
    for (const end of this.#waits) end();
  }
}
