import { FIRST_VALID_TIME } from "../storage/tables/times.ts";
import { Announcer } from "./announcer.ts";
import { columnsOfSubject, type ReadingValue } from "./conditions.ts";
import {
  type DeviceNote,
  isWell,
  knowsMoreThanRows,
  noteOf,
  stateOf,
  type WatchedDevice,
} from "./device.ts";
import { LATE_MS } from "./history.ts";
import { type AlertMessage, alertTopicOf } from "./messages.ts";
import { deviceKey, type DeviceName } from "./readings.ts";
import type { WatchDependencies, WatchTerms } from "./watch_terms.ts";

/** The name of the announcer's `others`. No topic is empty. */
const OTHERS: DeviceName = { topic: "" };

/** An alert flaps if it fires so many times, each within the pause after its last resolution. */
const FLAPPING = { times: 5, pauseMs: 3_600_000 };

/**
 * Keeps the alerts of one rule. It is told whether the condition holds, and compares nothing itself.
 *
 * ```
 * well --holds--> pending --for--> active --no longer holds--> still active --keep_firing_for--> well
 * ```
 *
 * Its `announcer` decides which of these changes get a message.
 */
export class RuleWatch {
  readonly devices = new Map<string, WatchedDevice>();
  /** True while `holds` may be outdated. No period runs out meanwhile. */
  paused = false;
  /** The running time at which an alert last flapped. */
  flappedAt = -Infinity;
  /** The table and the columns that the rule watches. */
  columns: ReturnType<typeof columnsOfSubject>;
  readonly announcer: Announcer;
  /** No period of a device runs out before this running time. */
  #dueAt = Infinity;

  constructor(
    readonly name: string,
    public terms: WatchTerms,
    private readonly deps: WatchDependencies,
  ) {
    this.columns = columnsOfSubject(terms.subjects[0]);
    this.announcer = new Announcer(this, this.#made(OTHERS), deps);
  }

  /** The number of active alerts, announced or not. */
  get active(): number {
    return this.announcer.active;
  }

  firing(): AlertMessage[] {
    return this.announcer.firing();
  }

  isAbout(subjects: readonly string[]): boolean {
    return subjects.some((subject) => this.terms.subjects.includes(subject));
  }

  configure(terms: WatchTerms): void {
    const before = this.terms;
    this.terms = terms;
    this.columns = columnsOfSubject(terms.subjects[0]);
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
      firedText: undefined,
      heard: false,
      flaps: 0,
      stored: "outdated",
      heardAt: this.deps.time.listening(),
      changedAt: now,
      beganAt: now,
      announcedAt: now,
    };
  }

  restore(note: DeviceNote): void {
    const { subject, periods } = note;
    const state = stateOf(note);
    const device = Object.assign(
      state.topic === "" ? this.announcer.others : this.add(state),
      state,
    );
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
    this.announcer.restore(device);
    if (subject !== this.terms.subjects[0] || !this.#needsNote(device)) this.note(device);
    if (device !== this.announcer.others) this.#dueAt = 0;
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
    if (holds && !device.holds && !device.active) this.#dateStart(device);
    device.changedAtOrigin = origin;
    device.holds = holds;
    if (!holds && !device.active) this.announcer.leaveOutage(device);
    const wasActive = device.active;
    this.#advance(device, at);
    if (device.active === wasActive) this.note(device);
  }

  #dateStart(device: WatchedDevice): void {
    const isLate = this.terms.silentForMs === undefined && device.time >= FIRST_VALID_TIME &&
      device.time < this.deps.time.wall() - LATE_MS;
    if (isLate) device.datedSince = device.time;
    else device.datedSince &&= undefined;
  }

  /** Keeps a device's period from running out, or lets it again. */
  doubt(device: WatchedDevice, inDoubt: boolean): void {
    if (device.inDoubt && !inDoubt) this.#dueAt = 0;
    device.inDoubt = inDoubt;
  }

  /** Fires a pending alert without its period, and announces a firing one whose value is new. */
  fireNow(device: WatchedDevice): void {
    if (device.announced !== undefined && device.active) this.announcer.renew(device);
    else this.#advance(device, this.deps.time.running(), 0);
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
    this.announcer.tick();
  }

  #stalledMs({ clientId }: WatchedDevice): number {
    return clientId === undefined ? 0 : this.deps.stalledMs?.(clientId) ?? 0;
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
    this.announcer.follow(device);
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
  }

  /** Corrects when the alerts of this run began. Their messages stay as they were sent. */
  followStep(corrected: (ms: number) => number): void {
    for (const device of this.#noted()) {
      if (isWell(device) || !this.deps.time.isOfThisRun(device.beganAt)) continue;
      const { since } = device;
      device.since = corrected(since);
      if (device.since !== since) this.note(device);
    }
  }

  /** Ends a device's alert at once, and forgets the device unless it is `dismissed`. */
  end(device: WatchedDevice, why: string, dismissed = false): void {
    this.announcer.withdraw(device, dismissed ? "dismissed" : "removed");
    Object.assign(device, { holds: false, active: false, dismissed, value: undefined });
    if (!dismissed) this.devices.delete(deviceKey(device));
    if (device.announced === undefined) this.note(device);
    else this.announcer.tellOfRemoval(device, why);
  }

  endErased(isErased: (device: DeviceName) => boolean): void {
    for (const device of this.devices.values()) {
      if (isErased(device)) this.end(device, "its history was deleted");
    }
  }

  /** Ends all alerts. The watch must not be used afterwards. */
  close(why: string): void {
    for (const device of this.#noted()) this.end(device, why);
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
    return [...this.devices.values(), this.announcer.others].filter((device) =>
      this.#needsNote(device)
    );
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
    this.deps.journal.note(this.keyOf(device), note, message);
  }

  keyOf(device: WatchedDevice): string {
    return `device/${alertTopicOf(this.name, device)}`;
  }
}
