import type { AlertRule } from "../config/resolve/alerts.ts";
import { memory } from "../platform/memory/account.ts";
import { isAlert } from "../topics/filter.ts";
import {
  descriptionOf,
  isForeseen,
  mayWaitForEver,
  meets,
  type ReadingValue,
  sentenceOf,
  signatureOf,
  subjectsOf,
} from "./conditions.ts";
import { deviceBytes, type WatchedDevice } from "./device.ts";
import { endExpected, expectListed } from "./listed_devices.ts";
import { namedDeviceText } from "./messages.ts";
import {
  afterReading,
  afterTime,
  ignoredForMs,
  isInDoubt,
  type OrderStep,
  UNHEARD,
} from "./order.ts";
import type { ArrivedReading } from "./pace.ts";
import { FIRST_VALID_TIME } from "../storage/tables/times.ts";
import { type DeviceName, type DeviceReading, type WatchedRow } from "./readings.ts";
import { recallDevice } from "./recall.ts";
import { showsLife } from "./resent.ts";
import {
  advanceClock,
  expectsBacklog,
  FIRST_SET_TIME,
  leastTime,
  noteMet,
  resentUpToAfter,
} from "./reset_clock.ts";
import type { Provenance } from "./senders.ts";
import { advanceSender, isBeforeBirth, isSuperseded, outranks, yieldingTo } from "./ranking.ts";
import type { LastReadings } from "./stored_rows.ts";
import { RuleWatch } from "./watch.ts";
import type { WatchDependencies, WatchTerms } from "./watch_terms.ts";
import { watchedTopic } from "./watched_topic.ts";

/** The most devices that one rule watches. Half of the places are kept for those that are not well. */
export const MOST_DEVICES = 200_000;

/** Most uploads are over sooner. Older readings that go on alone may be all that a device has to say. */
const TELL_IGNORED_MS = 600_000;

/** The history of an outage comes in several messages, and is taken to be over after this pause. */
const HISTORY_PAUSE_MS = 5_000;

/**
 * mosquitto sends a copy for each of its attempts to connect. So an equal payload is a repeat within
 * this share of `silent_for` after a resend. A live device soon sends another.
 */
const REPEATS_WITHIN_SHARE = 0.25;

/**
 * A foreseen value is missed after a week of rows without it, since a battery may be reported only
 * every few days. Rows count once a day, so that a device that seldom speaks gets more time.
 */
const MISSED_AFTER = { rows: 8, apartMs: 86_400_000 };

export const ALERTS_HOLDER = "alerts";

/** Decides which readings count for one rule, and gives them to its watch. */
export class TableRule {
  readonly watch: RuleWatch;
  /** True until a new or changed condition has been applied to the last readings. */
  judging = false;
  /** True once the condition has had a reading, in this run or an earlier one. */
  matched = false;
  /** Whether it has read the table in this run. Until then, it may lack devices that are well. */
  rows: "unread" | "asked" | "read" = "unread";
  /** True once the table is known to have rows. */
  hasRows = false;
  /** The rule's topic, while that is known to exist but has no row yet, or says it has no value. */
  awaitedTopic: string | undefined;
  /** The running time at which it last had no room for a device. */
  crowdedAt = -Infinity;
  /** Counts the rows of this run that lacked the value, and has the running time of the last one. */
  #lacking = { rows: 0, at: -Infinity };
  /** The devices whose older readings count unless a current one comes soon. */
  readonly #awaiting = new Set<WatchedDevice>();
  /** The devices whose history contradicts their birth, and when the birth's value holds again. */
  readonly #inHistory = new Map<WatchedDevice, number>();

  constructor(public rule: AlertRule, private readonly deps: WatchDependencies) {
    this.watch = new RuleWatch(rule.name, termsOf(rule), deps);
  }

  configure(rule: AlertRule): void {
    if (signatureOf(rule) !== signatureOf(this.rule)) this.#lacking = { rows: 0, at: -Infinity };
    this.rule = rule;
    this.watch.configure(termsOf(rule));
  }

