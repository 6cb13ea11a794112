import type { AlertJournal } from "./journal.ts";
import { type AlertMessage, alertTopicOf, deviceText } from "./messages.ts";
import type { DeviceName, DeviceReading, ReadingValue } from "./readings.ts";

/** Beyond this many firing alerts of a rule, one further alert says how many more there are. */
const MOST_FIRING = 1_000;

/** The count of further alerts is announced again after a pause, which doubles up to the longest. */
const COUNT_PAUSE_MS = { first: 1_000, longest: 3_600_000 };

/** The device that stands for the alerts beyond `MOST_FIRING`. No topic is empty. */
const OTHERS: DeviceName = { topic: "" };

export interface WatchClock {
  monotonic(): number;
  /** Like `monotonic`, but it stands still while the broker cannot take messages. */
  listening(): number;
  /** How long the broker has taken the messages of all devices without a break. */
  unbrokenMs(): number;
  /** In Unix milliseconds. It only dates messages. */
  wall(): number;
}

/** What a watch needs to know of its rule. */
export interface WatchTerms {
  readonly forMs?: number;
  readonly keepFiringForMs?: number;
  readonly silentForMs?: number;
  sentence(device: WatchedDevice, firing: boolean): string;
}

/** What storage keeps of a device, while it is not simply well. */
export interface DeviceNote extends DeviceName {
  readonly rule: string;
  /** The `subject` of the watch. */
  readonly subject: string;
  value?: ReadingValue;
  /** The time of the last reading. */
  time: number;
  holds: boolean;
  active: boolean;
  dismissed: boolean;
  /** When the condition began to hold, in Unix milliseconds. */
  since: number;
  /** The message that has announced the alert, until the one that resolves it. */
  announced?: AlertMessage;
}

export interface WatchedDevice extends DeviceNote {
  /** True once the device has reported to this watch. */
  heard: boolean;
  /** The time of the last report by `WatchClock.listening`. */
  heardAt: number;
  /** The monotonic time at which `holds` last changed. */
  changedAt: number;
}

/**
 * Keeps the alerts of one rule. It is told whether the condition holds, and compares nothing itself.
 *
 * ```
 * well --holds--> pending --for--> active --no longer holds--> still active --keep_firing_for--> well
 * ```
 *
 * An active alert is announced, unless the rule has too many or too many changes wait. All periods
 * are measured on monotonic clocks, so they begin anew at a start.
 */
export class RuleWatch {
  readonly devices = new Map<string, WatchedDevice>();
  /** True while `holds` may be that of an earlier condition. No period runs out meanwhile. */
  paused = false;
  readonly #announced = new Set<WatchedDevice>();
  /** The devices whose announcement, or whose resolution, has to wait. */
  readonly #waiting = new Set<WatchedDevice>();
  #others: WatchedDevice;
  #othersPause = { ms: 0, endsAt: 0 };
  /** No period of a device runs out before this monotonic time. */
  #dueAt = Infinity;

  /** @param subject what the rule watches. A rule that gets another subject needs a new watch. */
  constructor(
    readonly name: string,
    readonly subject: string,
    public terms: WatchTerms,
    private readonly journal: Pick<AlertJournal, "note" | "hasRoom">,
    private readonly clock: WatchClock,
  ) {
    this.#others = this.#made(OTHERS);
  }

  /** The number of active alerts, announced or not. */
  get active(): number {
    return this.#announced.size + this.#unannounced;
  }

