import { writeDuration } from "../config/values/units.ts";
import type { Log } from "../platform/log/log.ts";
import type { ReadingValue } from "./conditions.ts";
import {
  type DeviceNote,
  isWell,
  knowsMoreThanRows,
  noteOf,
  type WatchedDevice,
} from "./device.ts";
import type { AlertJournal } from "./journal.ts";
import {
  type AlertMessage,
  alertTopicOf,
  deviceText,
  headingOf,
  roughDuration,
} from "./messages.ts";
import { deviceKey, type DeviceName } from "./readings.ts";
import type { RunningTime } from "./running_time.ts";
import { SharedOutage } from "./shared_outage.ts";

/** Beyond this many firing alerts of a rule, one further alert says how many more there are. */
const MOST_FIRING = 1_000;

/** Repeats take only half of the journal, so that a long outage of storage leaves room for changes. */
const MOST_WAITING_TO_REPEAT = 5_000;

/** The count of further alerts is announced again after a pause, which doubles up to the longest. */
const COUNT_PAUSE_MS = { first: 1_000, longest: 3_600_000 };

/** An outage that further devices have joined is announced again after this pause. */
const OUTAGE_PAUSE_MS = 300_000;

/** The device that stands for the alerts without a message of their own. No topic is empty. */
const OTHERS: DeviceName = { topic: "" };

/** An alert flaps if it fires so many times, each within the pause after its last resolution. */
const FLAPPING = { times: 5, pauseMs: 3_600_000 };

export interface WatchDependencies {
  readonly journal: Pick<AlertJournal, "note" | "hasRoom" | "waiting">;
  readonly time: RunningTime;
  readonly log: Pick<Log, "info" | "warn">;
  readonly brokerId: string;
  /** Returns for how long the broker itself may have kept a client from sending. */
  readonly stalledMs?: (clientId: string) => number;
}

/** What a watch needs to know of its rule. */
export interface WatchTerms {
  /** The names of what the rule watches. A rule that keeps none of them needs a new watch. */
  readonly subjects: readonly string[];
  readonly title?: string;
  readonly repeatIntervalMs?: number;
  readonly forMs?: number;
  readonly keepFiringForMs?: number;
  readonly silentForMs?: number;
  readonly outageGraceMs?: number;
  /** True if storage is to keep when each device was last heard, which outlasts its rows. */
  readonly notesAll?: boolean;
  sentence(device: WatchedDevice, firing: boolean): string;
}

/**
 * Keeps the alerts of one rule. It is told whether the condition holds, and compares nothing itself.
 *
 * ```
 * well --holds--> pending --for--> active --no longer holds--> still active --keep_firing_for--> well
 * ```
 *
 * An active alert is announced, unless the rule has too many, too many changes wait, or its device
 * has died together with many others.
 */
export class RuleWatch {
  readonly devices = new Map<string, WatchedDevice>();
  /** True while `holds` may be outdated. No period runs out meanwhile. */
  paused = false;
  /** The running time at which an alert last flapped. */
  flappedAt = -Infinity;
  readonly #announced = new Set<WatchedDevice>();
  /** The devices whose announcement, or whose resolution, has to wait. */
  readonly #waiting = new Set<WatchedDevice>();
  readonly #outage = new SharedOutage(this.devices);
  #others: WatchedDevice;
  #othersPause = { ms: 0, endsAt: 0 };
  /** No period of a device runs out before this running time. */
  #dueAt = Infinity;