  get isSilence(): boolean {
    return this.rule.condition.kind === "silence";
  }

  /** True if the rule has never had a reading, and its topic, value or `by` is probably wrong. */
  get seemsWrong(): boolean {
    if (!this.hasRows || this.matched || this.judging || this.awaitedTopic) return false;
    const isMissed = this.#lacking.rows >= MISSED_AFTER.rows && !mayWaitForEver(this.rule);
    return isMissed || !isForeseen(this.rule);
  }

  /** False if the notes have all that the rule needs after a start. */
  get needsRows(): boolean {
    const { time, byOrigin, hasSparkplug, repeatIntervalMs, devices } = this.rule;
    return this.judging || !this.matched || this.isSilence || time.source !== undefined ||
      byOrigin || hasSparkplug || devices !== undefined ||
      Boolean(repeatIntervalMs) && this.watch.active > 0 || this.watch.announcer.muted > 0;
  }

  take(row: WatchedRow, from: Provenance, isLateWill = false, clientId?: string): void {
    const { rule, watch } = this;
    this.hasRows = true;
    if (!this.matched && row.topic === rule.topic) {
      this.awaitedTopic = row.saysNoValue(rule) ? row.topic : undefined;
    }
    const reading = row.readingFor(rule) ?? this.#firstImplausible(row);
    if (reading === undefined) return this.#countLacking(row);
    const known = watch.find(reading);
    const isWill = reading.role === "will" || isLateWill;
    if (this.isSilence && isWill) return this.#takeWill(known, reading);
    const isFirst = known === undefined || known.isExpected;
    const device = this.#deviceOf(reading, known);
    this.matched = true;
    if (device === undefined) return;
    if (isSuperseded(device, reading)) return this.#passOver(device, reading);
    const { birthId } = device;
    if (outranks(reading, device.receivedAt)) {
      Object.assign(device, yieldingTo(device, reading), { isRanked: true });
    }
    device.receivedAt = reading.receivedAt;
    if (from.isCorrected || device.isOriginCorrected) device.isOriginCorrected = from.isCorrected;
    if (rule.condition.kind !== "silence") {
      this.#takeValue(device, reading, from);
      if (device.birthId !== birthId && device.holds) watch.note(device);
      return;
    }
    device.clientId = clientId;
    this.#takeSignOfLife(device, reading, from, rule.condition.ms);
    // A start may not find a rare value among the rows, and does not look for the last birth.
    const isNew = isFirst && rule.value || device.birthId !== birthId;
    if (isNew && device.heard) watch.note(device, undefined, "open");
  }

  #countLacking(row: WatchedRow): void {
    if (this.matched) return;
    const { rule } = this;
    const at = this.deps.time.running();
    if (at - this.#lacking.at < MISSED_AFTER.apartMs) return;
    if (watchedTopic(rule, row.topic) === undefined || row.saysNoValue(rule)) return;
    this.#lacking = { rows: this.#lacking.rows + 1, at };
  }

