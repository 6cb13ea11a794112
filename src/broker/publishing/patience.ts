/**
 * Says which publishes may wait for others on a busy site, to share a commit and a flush. No client says
 * whether it waits for an answer before it goes on, so that is guessed from what it has done.
 */
import type { Clock } from "../../platform/time/clock.ts";
import type { Timer, Timers } from "../../platform/time/timers.ts";
import type { BorrowedMessage } from "../../storage/record.ts";
import type { Destination } from "../destination.ts";

/** A device that reports by a timer has been silent so long. A program that sends a backlog has not. */
const SILENT_MS = 500;

/**
 * The end of a backlog or of a batch leaves room in the window, but nothing follows it. A client counts
 * as held up when it has been quiet for so many of its usual gaps.
 */
const QUIET = { gaps: 10, leastMs: 2, mostMs: 100 };
/** The usual gap is the mean of about so many. */
const GAPS_IN_MEAN = 32;

/** A client that is held up so many times in a row awaits its answers, and its window is not trusted. */
const HELD_UP = { times: 3, distrustMs: 5_000 };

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
  #sentAt: number | undefined;
  #gapMs = 0;
  #quietTimer: Timer | undefined;
  #wasHeldUp = false;
  #timesHeldUp = 0;
  #distrustedUntil = -Infinity;

  constructor(
    private readonly clock: Clock,
    private readonly timers: Timers,
    private readonly order: { endSharing(): void },
  ) {}

  /** Notes a publish that gets no answer. */
  sentUnanswered(): void {
    this.#allows = this.#hasPublished;
    this.#hasPublished = true;
  }

  /** Notes a publish whose answer will follow. Answers keep their order, so an urgent one ends the wait. */
  sent(): void {
    const now = this.clock.monotonic();
    this.#gapMs += (Math.min(now - (this.#sentAt ?? now), SILENT_MS) - this.#gapMs) / GAPS_IN_MEAN;
    this.#sentAt = now;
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
    if (this.#sentInWindow) this.#quietTimer ??= this.timers.after(this.#quietMs, this.#checkQuiet);
    return this.#waits = true;
  }

  get #quietMs(): number {
    return Math.min(Math.max(QUIET.gaps * this.#gapMs, QUIET.leastMs), QUIET.mostMs);
  }

  readonly #checkQuiet = (): void => {
    this.#quietTimer = undefined;
    if (!this.#waits || !this.#sentInWindow) return;
    const leftMs = this.#sentAt! + this.#quietMs - this.clock.monotonic();
    if (leftMs > 0) return void (this.#quietTimer = this.timers.after(leftMs, this.#checkQuiet));
    this.#wasHeldUp = true;
    this.stopWaiting();
  };

  answered(): void {
    this.#followsSilence = false;
    if (--this.#unanswered > 0) return;
    const now = this.#answeredAt = this.clock.monotonic();
    if (this.#wasHeldUp && ++this.#timesHeldUp >= HELD_UP.times) {
      this.#distrustedUntil = now + HELD_UP.distrustMs;
    } else if (this.#waits && this.#sentInWindow) this.#timesHeldUp = 0;
    this.#quietTimer?.cancel();
    this.#quietTimer = undefined;
    this.#waits = this.#wasHeldUp = false;
    this.#window = Math.max(this.#peak, Math.floor(this.#window * WINDOW_KEPT));
    this.#peak = 0;
  }
}