  get #unannounced(): number {
    return this.#waiting.values().reduce((sum, { active }) => sum + Number(active), 0);
  }

  firing(): AlertMessage[] {
    return [this.#others, ...this.#announced].flatMap(({ announced }) => announced ?? []);
  }

  configure(terms: WatchTerms): void {
    this.terms = terms;
    this.#dueAt = 0;
  }

  find(name: DeviceName): WatchedDevice | undefined {
    return this.devices.get(deviceKey(name));
  }

  /** @param silentMs how long the device is known to have been silent */
  add(name: DeviceName, silentMs = 0): WatchedDevice {
    const device = this.#made(name);
    const { silentForMs = Infinity } = this.terms;
    device.heardAt -= silentMs;
    this.devices.set(deviceKey(name), device);
    this.#dueAt = Math.min(this.#dueAt, device.changedAt + silentForMs - silentMs);
    return device;
  }

  #made({ topic, by }: DeviceName): WatchedDevice {
    return {
      rule: this.name,
      subject: this.subject,
      topic,
      by,
      value: undefined,
      time: 0,
      holds: false,
      active: false,
      dismissed: false,
      since: 0,
      announced: undefined,
      heard: false,
      heardAt: this.clock.listening(),
      changedAt: this.clock.monotonic(),
    };
  }

  restore(note: DeviceNote): void {
    const device = Object.assign(note.topic === "" ? this.#others : this.add(note), note);
    if (device === this.#others) return;
    if (device.announced !== undefined) this.#announced.add(device);
    if (device.active !== (device.announced !== undefined)) this.#waiting.add(device);
    this.#dueAt = 0;
  }

  /** Takes a reading that has just arrived. */
  report(device: WatchedDevice, { value, time }: DeviceReading, holds: boolean): void {
    // A period may have run out since the last tick. The end of a silence needs no alert, though.
    if (device.holds !== device.active && !this.paused) this.#advance(device);
    const { dismissed } = device;
    device.value = value;
    device.time = time;
    device.dismissed = false;
    device.heard = true;
    if (this.terms.silentForMs !== undefined) device.heardAt = this.clock.listening();
    if (holds !== device.holds || dismissed) this.judge(device, holds);
  }

  judge(device: WatchedDevice, holds: boolean): void {
    if (holds !== device.holds) device.changedAt = this.clock.monotonic();
    device.holds = holds;
    this.#note(device);
    this.#advance(device);
  }

  /** Ends the periods that have run out. Call it every second. */
  tick(): void {
    if (this.paused) return;
    if (this.#dueAt <= this.clock.monotonic()) {
      this.#dueAt = Infinity;
      const { silentForMs } = this.terms;
      const now = { monotonic: this.clock.monotonic(), listening: this.clock.listening() };
      for (const device of this.devices.values()) {
        if (device.holds !== device.active) this.#advance(device);
        if (silentForMs === undefined || device.holds || device.dismissed) continue;
        const leftMs = device.heardAt + silentForMs - now.listening;
        if (leftMs <= 0) this.judge(device, true);
        else this.#dueAt = Math.min(this.#dueAt, now.monotonic + leftMs);
      }
    }
    for (const device of this.#waiting) this.#announce(device);
    this.#countOthers();
  }

  #advance(device: WatchedDevice): void {
    const { forMs = 0, keepFiringForMs = 0, silentForMs } = this.terms;
    const now = this.clock.monotonic();
    const dueAt = device.changedAt + (device.holds ? forMs : keepFiringForMs);
    this.#dueAt = Math.min(this.#dueAt, now + (silentForMs ?? Infinity));
    if (device.holds === device.active) return;
    if (dueAt > now) return void (this.#dueAt = Math.min(this.#dueAt, dueAt));
    device.active = device.holds;
    const wall = this.clock.wall();
    if (silentForMs === undefined) device.since = wall - (now - device.changedAt);
    else if (device.heard) device.since = wall - (this.clock.listening() - device.heardAt);
    else device.since = Math.min(device.time, wall - silentForMs);
    this.#note(device);
    this.#announce(device);
  }

  #announce(device: WatchedDevice): void {
    const { active, value = null } = device;
    if (active === (device.announced !== undefined)) return void this.#waiting.delete(device);
    if (!this.journal.hasRoom || active && this.#announced.size >= MOST_FIRING) {
      return void this.#waiting.add(device);
    }
    this.#waiting.delete(device);
    this.#publish(device, active, value, this.terms.sentence(device, active));
  }

  #countOthers(): void {
    const others = this.#others;
    const count = this.#announced.size < MOST_FIRING ? 0 : this.#unannounced;
    const now = this.clock.monotonic();
    if (count === (others.announced?.value ?? 0) || !this.journal.hasRoom) return;
    if (count === 0) {
      this.#othersPause = { ms: 0, endsAt: 0 };
      return this.#publish(others, false, 0, "every alert has its own message again");
    }
    if (now < this.#othersPause.endsAt) return;
    const ms = Math.min(COUNT_PAUSE_MS.longest, 2 * this.#othersPause.ms || COUNT_PAUSE_MS.first);
    this.#othersPause = { ms, endsAt: now + ms };
    if (others.announced === undefined) others.since = this.clock.wall();
    this.#publish(others, true, count, `${count} more firing, besides the first ${MOST_FIRING}`);
  }

  /** Ends a device's alert at once, and forgets the device unless it is `dismissed`. */
  end(device: WatchedDevice, why: string, dismissed = false): void {
    Object.assign(device, { holds: false, active: false, dismissed, value: undefined });
    this.#waiting.delete(device);
    if (!dismissed) this.devices.delete(deviceKey(device));
    if (device.announced === undefined) return this.#note(device);
    const name = device === this.#others ? "the count of further alerts" : deviceText(device);
    this.#publish(device, false, null, `${name} is no longer watched, because ${why}`);
  }

  /** Ends all alerts. The watch must not be used afterwards. */
  close(why: string): void {
    for (const device of [...this.devices.values(), this.#others]) {
      const { holds, active, dismissed, announced } = device;
      if (holds || active || dismissed || announced) this.end(device, why);
    }
  }

  #publish(device: WatchedDevice, firing: boolean, value: ReadingValue | null, says: string): void {
    const { rule, topic, by } = device;
    const message: AlertMessage = {
      state: firing ? "firing" : "resolved",
      rule,
      topic,
      by,
      value,
      since: new Date(firing ? device.since : this.clock.wall()).toISOString(),
      text: `${firing ? "Alert" : "Resolved"} ${rule}: ${says}.`,
    };
    device.announced = firing ? message : undefined;
    if (firing && device !== this.#others) this.#announced.add(device);
    else this.#announced.delete(device);
    this.#note(device, message);
  }

  #note(device: WatchedDevice, message?: AlertMessage): void {
    const { heard: _heard, heardAt: _heardAt, changedAt: _changedAt, ...note } = device;
    const isWell = !note.holds && !note.active && !note.dismissed && note.announced === undefined;
    const key = `device/${alertTopicOf(this.name, device)}`;
    this.journal.note(key, isWell ? undefined : note, message);
  }
}

export function deviceKey({ topic, by }: DeviceName): string {
  return by === undefined ? topic : `${topic}\0${by}`;
}
