import type { Log } from "../platform/log/log.ts";
import { columnsOfSubject, type ReadingValue } from "./conditions.ts";
import {
  type DeviceNote,
  isWell,
  knowsMoreThanRows,
  noteOf,
  stateOf,
  type WatchedDevice,
} from "./device.ts";
import { type AlertHistory, type EndedAlert, timesOf } from "./history.ts";
import type { AlertJournal } from "./journal.ts";
import {
  type AlertMessage,
  alertTopicOf,
  deviceText,
  headingOf,
  roughDuration,
} from "./messages.ts";
import { endingOf, type MutedAlert, Mutes } from "./mutes.ts";
import { OthersAlert } from "./others.ts";
import { deviceKey, type DeviceName } from "./readings.ts";
import type { RunningTime } from "./running_time.ts";
import { SharedOutage } from "./shared_outage.ts";

/** Beyond this many firing alerts of a rule, one further alert says how many more there are. */
const MOST_FIRING = 1_000;

/** Repeats take only half of the journal, so that a long outage of storage leaves room for changes. */
const MOST_WAITING_TO_REPEAT = 5_000;

/** The device that stands for the alerts without a message of their own. No topic is empty. */
const OTHERS: DeviceName = { topic: "" };

/** An alert flaps if it fires so many times, each within the pause after its last resolution. */
const FLAPPING = { times: 5, pauseMs: 3_600_000 };

export interface WatchDependencies {
  readonly history?: AlertHistory;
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
  /** @param isBrief true if the condition has not held for `forMs` */
  sentence(device: WatchedDevice, firing: boolean, isBrief?: boolean): string;
  /** Returns the alert's text for those who may see no topics and client ids, if that differs. */
  unnamedText?(device: WatchedDevice): string | undefined;
}

/**
 * Keeps the alerts of one rule. It is told whether the condition holds, and compares nothing itself.
 *
 * ```
 * well --holds--> pending --for--> active --no longer holds--> still active --keep_firing_for--> well
 * ```
 *
 * An active alert is announced, unless the rule has too many, too many changes wait, or its device
 * has died together with many others. A muted alert goes through the same states, and the history
 * follows them, but nothing is announced.
 */
export class RuleWatch {
  readonly devices = new Map<string, WatchedDevice>();
  /** True while `holds` may be outdated. No period runs out meanwhile. */
  paused = false;
  /** The running time at which an alert last flapped. */
  flappedAt = -Infinity;
  /** The table and the columns that the rule watches. */
  columns: ReturnType<typeof columnsOfSubject>;
  readonly #announced = new Set<WatchedDevice>();
  /** The devices whose announcement, or whose resolution, has to wait. */
  readonly #waiting = new Set<WatchedDevice>();
  readonly #outage = new SharedOutage(this.devices);
  readonly #others: WatchedDevice;
  readonly #othersAlert: OthersAlert;
  readonly #mutes: Mutes;
  /** No period of a device runs out before this running time. */
  #dueAt = Infinity;

  constructor(
    readonly name: string,
    public terms: WatchTerms,
    private readonly deps: WatchDependencies,
  ) {
    this.columns = columnsOfSubject(terms.subjects[0]);
    this.#others = this.#made(OTHERS);
    this.#othersAlert = new OthersAlert(this.#others, this.#outage);
    this.#mutes = new Mutes(deps.time);
  }

  /** The number of active alerts, announced or not. */
  get active(): number {
    return this.#announced.size + this.#unannounced;
  }