  /** A device whose values are implausible from the start would otherwise never become silent. */
  #firstImplausible(row: WatchedRow): DeviceReading | undefined {
    const reading = this.isSilence ? row.implausibleFor(this.rule) : undefined;
    const isNew = reading !== undefined && this.rule.devices === undefined &&
      this.watch.find(reading) === undefined;
    return isNew ? { ...reading, value: undefined } : undefined;
  }

  /** Takes the rows of a message that came before its route, and so shows no life at present. */
  takeRetained(rows: readonly WatchedRow[], isDismissed: (device: DeviceName) => boolean): void {
    const { rule, watch } = this;
    const news = rows.flatMap((row) => {
      const reading = row.readingFor(rule);
      if (reading === undefined) return [];
      const knownAt = watch.find(reading)?.receivedAt;
      const isNew = knownAt === undefined ? !isDismissed(reading) : reading.receivedAt > knownAt;
      return isNew ? { row, reading } : [];
    });
    for (const { row, reading } of news) {
      if (!this.isSilence) this.take(row, { relayed: false });
      else if (reading.role !== "will") {
        this.matched = true;
        const device = this.#deviceOf(reading, watch.find(reading));
        if (device !== undefined) recallDevice(this, device, reading, this.deps.time);
      }
    }
  }

  /** A Will is no sign of life, but whatever follows it is one. */
  #takeWill(device: WatchedDevice | undefined, reading: DeviceReading): void {
    if (device === undefined || device.isExpected) return;
    Object.assign(device, { time: 0, dated: undefined });
    this.#passOver(device, reading);
  }

  /** Keeps a row that is no sign of life from counting as the device's last report after a kill. */
  #passOver(device: WatchedDevice, { receivedAt }: DeviceReading): void {
    if (!this.isSilence) return;
    device.receivedAt = receivedAt;
    this.watch.note(device);
  }

  #takeValue(device: WatchedDevice, reading: DeviceReading, from: Provenance): void {
    const { time, log } = this.deps;
    const isNew = hasNewOrigin(device, from);
    const before = device.order ?? UNHEARD;
    this.#noteWait(device, false);
    // A last reading in the future means that our clock was set back, and so it bars nothing.
    const isAhead = device.time > reading.time && device.time > time.wall();
    const holds = meets(this.rule, reading.value);
    const isResent = isResend(device, from);
    const heardAt = from.origin ?? time.wall();
    const mayBeOld = isResent || device.holds && expectsBacklog(device, heardAt);
    const least = isAhead ? 0 : leastTime(device, reading, mayBeOld, overtakenAt(device, from));
    if (holds) noteMet(device, reading, heardAt);
    if (!isAhead && least < device.time) this.#logFall(device, reading);
    const step = afterReading(
      before,
      { time: least, measuredAt: device.measuredAt },
      {
        time: reading.time,
        measuredAt: reading.measuredAt,
        value: reading.value,
        isHistorical: reading.isHistorical,
        role: reading.role,
        birthId: reading.birthId,
        at: time.running(),
        origin: isNew ? from.origin : undefined,
        mayBeResent: from.relayed && !isNew,
        holds,
      },
    );
    if (ignoredForMs(before) < TELL_IGNORED_MS && ignoredForMs(step.order) >= TELL_IGNORED_MS) {
      log.warn(
        "a device keeps sending older readings, which its alert ignores; check its clock",
        this.#behind(device, reading),
      );
    }
    const resentUpTo = resentUpToAfter(device, reading, isResent, step.counted !== undefined);
    this.#follow(device, step, from.origin);
    if (resentUpTo !== device.resentUpTo) this.watch.note(Object.assign(device, { resentUpTo }));
  }

  /** Counts the older readings of devices from which no current one has come. Call it every second. */
  tick(): void {
    if (this.watch.paused) return;
    for (const [device, dueAt] of this.#inHistory) {
      if (dueAt > this.deps.time.running()) continue;
      const { returnsTo, dismissed } = device;
      this.#leaveHistory(device);
      if (dismissed || this.watch.find(device) !== device) continue;
      this.watch.report(device, returnsTo, meets(this.rule, returnsTo));
    }
    for (const device of this.#awaiting) {
      if (this.watch.find(device) !== device || device.dismissed) this.#awaiting.delete(device);
      else {
        const step = afterTime(device.order!, device, this.deps.time.running());
        this.#follow(device, step, step.counted?.origin);
        if (step.counted !== undefined) this.#noteWait(device, true);
      }
    }
  }

  #noteWait(device: WatchedDevice, hasEnded: boolean): void {
    if (hasEnded === (device.waitHasEnded ?? false)) return;
    device.waitHasEnded = hasEnded || undefined;
    this.watch.note(device);
  }

  #follow(device: WatchedDevice, { order, counted, held }: OrderStep, origin?: number): void {
    device.order = order;
    if (order.state === "awaiting" && order.dueAt < Infinity) this.#awaiting.add(device);
    else this.#awaiting.delete(device);
    this.watch.doubt(device, isInDoubt(order, device.holds));
    if (counted === undefined) return;
    if (held !== undefined) {
      this.#logFall(device, counted);
      for (const reading of held) this.#count(device, reading, reading.origin);
    }
    this.#count(device, counted, origin);
  }

  #logFall(device: WatchedDevice, reading: Pick<DeviceReading, "time">): void {
    this.deps.log.info(
      "a device's clock seems to have fallen back, so its readings count again",
      this.#behind(device, reading),
    );
  }

  #behind({ topic, by, time }: WatchedDevice, older: Pick<DeviceReading, "time">) {
    return { rule: this.rule.name, topic, by, behind_ms: time - older.time };
  }

  #takeSignOfLife(
    device: WatchedDevice,
    reading: DeviceReading,
    from: Provenance,
    silentForMs: number,
  ): void {
    const repeats = isRepeat(device, reading, from, silentForMs);
    if (repeats) {
      device.resent = undefined;
      device.dated ??= reading.dated;
    }
    if (repeats || this.#isResent(device, reading, from)) {
      // After a kill, the row alone would not show that a bridge has repeated it.
      const isShownByRow = repeats && reading.dated !== undefined;
      if (!isShownByRow) this.watch.note(device);
      return;
    }
    device.dated = reading.dated;
    device.resent = undefined;
    device.checksum = from.checksum ?? device.checksum;
    this.#count(device, reading, from.origin);
  }

  #isResent(device: WatchedDevice, reading: DeviceReading, from: Provenance): boolean {
    const { time } = this.deps;
    const least = leastTime(device, reading, isResend(device, from), overtakenAt(device, from));
    if (reading.time >= least || device.time > time.wall()) return false;
    if (!from.relayed || hasNewOrigin(device, from)) return false;
    return !showsLife(device, { ...reading, at: time.running() });
  }

  #count(
    device: WatchedDevice,
    reading: Omit<ArrivedReading, "at"> & { readonly at?: number },
    origin: number | undefined,
  ): void {
    const { rule, watch } = this;
    const holds = meets(rule, reading.value);
    const isHistory = !this.isSilence && isBeforeBirth(device, reading);
    const wasUnset = device.reset !== undefined;
    advanceClock(device, reading, origin ?? this.deps.time.wall());
    advanceSender(device, reading, holds, device.holds);
    device.origin = origin;
    device.isRanked ||= reading.role !== undefined;
    // History tells what happened during an outage, but cannot end the alert of the present value.
    if (isHistory && (meets(rule, device.birth!.value) || device.birth!.isTold)) return;
    if (isHistory && holds) this.#returnLater(device, device.birth!.value);
    else this.#leaveHistory(device);
    const datesRows = rule.receivedAt ? rule.receivedAt === "origin" : device.isOriginCorrected;
    const isValid = datesRows && (origin ?? 0) >= FIRST_VALID_TIME;
    watch.report(device, reading.value, holds, isValid ? origin : undefined, reading.at);
    if (wasUnset !== (device.reset !== undefined)) watch.note(device);
  }

  #returnLater(device: WatchedDevice, value: ReadingValue | undefined): void {
    device.returnsTo = value;
    this.#inHistory.set(device, this.deps.time.running() + HISTORY_PAUSE_MS);
  }

  #leaveHistory(device: WatchedDevice): void {
    if (device.returnsTo === undefined) return;
    device.returnsTo = undefined;
    this.#inHistory.delete(device);
    if (this.watch.find(device) === device) this.watch.note(device);
  }

  /** Returns the topics on which a device has a later row than the rule knows of. */
  topicsWithNews(lastRows: LastReadings): Set<string> {
    const news = lastRows.values()
      .filter((row) => row.receivedAt > (this.watch.find(row)?.receivedAt ?? -Infinity));
    return new Set(news.map(({ topic }) => topic));
  }

  /** Takes the last stored readings. Only a new or changed condition judges them. */
  recall(readings: LastReadings, isDismissed: (device: DeviceName) => boolean): void {
    for (const _ of this.recallInSteps(readings, isDismissed));
  }

  /** Like `recall`, but it yields between devices. New readings may come there, as during the search. */
  *recallInSteps(readings: LastReadings, isDismissed: (device: DeviceName) => boolean) {
    const { rule, watch } = this;
    for (const reading of readings.values()) {
      yield;
      if (isAlert(reading.topic)) continue;
      this.matched = true;
      const device = this.#deviceOf(reading, watch.find(reading));
      if (device === undefined) continue;
      const order = recallDevice(this, device, reading, this.deps.time);
      if (order !== undefined) this.#follow(device, { order });
      if (this.judging && !device.heard && isDismissed(device)) watch.end(device, "", true);
    }
    for (const [key, device] of watch.devices) {
      if (device.isExpected) continue;
      this.matched = true;
      // The broker may have stopped within the history of an outage.
      if (device.returnsTo !== undefined) this.#returnLater(device, device.returnsTo);
      if (device.dismissed) {
        // A listed device that is forgotten would be expected again.
        if (!readings.has(key) && rule.devices === undefined) watch.end(device, "");
      } else if (this.judging && !this.isSilence && device.value !== undefined) {
        const holds = meets(rule, device.value);
        if (holds !== device.holds) watch.judge(device, holds);
      }
      yield;
    }
    expectListed(rule, watch);
  }

  #deviceOf(reading: DeviceReading, known: WatchedDevice | undefined): WatchedDevice | undefined {
    if (known === undefined || known.isExpected) endExpected(this.rule, this.watch, reading);
    return known ?? this.#admit(reading);
  }

  #admit(reading: DeviceReading): WatchedDevice | undefined {
    const { rule, watch, deps: { time, log } } = this;
    const isNeeded = this.isSilence || meets(rule, reading.value);
    const hasRoom = watch.devices.size < (isNeeded ? MOST_DEVICES : MOST_DEVICES / 2) &&
      memory.admits(ALERTS_HOLDER, deviceBytes(reading), "broker", ALERTS_HOLDER);
    if (hasRoom) return watch.add(reading);
    if (!isNeeded) return undefined;
    this.crowdedAt = time.running();
    log.warn("an alert rule has no room for more devices; narrow its topic", { rule: rule.name });
  }
}

