/** Brings what a rule has noted of its devices in line with the table, at a start or after a change. */
import type { AlertRule } from "../config/resolve/alerts.ts";
import { meets } from "./conditions.ts";
import type { WatchedDevice } from "./device.ts";
import { afterStart, isOlder, type ReadingOrder } from "./order.ts";
import { looksStored, replayed, type ReplayedRows } from "./replay.ts";
import { advanceClock, isUnset } from "./reset_clock.ts";
import type { RunningTime } from "./running_time.ts";
import type { StoredReading } from "./stored_rows.ts";
import type { RuleWatch } from "./watch.ts";
import { watchedTopic, watchesDevice } from "./watched_topic.ts";

interface RecallingRule {
  readonly rule: AlertRule;
  readonly watch: RuleWatch;
  readonly isSilence: boolean;
  readonly judging: boolean;
}

/** Ends the alerts of devices and topics that the rule no longer has, or that an earlier release had. */
export function endStrays({ rule, watch }: RecallingRule): void {
  for (const device of watch.devices.values()) {
    if (!watchesDevice(rule, device.by) || device.isExpected && rule.devices === undefined) {
      watch.end(device, "the rule does not list it");
      continue;
    }
    const { topic } = watchedTopic(rule, device.topic) ?? {};
    if (topic === device.topic) continue;
    const name = { topic: topic!, by: device.by };
    if (topic !== undefined && device.dismissed && watch.find(name) === undefined) {
      watch.end(watch.add(name), "", true);
    }
    watch.end(device, topic ? `its sender's alert is on ${topic}` : "the rule was changed");
  }
}

/**
 * Returns the state of `order.ts` in which the rows leave the device, or undefined if the rule knows
 * better than they do. For example, a row dated 10:00 and then one dated 09:00 leave it `late`. If the
 * device has reported 10:05 during the search, that reading stands, and the rows change nothing.
 */
export function recallDevice(
  rule: RecallingRule,
  device: WatchedDevice,
  reading: StoredReading,
  time: RunningTime,
): ReadingOrder | undefined {
  recallBirth(rule, device, reading);
  if (!rule.isSilence) return recallValue(rule, device, reading, time);
  recallSilence(rule, device, reading, time.wall());
}

function recallBirth(
  { watch, isSilence }: RecallingRule,
  device: WatchedDevice,
  { birthId }: StoredReading,
): void {
  if (birthId === undefined || birthId === device.birthId || device.isRanked) return;
  device.birthId = birthId;
  // A later start reads only the senders that have news.
  if (isSilence && device.receivedAt !== undefined) watch.note(device);
}

function recallSilence(
  { rule, watch, judging }: RecallingRule,
  device: WatchedDevice,
  reading: StoredReading,
  now: number,
): void {
  const { value, dated, receivedAt, checksum } = reading;
  const time = reading.role === "birth" ? 0 : reading.time;
  if (device.heard || dated !== undefined && dated === device.dated) return;
  if (receivedAt <= (device.receivedAt ?? -Infinity)) return;
  advanceClock(device, reading, receivedAt);
  Object.assign(device, { value, time, dated, receivedAt, checksum });
  watch.heardBefore(device, receivedAt);
  if (rule.value && judging) watch.note(device);
  // The device may have come back while its rule was suspended.
  const isBack = reading.role !== "will" && now - receivedAt < watch.terms.silentForMs!;
  if (judging && device.holds && isBack) watch.judge(device, false);
}

/**
 * The device either has reported during the search of the table, or is known only from the rule's note.
 * In both cases the rows replace what the rule knows only if they are newer.
 */
function recallValue(
  recalling: RecallingRule,
  device: WatchedDevice,
  reading: StoredReading,
  time: RunningTime,
): ReadingOrder | undefined {
  const { rule, watch } = recalling;
  const replay = replayed(reading.rows ?? [reading], rule, time, device);
  const { current, sender, order } = replay;
  if (device.heard) {
    if (hasClockRestarted(device, replay)) {
      advanceClock(sender, device, time.wall());
      device.setTime = sender.setTime;
      device.reset = sender.reset;
      watch.note(device);
      return;
    }
    if (!wasLiveReadingLate(rule, device, replay, time)) return;
    if (!device.dismissed) watch.report(device, current.value, meets(rule, current.value));
  } else if (missesLaterReading(device, reading, replay) || isNoteNewer(device, reading, replay)) {
    return;
  }
  adoptRows(recalling, device, reading, replay);
  return afterStart(order, time.running());
}

/** For example, the rows end in 2026, and the reading that came during the search is dated 2000. */
function hasClockRestarted(device: WatchedDevice, { sender }: ReplayedRows): boolean {
  return device.resentUpTo === undefined && isUnset(sender, device.time);
}

/**
 * What has arrived during the search is newer, unless the table shows that it was late. For example,
 * it is dated 09:00, and the table has a reading of 10:00.
 */
function wasLiveReadingLate(
  rule: AlertRule,
  device: WatchedDevice,
  { sender }: ReplayedRows,
  time: RunningTime,
): boolean {
  const canBeLate = !device.isRanked && (rule.time.source !== undefined || rule.byOrigin);
  return canBeLate && sender.time > device.time && sender.time <= time.wall();
}

/** Returns true if the search has found a birth or Will, but not the reading that has followed it. */
function missesLaterReading(
  device: WatchedDevice,
  reading: StoredReading,
  { current }: ReplayedRows,
): boolean {
  return current.role !== undefined && reading.receivedAt < (device.receivedAt ?? 0);
}

/**
 * The search may have ended within an upload, and then the note knows better. For example, a device
 * reports at 10:00 and then uploads its readings of 06:00 to 09:00. A search that gets back only to the
 * row of 08:00 takes 09:00 for the current reading, while the note has 10:00.
 */
function isNoteNewer(
  device: WatchedDevice,
  reading: StoredReading,
  { current, sender, order }: ReplayedRows,
): boolean {
  const isOutdatedDeath = reading.role === "will" && current.role === "birth";
  if (!isOlder(current, device) || isOutdatedDeath) return false;
  if (current.receivedAt <= (device.receivedAt ?? Infinity)) return true;
  const rows = reading.rows ?? [reading];
  const isOlderTimeExplained = order.state === "fallen" || sender.reset !== undefined ||
    rows.some(({ role }) => role !== undefined);
  return !isOlderTimeExplained && looksStored(rows);
}

function adoptRows(
  { watch, judging }: RecallingRule,
  device: WatchedDevice,
  reading: StoredReading,
  { current, sender }: ReplayedRows,
): void {
  const { reset } = sender;
  const isNoteOutdated = reset?.to !== device.reset?.to;
  Object.assign(device, sender, { value: current.value, birthId: device.birthId, reset });
  if (!device.heard) device.receivedAt = reading.receivedAt;
  if (isNoteOutdated) watch.note(device);
  // A birth that ends a death may have no value by which the rule could judge it.
  if (judging && current.value === undefined && device.holds) {
    watch.judge(device, false);
  }
}