  get #unannounced(): number {
    return this.#waiting.values().reduce((sum, { active }) => sum + Number(active), 0);
  }

  /** How many of the `active` alerts are muted. */
  get muted(): number {
    return this.#activeAmong(this.#mutes.lasting());
  }

  #activeAmong(devices: readonly WatchedDevice[]): number {
    return devices.filter((device) => device.active || this.#announced.has(device)).length;
  }

  /** Returns undefined unless the alert is muted. */
  muteOf(name: DeviceName): MutedAlert | undefined {
    const device = name.topic === "" ? this.#others : this.find(name);
    const end = device && this.#mutes.endOf(device);
    if (device === undefined || end === undefined) return undefined;
    const count = device === this.#others ? this.#unannounced : undefined;
    const says = count === undefined
      ? this.#sentenceNow(device)
      : `${count} firing without a message of their own`;
    const holds = device.holds || Boolean(count);
    const since_now = device.active ? new Date(device.since).toISOString() : undefined;
    return { muted_until: new Date(end).toISOString(), holds, text_now: `${says}.`, since_now };
  }

  /** A muted alert stays firing, so its condition need not have lasted. */
  #sentenceNow(device: WatchedDevice): string {
    const isBrief = this.deps.time.running() - device.changedAt < (this.terms.forMs ?? 0);
    return this.terms.sentence(device, device.holds, isBrief);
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
    this.#mutes.restore(device);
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
    const wasActive = device.active;
    this.#advance(device, at);
    if (device.active === wasActive) this.note(device);
  }

  /** Keeps a device's period from running out, or lets it again. */
  doubt(device: WatchedDevice, inDoubt: boolean): void {
    if (device.inDoubt && !inDoubt) this.#dueAt = 0;
    device.inDoubt = inDoubt;
  }

  /** Fires a pending alert without its period, and announces a firing one whose value is new. */
  fireNow(device: WatchedDevice): void {
    const { announced, value = null } = device;
    if (announced === undefined || !device.active) {
      this.#advance(device, this.deps.time.running(), 0);
    } else if (device.mute !== undefined) {
      const { firedText } = device;
      device.firedText = this.#textOf(true, this.terms.sentence(device, true));
      if (device.firedText !== firedText) this.note(device);
    } else if (announced.value !== value && this.deps.journal.hasRoom) {
      device.firedText = undefined;
      this.#publish(device, true, value, this.terms.sentence(device, true));
    }
  }

  /**
   * Mutes the firing alerts that have this topic and `by`, or all. Zero ends their mutes. The alert
   * that counts others takes those along. Returns undefined if no such alert fires.
   */
  mute(
    { topic, by }: Partial<DeviceName>,
    forMs: number,
  ): { count: number; until: number } | undefined {
    const named = [this.#others, ...this.#announced].filter((device) =>
      device.announced !== undefined && device.topic === (topic ?? device.topic) &&
      device.by === (by ?? device.by)
    );
    if (named.length === 0) return undefined;
    const counted = named[0] !== this.#others
      ? []
      : [...this.#waiting.union(this.#mutes.devices)].filter(({ announced }) => !announced);
    const devices = [...counted, ...named].filter(({ mute }) => forMs > 0 || mute !== undefined);
    const { until } = this.#mutes.begin(devices, forMs, topic === undefined && by === undefined);
    for (const device of devices) this.note(device);
    const count = this.#activeAmong(devices);
    if (!this.paused) this.#endMutes();
    return { count, until };
  }

  #endMutes(): void {
    const over = this.#mutes.over();
    if (over.length === 0 || !this.deps.journal.hasRoom) return;
    const others = this.#others;
    const now = this.deps.time.running();
    const endsOthers = over.includes(others);
    if (endsOthers) this.#mutes.end(others);
    const together = [];
    for (const device of over) {
      if (device === others) continue;
      // It still fires for its receivers, so it is not resolved only to wait for its `for` again.
      if (device.announced !== undefined && device.holds) this.#advance(device, now, 0);
      const { ofRule } = device.mute!;
      this.#mutes.end(device);
      if (!device.active || device.announced === undefined) this.#announce(device);
      else if (ofRule) together.push(Object.assign(device, { announcedAt: now }));
      else this.#tellOfEnd(device, 1);
      this.note(device);
    }
    if (endsOthers) {
      for (const device of this.#waiting) this.#announce(device);
      this.note(others);
      this.#tellOfOthers(true);
      if (others.announced !== undefined) return;
    }
    // The last one speaks for all, so that a kill between two transactions does not repeat the count.
    if (together.length > 0) this.#tellOfEnd(together.at(-1)!, together.length);
  }

  #tellOfEnd(device: WatchedDevice, firing: number): void {
    const wellForMs = device.holds ? 0 : this.terms.keepFiringForMs;
    const says = `${this.#sentenceNow(device)}. ${endingOf(firing, wellForMs)}`;
    this.#publish(device, true, device.value ?? null, says);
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
    this.#endMutes();
    for (const device of this.#waiting) this.#announce(device);
    this.#tellOfOthers();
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
      if (!device.holds || device.mute || now - device.announcedAt < intervalMs) continue;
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
    else {
      this.#outage.leave(device);
      this.#record(device, "resolved");
    }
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
    if (device.announced === undefined) return;
    device.firedText = this.#textOf(true, this.#sentenceNow(device));
  }

  /** Gives an alert that was announced its entry in the history. The caller must note the device. */
  #record(device: WatchedDevice, ended: EndedAlert["ended"]): void {
    const { topic, by, firedText: text } = device;
    if (text === undefined) return;
    device.firedText = undefined;
    const { name: rule, terms, deps: { time, history } } = this;
    history?.add(
      {
        rule,
        title: terms.title,
        topic,
        by,
        ...this.columns,
        text,
        unnamed: terms.unnamedText?.(device),
        // A silence ends when the broker hears the device, whenever a gateway did.
        ...timesOf(device, time, ended === "resolved" && !terms.silentForMs, terms.keepFiringForMs),
        ended,
      },
      this.#keyOf(device),
      time.isOfThisRun(device.beganAt),
    );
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

  #isInGrace({ beganAt }: WatchedDevice): boolean {
    const { outageGraceMs } = this.terms;
    return outageGraceMs !== undefined && this.deps.time.running() - beganAt < outageGraceMs;
  }

  #announce(device: WatchedDevice): void {
    const { active, value = null } = device;
    if (active === (device.announced !== undefined) || device.mute && !active) {
      this.#waiting.delete(device);
      return;
    }
    if (device.mute !== undefined) return void this.#waiting.add(device);
    // A device that is back stays in the outage while its `keep_firing_for` runs.
    if (device.inOutage && device.holds && !this.#isInGrace(device)) this.#outage.leave(device);
    // While the count is muted, nothing else would tell of a further device.
    const isBeyondLimit = active &&
      this.#announced.size >= MOST_FIRING * (this.#others.mute ? 2 : 1);
    if (!this.deps.journal.hasRoom || isBeyondLimit || device.inOutage) {
      this.#waiting.add(device);
      return;
    }
    this.#waiting.delete(device);
    this.#publish(device, active, value, this.terms.sentence(device, active));
  }

  #tellOfOthers(endsMute = false): void {
    const others = this.#others;
    const { time, journal } = this.deps;
    const { size } = this.#announced;
    const isOutage = size < MOST_FIRING && this.#outage.hasActive;
    const count = size < MOST_FIRING && !others.mute ? 0 : this.#unannounced;
    if (!isOutage && count === 0 && others.firedText !== undefined) {
      this.#record(others, "resolved");
      this.note(others);
    }
    if (others.mute !== undefined || !journal.hasRoom) return;
    const now = time.running();
    const due = isOutage
      ? this.#othersAlert.ofOutage(this.terms.outageGraceMs ?? 0, now, endsMute)
      : this.#othersAlert.ofCount(count, size, now, endsMute);
    if (due === undefined) return;
    if (due.count === 0) return this.#publish(others, false, 0, due.says);
    if (others.firedText === undefined) Object.assign(others, { since: time.wall(), beganAt: now });
    // The history keeps the height of a storm.
    if (due.count > Number(others.announced?.value)) others.firedText = undefined;
    if (due.unnamed) others.firedText ??= this.#textOf(true, due.unnamed);
    const ending = endsMute ? `. ${endingOf(this.active)}` : "";
    this.#publish(others, true, due.count, due.says + ending);
  }

  /** Ends a device's alert at once, and forgets the device unless it is `dismissed`. */
  end(device: WatchedDevice, why: string, dismissed = false): void {
    this.#record(device, dismissed ? "dismissed" : "removed");
    this.#mutes.end(device);
    Object.assign(device, { holds: false, active: false, dismissed, value: undefined });
    this.#waiting.delete(device);
    this.#outage.leave(device);
    if (!dismissed) this.devices.delete(deviceKey(device));
    if (device.announced === undefined) return this.note(device);
    const name = device.topic === "" ? "the count of further alerts" : deviceText(device);
    this.#publish(device, false, null, `${name} is no longer watched, because ${why}`);
  }

  endErased(isErased: (device: DeviceName) => boolean): void {
    for (const device of this.devices.values()) {
      if (isErased(device)) this.end(device, "its history was deleted");
    }
  }

  /** Gives the firing alerts their `unnamedText` for the history. */
  forgetNames(): void {
    for (const device of this.#announced) {
      if (device.firedText === undefined) continue;
      device.firedText = this.terms.unnamedText?.(device) ?? device.firedText;
      this.note(device);
    }
  }

  /** Ends all alerts. The watch must not be used afterwards. */
  close(why: string): void {
    for (const device of this.#noted()) this.end(device, why);
  }

  #textOf(firing: boolean, says: string): string {
    return `${headingOf(this.name, this.terms.title, firing)}: ${says}.`;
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
      text: this.#textOf(firing, says),
      broker: brokerId,
      time: new Date(wall).toISOString(),
    };
    const fields = { rule, topic, by, text: says };
    if (!firing) log.info("an alert is resolved", fields);
    else if (device.announced === undefined) log.info("an alert is firing", fields);
    device.announcedAt = time.running();
    device.announced = firing ? message : undefined;
    if (firing) device.firedText ??= message.text;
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
    this.deps.journal.note(this.#keyOf(device), note, message);
  }

  #keyOf(device: WatchedDevice): string {
    return `device/${alertTopicOf(this.name, device)}`;
  }
}
