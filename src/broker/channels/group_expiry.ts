import type { ShareConfiguration } from "../../config/configuration.ts";
import { ageOf, toMilliseconds } from "../../platform/clock.ts";
import type { Timer } from "../../platform/timers.ts";
import type { Message } from "../../storage/record.ts";
import type { Context } from "../context.ts";

/**
 * Decides when a record is too old for a group: after its Message Expiry Interval (MQTT-3.3.2-5) or
 * `broker.share.expires_after`, whichever comes first. It removes nothing from the channel.
 */
export class GroupExpiry {
  #timer: Timer | undefined;
  /** When the timer fires, on the monotonic clock. */
  #timerDue = Infinity;

  /** `onExpiry` is called when a record that was passed to `watch` has expired. */
  constructor(
    private readonly configuration: ShareConfiguration,
    private readonly context: Pick<Context, "clock" | "timers">,
    private readonly onExpiry: () => void,
  ) {}

  isExpired(message: Message): boolean {
    return this.#leftMs(message) <= 0;
  }

  /** The group is stuck at this record, so nothing else would make it look at the record again. */
  watch(message: Message): void {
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

  /** Infinity for a record that never expires. Most are such, and cost no reading of the clock. */
  #leftMs({ properties: { messageExpiry = Infinity }, timestamp }: Message): number {
    const { deliverExpired, expiresAfterMs = Infinity } = this.configuration;
    const lifeMs = Math.min(messageExpiry * 1_000, expiresAfterMs);
    if (lifeMs === Infinity || deliverExpired || timestamp === 0n) return Infinity;
    return lifeMs - toMilliseconds(ageOf(timestamp, this.context.clock.wall()));
  }
}
