import { writeDuration } from "../config/values/units.ts";
import type { WatchedDevice } from "./device.ts";
import type { SharedOutage } from "./shared_outage.ts";

/** The count of further alerts is announced again after a pause, which doubles up to the longest. */
const COUNT_PAUSE_MS = { first: 1_000, longest: 3_600_000 };

/** An outage that further devices have joined is announced again after this pause. */
const OUTAGE_PAUSE_MS = 300_000;

export interface OthersMessage {
  /** Zero resolves the alert. */
  readonly count: number;
  readonly says: string;
  /** Replaces `says` in the history, where no device's deletion would find its name. */
  readonly unnamed?: string;
}

/**
 * Decides when the alert that stands for those without a message of their own needs a message. The
 * caller must publish each one that it gets. With `isForced`, it gets one whatever was last announced.
 */
export class OthersAlert {
  #pause = { ms: 0, endsAt: 0 };

  constructor(readonly device: WatchedDevice, private readonly outage: SharedOutage) {}

  ofOutage(graceMs: number, now: number, isForced: boolean): OthersMessage | undefined {
    const { device, outage } = this;
    const isDue = isForced || outage.hasGrown && now - device.announcedAt >= OUTAGE_PAUSE_MS;
    if (device.inOutage && device.announced !== undefined && !isDue) return undefined;
    device.inOutage = true;
    const { count, names } = outage.describe();
    const says = `many devices have lost their connections together: ${names}. ` +
      `Each that stays away for ${writeDuration(graceMs)} gets its own alert`;
    return {
      count,
      says,
      unnamed: `many devices have lost their connections together: ${count} in all`,
    };
  }

  ofCount(
    count: number,
    besides: number,
    now: number,
    isForced: boolean,
  ): OthersMessage | undefined {
    const { device } = this;
    if (count === (device.announced?.value ?? 0) && !isForced) return undefined;
    if (count === 0) {
      this.#pause = { ms: 0, endsAt: 0 };
      const says = device.inOutage
        ? "each device of the outage is back, or has its own alert"
        : "every alert has its own message again";
      return { count, says };
    }
    if (now < this.#pause.endsAt && !isForced) return undefined;
    const ms = Math.min(COUNT_PAUSE_MS.longest, 2 * this.#pause.ms || COUNT_PAUSE_MS.first);
    this.#pause = { ms, endsAt: now + ms };
    device.inOutage = undefined;
    return { count, says: `${count} more firing, besides the first ${besides}` };
  }
}
