/**
 * Ends the stored sessions with a subscription that the configuration no longer allows, as after a
 * queue was added or removed. With `delay_deletions` such a session waits for a day, but only while
 * its client is away. A client must find it gone, or it would not subscribe again.
 */
import { counted } from "../../platform/text/counted.ts";
import type { Provider } from "../../storage/contract.ts";
import { REFUSED_SESSIONS } from "../../storage/notes/broker_kinds.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import type { Context } from "../context.ts";
import type { Sessions } from "./sessions.ts";
import type { Session } from "../session/session.ts";
import type { Subscriptions } from "../subscribing/subscribe.ts";
import { type DelayedDeletions, DELETION_DELAY_MS } from "../deletions/delayed_deletions.ts";
import { StoredWaits } from "../deletions/stored_waits.ts";

export class RefusedSessions {
  readonly #waiting = new Set<Session>();

  constructor(
    private readonly context: Context,
    private readonly sessions: Pick<Sessions, "teardown" | "inTurn">,
    private readonly subscriptions: Subscriptions,
  ) {}

  /** Notes a restored session if it is refused, and returns true then. */
  add(session: Session): boolean {
    if (this.#refusal(session) !== undefined) this.#waiting.add(session);
    return this.has(session);
  }

  has(session: Session): boolean {
    return this.#waiting.has(session);
  }

  /** Spares a session whose queue a reload has brought back. */
  async end(session: Session, when?: "start"): Promise<void> {
    const refusal = this.#waiting.delete(session) && this.#refusal(session);
    if (!refusal) return;
    const { log, counters } = this.context;
    log.warn(
      "deleted a stored session, because the configuration no longer allows one of its subscriptions",
      {
        client: session.clientId,
        ...refusal,
      },
    );
    counters.sessionsDropped.add("subscription_refused");
    await this.sessions.teardown.end(session, when);
  }

  /** Call it once the sessions are restored. A new reason for a refusal begins the wait again. */
  async delay(deletions: DelayedDeletions, provider: Provider): Promise<void> {
    const note = new StoredWaits(
      provider,
      REFUSED_SESSIONS,
      "sessions",
      this.context.clock,
      deletions,
    );
    const earlier = await note.load();
    const reasons = [...new Set(this.#reasons())];
    if (reasons.length === 0) return await note.store([]);
    const leftMs = Math.max(...reasons.map((reason) => earlier.get(reason) ?? DELETION_DELAY_MS));
    const checkpoint = (left: number) => note.store(reasons.map((reason) => [reason, left]));
    await checkpoint(leftMs);
    deletions.begin({
      subject: "sessions",
      provider,
      loses: () => {
        const { length } = this.#reasons();
        if (length === 0) return undefined;
        return `the sessions of ${
          counted(length, "offline client")
        } whose subscriptions no longer ` +
          "fit the queues, each at once if its client connects";
      },
      frees: () =>
        this.#waiting.values().reduce((sum, it) => sum + (logReaders.of(it)?.bytes ?? 0), 0),
      checkpoint,
      end: async () => {
        for (const each of this.#waiting) {
          await this.sessions.inTurn(each.clientId, () => this.end(each));
        }
        await note.store([]);
      },
    }, leftMs);
  }

  #reasons(): string[] {
    return [...this.#waiting].flatMap((session) => this.#refusal(session)?.reason ?? []);
  }

  #refusal(session: Session): { filter: string; reason: string } | undefined {
    for (const subscription of session.ended ? [] : session.subscriptions.values()) {
      const refusal = this.subscriptions.refusalNow(session, subscription);
      if (refusal !== undefined) return { filter: subscription.filter, reason: refusal.reason };
    }
    return undefined;
  }
}
