import type { ShareConfiguration } from "../../../config/configuration.ts";
import { ageOf, toMilliseconds } from "../../../platform/time/clock.ts";
import type { Timer } from "../../../platform/time/timers.ts";
import type { BorrowedMessage } from "../../../storage/record.ts";
import type { Context } from "../../context.ts";
import { isExpired } from "../../session/delivery.ts";

/**
 * Decides when a record is too old to be delivered to a consumer group. The limit is the record's
 * Message Expiry Interval (MQTT-3.3.2-5) or the setting `broker.share.expires_after`, whichever is
 * shorter. Expired records are not deleted from the channel.
 */
export class GroupExpiry {
  #timer: Timer | undefined;
  /** When the timer fires, in ms on the monotonic clock. Infinity if no timer is set. */
  #timerDue = Infinity;

  /**
   * @param hasDeadLetters true if the records are dead letters, whose interval was that of their job
   * @param onExpiry called when an undeliverable record has expired, so that the group can move on
   */
  constructor(
    private readonly configuration: ShareConfiguration,
    private readonly hasDeadLetters: boolean,
    private readonly context: Pick<Context, "clock" | "timers">,
    private readonly onExpiry: () => void,
  ) {}

  /** @param atOnce true if the record is only for now, and a member could take it when it arrived */
  isExpired(message: BorrowedMessage, atOnce: boolean): boolean {
    return this.#leftMs(message) <= 0 &&
      (!atOnce || isExpired(message, this.context.clock.wall(), true));
  }

  /** Sets a timer for the expiry of a record that no group member can receive. */
  watch(message: BorrowedMessage): void {
    const { clock, timers } = this.context;
    const leftMs = this.#leftMs(message);
    const due = clock.monotonic() + leftMs;
    if (due >= this.#timerDue) return;
    this.#timer?.cancel();
    this.#timerDue = due;
    this.#timer = timers.after(leftMs, () => {
      this.#timerDue = Infinity;
      this.onExpiry();
    });
  }

  close(): void {
    this.#timer?.cancel();
  }

  /**
   * Returns Infinity if the record never expires. Most records never expire, and the clock is not
   * read for them.
   */
  #leftMs({ properties: { messageExpiry = Infinity }, timestamp }: BorrowedMessage): number {
    const { deliverExpired, expiresAfterMs = Infinity } = this.configuration;
    const lifeMs = Math.min(this.hasDeadLetters ? Infinity : messageExpiry * 1_000, expiresAfterMs);
    if (lifeMs === Infinity || deliverExpired || timestamp === 0n) return Infinity;
    return lifeMs - toMilliseconds(ageOf(timestamp, this.context.clock.wall()));
  }
}