  constructor(
    readonly name: string,
    public terms: WatchTerms,
    private readonly deps: WatchDependencies,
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

  isAbout(subjects: readonly string[]): boolean {
    return subjects.some((subject) => this.terms.subjects.includes(subject));
  }

  configure(terms: WatchTerms): void {
    const before = this.terms;
    this.terms = terms;
    this.#dueAt = 0;
    const periods = ["forMs", "keepFiringForMs", "silentForMs"] as const;
    if (periods.some((key) => terms[key] !== before[key])) this.flappedAt = -Infinity;
    if (before.notesAll && !terms.notesAll) {
      for (const device of this.devices.values()) this.note(device);
    }
    if (`${terms.subjects}` === `${before.subjects}`) return;
    for (const device of this.#noted()) this.note(device);
  }

  find(name: DeviceName): WatchedDevice | undefined {
    return this.devices.get(deviceKey(name));
  }

  add(name: DeviceName): WatchedDevice {
    const device = this.#made(name);
    this.devices.set(deviceKey(name), device);
    this.#dueAt = Math.min(this.#dueAt, device.changedAt + (this.terms.silentForMs ?? Infinity));
    return device;
  }

  #made({ topic, by }: DeviceName): WatchedDevice {
    const now = this.deps.time.running();
    return {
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
      flaps: 0,
      stored: "outdated",
      heardAt: this.deps.time.listening(),
      changedAt: now,
      beganAt: now,
      announcedAt: now,
    };
  }

  restore({ rule: _rule, subject, aliases: _aliases, periods, ...state }: DeviceNote): void {
    const device = Object.assign(state.topic === "" ? this.#others : this.add(state), state);
    if (periods === undefined) device.beganAt -= Math.max(0, this.deps.time.wall() - state.since);
    device.stored = "current";
    for (const key of ["heardAt", "changedAt", "beganAt", "announcedAt"] as const) {
      // After a kill, a note can be ahead of the stored running time.
      const from = periods?.[key] ?? Infinity;
      if (from <= device[key]) device[key] = from;
      else device.stored = "outdated";
    }
    if (periods?.heardAt === undefined && state.receivedAt) {
      this.heardBefore(device, state.receivedAt);
    }
    if (subject !== this.terms.subjects[0] || !this.#needsNote(device)) this.note(device);
    if (device === this.#others) return;
    this.#outage.restore(device);
    if (device.announced !== undefined) this.#announced.add(device);
    if (device.active !== (device.announced !== undefined)) this.#waiting.add(device);
    this.#dueAt = 0;
  }

  /** Counts a device's silence from a stored row. */
  heardBefore(device: WatchedDevice, receivedAt: number): void {
    device.heardAt = this.deps.time.listening() - this.deps.time.listenedSince(receivedAt);
    device.stored = "outdated";
    this.#dueAt = 0;
  }

  /**
   * Takes a reading.
   * @param origin when a gateway received it, if periods are to count by that time too
   * @param arrivedAt the running time of its arrival, if that is not now
   */
  report(
    device: WatchedDevice,
    value: ReadingValue | undefined,
    holds: boolean,
    origin?: number,
    arrivedAt?: number,
  ): void {
    // A period may have run out since the last tick. The end of a silence needs no alert, though.
    if (device.holds !== device.active && !this.paused) {
      const at = arrivedAt ?? this.deps.time.running();
      const lastedMs = origin && device.changedAtOrigin ? origin - device.changedAtOrigin : 0;
      device.changedAt = Math.min(device.changedAt, at - lastedMs);
      this.#advance(device, at);
    }
    const { dismissed } = device;
    device.value = value;
    device.dismissed = false;
    device.heard = true;
    if (device.stored === "current") device.stored = "outdated";
    if (this.terms.silentForMs !== undefined) device.heardAt = this.deps.time.listening();
    if (holds !== device.holds || dismissed) this.judge(device, holds, origin, arrivedAt);
  }

  judge(
    device: WatchedDevice,
    holds: boolean,
    origin?: number,
    at = this.deps.time.running(),
  ): void {
    if (holds !== device.holds) device.changedAt = at;
    device.changedAtOrigin = origin;
    device.holds = holds;
    if (!holds && !device.active) this.#outage.leave(device);
    this.note(device);
    this.#advance(device, at);
  }

  /** Keeps a device's period from running out, or lets it again. */
  doubt(device: WatchedDevice, inDoubt: boolean): void {
    if (device.inDoubt && !inDoubt) this.#dueAt = 0;
    device.inDoubt = inDoubt;
  }

  /** Fires a pending alert without its period, and announces a firing one whose value is new. */
  fireNow(device: WatchedDevice): void {
    const { announced, value = null } = device;
    if (announced === undefined) this.#advance(device, this.deps.time.running(), 0);
    else if (announced.value !== value && this.deps.journal.hasRoom) {
      this.#publish(device, true, value, this.terms.sentence(device, true));
    }
  }

  /** Ends the periods that have run out. Call it every second. */
  tick(): void {
    if (this.paused) return;
    if (this.#dueAt <= this.deps.time.running()) {
      this.#dueAt = Infinity;
      const { silentForMs } = this.terms;
      const now = { running: this.deps.time.running(), listening: this.deps.time.listening() };
      for (const device of this.devices.values()) {
        if (device.holds !== device.active && !device.inDoubt) this.#advance(device, now.running);
        if (silentForMs === undefined || device.holds || device.dismissed) continue;
        const leftMs = device.heardAt + silentForMs - now.listening;
        if (leftMs <= 0 && leftMs + this.#stalledMs(device) <= 0) this.judge(device, true);
        else this.#dueAt = Math.min(this.#dueAt, now.running + leftMs);
      }
    }
    for (const device of this.#waiting) this.#announce(device);
    if (this.#announced.size < MOST_FIRING && this.#outage.hasActive) this.#announceOutage();
    else this.#countOthers();
    if (this.terms.repeatIntervalMs) this.#repeat(this.terms.repeatIntervalMs);
  }

  #stalledMs({ clientId }: WatchedDevice): number {
    return clientId === undefined ? 0 : this.deps.stalledMs?.(clientId) ?? 0;
  }

  #repeat(intervalMs: number): void {
    const now = this.deps.time.running();
    for (const device of this.#announced) {
      if (this.deps.journal.waiting >= MOST_WAITING_TO_REPEAT) return;
      // A reminder that falls due while the value is well goes out if the value turns bad again.
      if (!device.holds || now - device.announcedAt < intervalMs) continue;
      const says = this.terms.sentence(device, true);
      const lasted = roughDuration(now - device.beganAt);
      this.#publish(device, true, device.value ?? null, `${says}. The alert has lasted ${lasted}`);
    }
  }

  /** Ends the device's period if it had run out by the running time `at`. */
  #advance(device: WatchedDevice, at: number, forMs = device.forMs ?? this.terms.forMs ?? 0): void {
    const { keepFiringForMs = 0, silentForMs } = this.terms;
    const now = this.deps.time.running();
    const dueAt = device.changedAt + (device.holds ? forMs : keepFiringForMs);
    this.#dueAt = Math.min(this.#dueAt, now + (silentForMs ?? Infinity));
    if (device.holds === device.active) return;
    if (dueAt > at) {
      this.#dueAt = Math.min(this.#dueAt, dueAt);
      return;
    }
    device.active = device.holds;
    if (device.active) this.#begin(device, now);
    else this.#outage.leave(device);
    this.note(device);
    this.#announce(device);
  }

  #begin(device: WatchedDevice, now: number): void {
    const { time } = this.deps;
    const isSilence = this.terms.silentForMs !== undefined;
    const lastedMs = isSilence ? time.listening() - device.heardAt : now - device.changedAt;
    const recorded = isSilence && !device.heard ? device.receivedAt : device.changedAtOrigin;
    device.beganAt = now - lastedMs;
    device.since = Math.min(time.wall() - lastedMs, recorded ?? Infinity);
    device.flaps = now - device.announcedAt < FLAPPING.pauseMs ? device.flaps + 1 : 1;
    if (device.flaps >= FLAPPING.times) this.flappedAt = now;
    if (this.#isInGrace(device)) this.#outage.consider(device);
  }

  #isInGrace({ beganAt }: WatchedDevice): boolean {
    const { outageGraceMs } = this.terms;
    return outageGraceMs !== undefined && this.deps.time.running() - beganAt < outageGraceMs;
  }

  #announce(device: WatchedDevice): void {
    const { active, value = null } = device;
    if (active === (device.announced !== undefined)) {
      this.#waiting.delete(device);
      return;
    }
    // A device that is back stays in the outage while its `keep_firing_for` runs.
    if (device.inOutage && device.holds && !this.#isInGrace(device)) this.#outage.leave(device);
    const isBeyondLimit = active && this.#announced.size >= MOST_FIRING;
    if (!this.deps.journal.hasRoom || isBeyondLimit || device.inOutage) {
      this.#waiting.add(device);
      return;
    }
    this.#waiting.delete(device);
    this.#publish(device, active, value, this.terms.sentence(device, active));
  }

  #announceOutage(): void {
    const others = this.#others;
    const { time, journal } = this.deps;
    const isDue = this.#outage.hasGrown && time.running() - others.announcedAt >= OUTAGE_PAUSE_MS;
    if (others.inOutage && others.announced !== undefined && !isDue || !journal.hasRoom) return;
    if (others.announced === undefined) others.since = time.wall();
    others.inOutage = true;
    const { count, names } = this.#outage.describe();
    const grace = writeDuration(this.terms.outageGraceMs ?? 0);
    const says = `many devices have lost their connections together: ${names}. ` +
      `Each that stays away for ${grace} gets its own alert`;
    this.#publish(others, true, count, says);
  }

  #countOthers(): void {
    const others = this.#others;
    const count = this.#announced.size < MOST_FIRING ? 0 : this.#unannounced;
    const now = this.deps.time.running();
    if (count === (others.announced?.value ?? 0) || !this.deps.journal.hasRoom) return;
    if (count === 0) {
      this.#othersPause = { ms: 0, endsAt: 0 };
      const says = others.inOutage
        ? "each device of the outage is back, or has its own alert"
        : "every alert has its own message again";
      return this.#publish(others, false, 0, says);
    }
    if (now < this.#othersPause.endsAt) return;
    const ms = Math.min(COUNT_PAUSE_MS.longest, 2 * this.#othersPause.ms || COUNT_PAUSE_MS.first);
    this.#othersPause = { ms, endsAt: now + ms };
    if (others.announced === undefined) others.since = this.deps.time.wall();
    others.inOutage = undefined;
    this.#publish(others, true, count, `${count} more firing, besides the first ${MOST_FIRING}`);
  }

  /** Ends a device's alert at once, and forgets the device unless it is `dismissed`. */
  end(device: WatchedDevice, why: string, dismissed = false): void {
    Object.assign(device, { holds: false, active: false, dismissed, value: undefined });
    this.#waiting.delete(device);
    this.#outage.leave(device);
    if (!dismissed) this.devices.delete(deviceKey(device));
    if (device.announced === undefined) return this.note(device);
    const name = device.topic === "" ? "the count of further alerts" : deviceText(device);
    this.#publish(device, false, null, `${name} is no longer watched, because ${why}`);
  }

  /** Ends all alerts. The watch must not be used afterwards. */
  close(why: string): void {
    for (const device of this.#noted()) this.end(device, why);
  }

  #publish(device: WatchedDevice, firing: boolean, value: ReadingValue | null, says: string): void {
    const { name: rule, terms: { title }, deps: { time, log, brokerId } } = this;
    const { topic, by } = device;
    const wall = time.wall();
    const message: AlertMessage = {
      state: firing ? "firing" : "resolved",
      rule,
      ...title !== undefined && { title },
      topic,
      by,
      value,
      since: new Date(firing ? device.since : wall).toISOString(),
      text: `${headingOf(rule, title, firing)}: ${says}.`,
      broker: brokerId,
      time: new Date(wall).toISOString(),
    };
    const fields = { rule, topic, by, text: says };
    if (!firing) log.info("an alert is resolved", fields);
    else if (device.announced === undefined) log.info("an alert is firing", fields);
    device.announcedAt = time.running();
    device.announced = firing ? message : undefined;
    if (firing && device !== this.#others) this.#announced.add(device);
    else this.#announced.delete(device);
    this.note(device, message);
  }

  /**
   * Brings the notes up to date, and returns false if there are none.
   * @param openMs a well device that was heard within this time gets an open note, so that one that
   *   reports often costs no further write
   */
  checkpoint(openMs: number): boolean {
    const devices = this.#noted();
    const now = this.deps.time.listening();
    for (const device of devices) {
      const isOpen = device.heard && isWell(device) && now - device.heardAt < openMs;
      const stored = isOpen ? "open" : "current";
      if (device.stored !== stored) this.note(device, undefined, stored);
    }
    return devices.length > 0;
  }

  /** Returns what a new watch needs in order to `restore` this one. */
  notes(): DeviceNote[] {
    return this.#noted().map((device) => noteOf(device, this.name, this.terms.subjects));
  }

  #noted(): WatchedDevice[] {
    return [...this.devices.values(), this.#others].filter((device) => this.#needsNote(device));
  }

  #needsNote(device: WatchedDevice): boolean {
    const { silentForMs, notesAll = false } = this.terms;
    const isNeededIfWell = silentForMs !== undefined || notesAll || knowsMoreThanRows(device);
    return !isWell(device) || isNeededIfWell && this.find(device) === device;
  }

  note(
    device: WatchedDevice,
    message?: AlertMessage,
    stored: "open" | "current" = "current",
  ): void {
    const { name, terms: { subjects } } = this;
    device.stored = stored;
    const note = this.#needsNote(device) ? noteOf(device, name, subjects) : undefined;
    this.deps.journal.note(`device/${alertTopicOf(name, device)}`, note, message);
  }
}
