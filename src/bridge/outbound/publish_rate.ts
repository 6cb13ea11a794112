import type { Context } from "../../broker/context.ts";

/**
 * How far, in ms, the rate limiter may fall behind its schedule and still catch up. If a timer
 * fires late, the publishes that were due meanwhile are sent at once. Otherwise every late timer
 * would lower the publish rate.
 */
const SAVED_MS = 20;

/** Spreads the publishes of a bridge evenly, so that no second has more than `max_publish_rate`. */
export class PublishRate {
  readonly #intervalMs: number;
  #nextAt = -Infinity;
  #waiting = false;

  /** @param allowed called when a publish that had to wait may be sent */
  constructor(
    perSecond: number,
    private readonly context: Pick<Context, "clock" | "timers">,
    private readonly allowed: () => void,
  ) {
    this.#intervalMs = (1_000 + SAVED_MS) / perSecond;
  }

  allows(): boolean {
    const waitMs = this.#nextAt - this.context.clock.monotonic();
    if (waitMs <= 0) return true;
    if (this.#waiting) return false;
    this.#waiting = true;
    this.context.timers.after(Math.ceil(waitMs), () => {
      this.#waiting = false;
      this.allowed();
    });
    return false;
  }

  pause(ms: number): void {
    if (ms > 0) this.#nextAt = Math.max(this.#nextAt, this.context.clock.monotonic() + ms);
  }

  sent(): void {
    const earliest = this.context.clock.monotonic() - SAVED_MS;
    this.#nextAt = Math.max(this.#nextAt, earliest) + this.#intervalMs;
  }
}
