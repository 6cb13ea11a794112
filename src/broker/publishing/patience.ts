/**
 * Says which publishes may wait for others on a busy site, to share a commit and a flush. No client says
 * whether it waits for an answer before it goes on, so that is guessed from what it has done.
 */
import type { Clock } from "../../platform/time/clock.ts";
import type { BorrowedMessage } from "../../storage/record.ts";
import type { Destination } from "../destination.ts";

/** A device that reports by a timer has been silent so long. A program that sends a backlog has not. */
const SILENT_MS = 500;

/**
 * A client that awaits batches of varying sizes seems to have room in its window, but sends nothing
 * while its publishes wait. After so many such waits in a row, its window is not trusted for a time.
 */
const HELD_UP = { silentMs: 100, times: 3, distrustMs: 5_000 };

/** The window shrinks to this part each time that all is answered, so that an old burst is forgotten. */
const WINDOW_KEPT = 0.9;

/** Follows the publishes of one connection. */
export class Patience {
  /** True if one of the connection's unanswered publishes may be waiting for others. */
  #waits = false;
  #allows = false;
  #hasPublished = false;
  #unanswered = 0;
  /** The most publishes that were unanswered at once, since there were none and lately. */
  #peak = 0;
  #window = 1;
  /** True from a publish after a silence until the next answer. */
  #followsSilence = false;
  /** True if the last publish may wait only because the window seems to have room. */
  #sentInWindow = false;
  #answeredAt = Infinity;
  #sentAt = 0;
  #timesHeldUp = 0;
  #distrustedUntil = -Infinity;

  constructor(private readonly clock: Clock, private readonly order: { endSharing(): void }) {}

  /** Notes a publish that gets no answer. */
  sentUnanswered(): void {
    this.#allows = this.#hasPublished;
    this.#hasPublished = true;
  }

  /** Notes a publish whose answer will follow. Answers keep their order, so an urgent one ends the wait. */
  sent(): void {
    const now = this.#sentAt = this.clock.monotonic();
    if (this.#unanswered++ === 0) this.#followsSilence = now - this.#answeredAt >= SILENT_MS;
    this.#peak = Math.max(this.#peak, this.#unanswered);
    this.#window = Math.max(this.#window, this.#unanswered);
    this.#hasPublished = true;
    this.#sentInWindow = !this.#followsSilence && this.#unanswered < this.#window &&
      now >= this.#distrustedUntil;
    this.#allows = this.#followsSilence || this.#sentInWindow;
    if (!this.#allows) this.stopWaiting();
  }

  /** Call it when the connection has other work that must follow its publishes. */
  stopWaiting(): void {
    if (this.#waits) this.order.endSharing();
    this.#waits = false;
  }

  /** Returns true if the publish that was noted last may wait. */
  mayWait({ properties }: BorrowedMessage, channel: Destination | undefined): boolean {
    const isRequest = channel?.kind === "queue" || properties.responseTopic !== undefined ||
      properties.correlationData !== undefined;
    if (!this.#allows || isRequest) return false;
    return this.#waits = true;
  }

  answered(): void {
    this.#followsSilence = false;
    if (--this.#unanswered > 0) return;
    const now = this.#answeredAt = this.clock.monotonic();
    if (this.#waits && this.#sentInWindow) this.#judgeWait(now);
    this.#waits = false;
    this.#window = Math.max(this.#peak, Math.floor(this.#window * WINDOW_KEPT));
    this.#peak = 0;
  }

  #judgeWait(now: number): void {
    this.#timesHeldUp = now - this.#sentAt < HELD_UP.silentMs ? 0 : this.#timesHeldUp + 1;
    if (this.#timesHeldUp >= HELD_UP.times) this.#distrustedUntil = now + HELD_UP.distrustMs;
  }
}
