import type { columnsOfSubject, ReadingValue } from "./conditions.ts";
import type { WatchedDevice } from "./device.ts";
import { type EndedAlert, timesOf } from "./history.ts";
import { type AlertMessage, deviceText, headingOf, roughDuration } from "./messages.ts";
import { endingOf, type MutedAlert, Mutes } from "./mutes.ts";
import { OthersAlert } from "./others.ts";
import type { DeviceName } from "./readings.ts";
import { SharedOutage } from "./shared_outage.ts";
import type { WatchDependencies, WatchTerms } from "./watch_terms.ts";

/** Beyond this many firing alerts of a rule, one further alert says how many more there are. */
const MOST_FIRING = 1_000;

/** Repeats take only half of the journal, so that a long outage of storage leaves room for changes. */
const MOST_WAITING_TO_REPEAT = 5_000;

/** The part of a `RuleWatch` that its announcer uses. */
interface AnnouncedWatch {
  readonly name: string;
  readonly terms: WatchTerms;
  readonly columns: ReturnType<typeof columnsOfSubject>;
  readonly paused: boolean;
  readonly devices: ReadonlyMap<string, WatchedDevice>;
  find(name: DeviceName): WatchedDevice | undefined;
  fireNow(device: WatchedDevice): void;
  note(device: WatchedDevice, message?: AlertMessage): void;
  keyOf(device: WatchedDevice): string;
}

/**
 * Turns the changes of one rule's alerts into messages and entries of the history. An active alert is
 * announced, unless the rule has too many, too many changes wait, or its device has died together
 * with many others. The history also follows a muted alert, but nothing of that one is announced.
 */
export class Announcer {
  readonly #announced = new Set<WatchedDevice>();
  /** The devices whose announcement, or whose resolution, has to wait. */
  readonly #waiting = new Set<WatchedDevice>();
  readonly #outage: SharedOutage;
  readonly #othersAlert: OthersAlert;
  readonly #mutes: Mutes;

  /** @param others stands for the alerts without a message of their own */
  constructor(
    private readonly watch: AnnouncedWatch,
    readonly others: WatchedDevice,
    private readonly deps: WatchDependencies,
  ) {
    this.#outage = new SharedOutage(watch.devices);
    this.#othersAlert = new OthersAlert(others, this.#outage);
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
    const device = name.topic === "" ? this.others : this.watch.find(name);
    const end = device && this.#mutes.endOf(device);
    if (device === undefined || end === undefined) return undefined;
    const count = device === this.others ? this.#unannounced : undefined;
    const says = count === undefined
      ? this.#sentenceNow(device)
      : `${count} firing without a message of their own`;
    const holds = device.holds || Boolean(count);
    const since_now = device.active ? new Date(device.since).toISOString() : undefined;
    return { muted_until: new Date(end).toISOString(), holds, text_now: `${says}.`, since_now };
  }