function hasNewOrigin(device: WatchedDevice, { origin = 0 }: Provenance): boolean {
  return origin > (device.origin ?? device.time);
}

/** A gateway's time of receipt shows an old record, unless the gateway's own clock is unset. */
function overtakenAt(device: WatchedDevice, { origin = 0 }: Provenance): number | undefined {
  const last = device.origin ?? device.setTime ?? device.time;
  return origin >= FIRST_SET_TIME && origin < last ? last : undefined;
}

function isResend(device: WatchedDevice, from: Provenance): boolean {
  return from.isRetainedResend ?? overtakenAt(device, from) !== undefined;
}

function isRepeat(
  device: WatchedDevice,
  { dated }: DeviceReading,
  from: Provenance,
  silentForMs: number,
): boolean {
  const isSamePayload = from.checksum !== undefined && from.checksum === device.checksum;
  if (dated !== undefined) {
    // The table may have got its time column since the last reading.
    if (device.dated === undefined) return device.holds && dated <= device.time;
    return dated === device.dated || isSamePayload && dated < device.dated;
  }
  if (from.origin !== undefined) return from.origin === device.origin;
  const followsResend = (from.sinceResendMs ?? Infinity) <= REPEATS_WITHIN_SHARE * silentForMs;
  return isSamePayload && followsResend;
}

function termsOf(rule: AlertRule): WatchTerms {
  return {
    ...rule,
    subjects: subjectsOf(rule),
    notesAll: rule.devices !== undefined,
    silentForMs: rule.condition.kind === "silence" ? rule.condition.ms : undefined,
    sentence: (device, firing, isBrief) => {
      const about = descriptionOf(rule, device.topic, device.by);
      return sentenceOf(
        isBrief ? { ...rule, forMs: undefined } : rule,
        namedDeviceText(device, rule.named),
        device.value,
        firing,
        about,
      );
    },
  };
}
