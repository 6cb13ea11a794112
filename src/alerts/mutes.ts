import { writeDuration } from "../config/values/units.ts";
import type { AlertMute, WatchedDevice } from "./device.ts";
import type { RunningTime } from "./running_time.ts";

/** What a muted alert has besides its last message. */
export interface MutedAlert {
  readonly muted_until: string;
  /** Whether the condition holds by the readings, and the sentence that says so. */
  readonly holds: boolean;
  readonly text_now: string;
  /** When it last began to fire by the readings. Undefined if it has ended by them. */
  readonly since_now: string | undefined;
}

/**
 * Returns the end of the message that tells of the alerts that outlast their mute.
 * @param wellForMs the rule's `keep_firing_for`, if only that keeps the message's alert firing
 */
export function endingOf(firing: number, wellForMs = 0): string {
  const count = firing > 1 ? `, and ${firing} alerts still fire` : "";
  const wait = wellForMs
    ? `. This alert ends once all has been well for ${writeDuration(wellForMs)}`
    : "";
  return `The mute has ended${count}${wait}`;
}

/** Knows which alerts of a rule are muted, and when each mute is over. It publishes nothing. */
export class Mutes {
  readonly devices = new Set<WatchedDevice>();

  constructor(private readonly time: RunningTime) {}

  /** Replaces the mutes that the devices have. */
  begin(devices: readonly WatchedDevice[], forMs: number, ofRule: boolean): AlertMute {
    const mute = { until: this.time.wall() + forMs, from: this.time.running(), forMs, ofRule };
    for (const device of devices) this.devices.add(Object.assign(device, { mute }));
    return mute;
  }

  restore(device: WatchedDevice): void {
    if (device.mute === undefined) return;
    // After a kill, a note can be ahead of the stored running time.
    const now = this.time.running();
    if (device.mute.from > now) {
      device.mute = { ...device.mute, from: now };
      device.stored = "outdated";
    }
    this.devices.add(device);
  }

  end(device: WatchedDevice): void {
    this.devices.delete(device);
    device.mute = undefined;
  }

  /** Returns those that are over, which last until `end` is called for them. */
  over(): WatchedDevice[] {
    return this.#having((left) => left <= 0);
  }

  lasting(): WatchedDevice[] {
    return this.#having((left) => left > 0);
  }

  #having(isLeft: (ms: number) => boolean): WatchedDevice[] {
    if (this.devices.size === 0) return [];
    const now = { wall: this.time.wall(), running: this.time.running() };
    return [...this.devices.values().filter((device) => isLeft(leftMs(device, now)))];
  }

  /** Returns the end of a device's mute in Unix milliseconds, or undefined if it has none. */
  endOf(device: WatchedDevice): number | undefined {
    if (device.mute === undefined) return undefined;
    const now = { wall: this.time.wall(), running: this.time.running() };
    const left = leftMs(device, now);
    // The two clocks are not read at the same moment, and that must not make the time waver.
    const isByClock = device.mute.until - now.wall - left < 1_000;
    return left <= 0 ? undefined : isByClock ? device.mute.until : now.wall + left;
  }
}

/** The clock may fall back, and the running time stands still while the broker is stopped. */
function leftMs({ mute }: WatchedDevice, now: { wall: number; running: number }): number {
  return Math.min(mute!.until - now.wall, mute!.from + mute!.forMs - now.running);
}