  /** A muted alert stays firing, so its condition need not have lasted. */
  #sentenceNow(device: WatchedDevice): string {
    const isBrief = this.deps.time.running() - device.changedAt < (this.watch.terms.forMs ?? 0);
    return this.watch.terms.sentence(device, device.holds, isBrief);
  }

  firing(): AlertMessage[] {
    return [this.others, ...this.#announced].flatMap(({ announced }) => announced ?? []);
  }

  restore(device: WatchedDevice): void {
    this.#mutes.restore(device);
    if (device === this.others) return;
    this.#outage.restore(device);
    if (device.announced !== undefined) this.#announced.add(device);
    if (device.active !== (device.announced !== undefined)) this.#waiting.add(device);
  }

  /** Call it whenever `active` has changed. */
  follow(device: WatchedDevice): void {
    const { outcomeOf } = this.watch.terms;
    if (outcomeOf) device.outcome = device.active ? undefined : outcomeOf(device);
    if (!device.active) {
      this.#outage.leave(device);
      this.#record(device, "resolved");
    } else {
      if (this.#isInGrace(device)) this.#outage.consider(device);
      if (device.announced) device.firedText = this.#textOf(true, this.#sentenceNow(device));
    }
    this.watch.note(device);
    this.#announce(device);
  }

  leaveOutage(device: WatchedDevice): void {
    this.#outage.leave(device);
  }

  /** Announces a firing alert again if its value is new. */
  renew(device: WatchedDevice): void {
    const { announced, value = null } = device;
    if (device.mute !== undefined) {
      const { firedText } = device;
      device.firedText = this.#textOf(true, this.watch.terms.sentence(device, true));
      if (device.firedText !== firedText) this.watch.note(device);
    } else if (announced?.value !== value && this.deps.journal.hasRoom) {
      device.firedText = undefined;
      this.#publish(device, true, value, this.watch.terms.sentence(device, true));
    }
  }

  /** Ends the mute and the wait of an alert that no reading has ended, and gives it its entry. */
  withdraw(device: WatchedDevice, ended: EndedAlert["ended"]): void {
    this.#record(device, ended);
    this.#mutes.end(device);
    this.#waiting.delete(device);
    this.#outage.leave(device);
  }

  tellOfRemoval(device: WatchedDevice, why: string): void {
    const name = device.topic === "" ? "the count of further alerts" : deviceText(device);
    this.#publish(device, false, null, `${name} is no longer watched, because ${why}`);
  }

  /** Gives the firing alerts their `unnamedText` for the history. */
  forgetNames(): void {
    for (const device of this.#announced) {
      if (device.firedText === undefined) continue;
      device.firedText = this.watch.terms.unnamedText?.(device) ?? device.firedText;
      this.watch.note(device);
    }
  }

  tick(): void {
    this.#endMutes();
    for (const device of this.#waiting) this.#announce(device);
    this.#tellOfOthers();
    if (this.watch.terms.repeatIntervalMs) this.#repeat(this.watch.terms.repeatIntervalMs);
  }

  /**
   * Mutes the firing alerts that have this topic and `by`, or all. Zero ends their mutes. The alert
   * that counts others takes those along. Returns undefined if no such alert fires.
   */
  mute(
    { topic, by }: Partial<DeviceName>,
    forMs: number,
  ): { count: number; until: number } | undefined {
    const named = [this.others, ...this.#announced].filter((device) =>
      device.announced !== undefined && device.topic === (topic ?? device.topic) &&
      device.by === (by ?? device.by)
    );
    if (named.length === 0) return undefined;
    const counted = named[0] !== this.others
      ? []
      : [...this.#waiting.union(this.#mutes.devices)].filter(({ announced }) => !announced);
    const devices = [...counted, ...named].filter(({ mute }) => forMs > 0 || mute !== undefined);
    const { until } = this.#mutes.begin(devices, forMs, topic === undefined && by === undefined);
    for (const device of devices) this.watch.note(device);
    const count = this.#activeAmong(devices);
    if (!this.watch.paused) this.#endMutes();
    return { count, until };
  }

  #endMutes(): void {
    // The last one may speak for all, so it should not be one that is well again.
    const over = this.#mutes.over().sort((a, b) => Number(a.holds) - Number(b.holds));
    if (over.length === 0 || !this.deps.journal.hasRoom) return;
    const others = this.others;
    const now = this.deps.time.running();
    const endsOthers = over.includes(others);
    if (endsOthers) this.#mutes.end(others);
    const together = [];
    for (const device of over) {
      if (device === others) continue;
      // It still fires for its receivers, so it is not resolved only to wait for its `for` again.
      if (device.announced !== undefined && device.holds && !device.active) {
        this.watch.fireNow(device);
      }
      const { ofRule } = device.mute!;
      this.#mutes.end(device);
      if (!device.active || device.announced === undefined) this.#announce(device);
      else if (ofRule) together.push(Object.assign(device, { announcedAt: now }));
      else this.#tellOfEnd(device, 1);
      this.watch.note(device);
    }
    if (endsOthers) {
      for (const device of this.#waiting) this.#announce(device);
      this.watch.note(others);
      this.#tellOfOthers(true);
      if (others.announced !== undefined) return;
    }
    // It is the last one, so that a kill between two transactions does not repeat the count.
    if (together.length > 0) this.#tellOfEnd(together.at(-1)!, together.length);
  }

  #tellOfEnd(device: WatchedDevice, firing: number): void {
    const wellForMs = device.holds ? 0 : this.watch.terms.keepFiringForMs;
    const says = `${this.#sentenceNow(device)}. ${endingOf(firing, wellForMs)}`;
    this.#publish(device, true, device.value ?? null, says);
  }

  #repeat(intervalMs: number): void {
    const now = this.deps.time.running();
    for (const device of this.#announced) {
      if (this.deps.journal.waiting >= MOST_WAITING_TO_REPEAT) return;
      // A reminder that falls due while the value is well goes out if the value turns bad again.
      if (!device.holds || device.mute || now - device.announcedAt < intervalMs) continue;
      const says = this.watch.terms.sentence(device, true);
      const lasted = roughDuration(now - device.beganAt);
      this.#publish(device, true, device.value ?? null, `${says}. The alert has lasted ${lasted}`);
    }
  }

  /** Gives an alert that was announced its entry in the history. The caller must note the device. */
  #record(device: WatchedDevice, ended: EndedAlert["ended"]): void {
    const { topic, by, firedText, outcome } = device;
    if (firedText === undefined) return;
    device.firedText = undefined;
    const { watch: { name: rule, terms }, deps: { time, history } } = this;
    history?.add(
      {
        rule,
        title: terms.title,
        topic,
        by,
        ...this.watch.columns,
        text: outcome ? this.#textOf(false, outcome) : firedText,
        unnamed: outcome ? undefined : terms.unnamedText?.(device),
        // A silence ends when the broker hears the device, whenever a gateway did.
        ...timesOf(device, time, ended === "resolved" && !terms.silentForMs, terms.keepFiringForMs),
        ended,
      },
      this.watch.keyOf(device),
      time.isOfThisRun(device.beganAt),
    );
  }

  #isInGrace({ beganAt }: WatchedDevice): boolean {
    const { outageGraceMs } = this.watch.terms;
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
      this.#announced.size >= MOST_FIRING * (this.others.mute ? 2 : 1);
    if (!this.deps.journal.hasRoom || isBeyondLimit || device.inOutage) {
      this.#waiting.add(device);
      return;
    }
    this.#waiting.delete(device);
    this.#publish(device, active, value, this.watch.terms.sentence(device, active));
  }

  #tellOfOthers(endsMute = false): void {
    const others = this.others;
    const { time, journal } = this.deps;
    const { size } = this.#announced;
    const isOutage = size < MOST_FIRING && this.#outage.hasActive;
    const count = size < MOST_FIRING && !others.mute ? 0 : this.#unannounced;
    if (!isOutage && count === 0 && others.firedText !== undefined) {
      this.#record(others, "resolved");
      this.watch.note(others);
    }
    if (others.mute !== undefined || !journal.hasRoom) return;
    const now = time.running();
    const due = isOutage
      ? this.#othersAlert.ofOutage(this.watch.terms.outageGraceMs ?? 0, now, endsMute)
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

  #textOf(firing: boolean, says: string): string {
    return `${headingOf(this.watch.name, this.watch.terms.title, firing)}: ${says}.`;
  }

  #publish(device: WatchedDevice, firing: boolean, value: ReadingValue | null, says: string): void {
    const { watch: { name: rule, terms: { title } }, deps: { time, log, brokerId } } = this;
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
    if (firing && device !== this.others) this.#announced.add(device);
    else this.#announced.delete(device);
    this.watch.note(device, message);
  }
}
