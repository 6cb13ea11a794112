/** Brings what a rule has noted of its devices in line with the table, at a start or after a change. */
import type { AlertRule } from "../config/resolve/alerts.ts";
import { meets } from "./conditions.ts";
import type { WatchedDevice } from "./device.ts";
import { afterStart, isOlder, type ReadingOrder } from "./order.ts";
import { looksStored, replayed } from "./replay.ts";
import { advanceClock, isUnset } from "./reset_clock.ts";
import type { RunningTime } from "./running_time.ts";
import type { StoredReading } from "./stored_rows.ts";
import type { RuleWatch } from "./watch.ts";
import { watchedTopic } from "./watched_topic.ts";

interface RecallingRule {
  readonly rule: AlertRule;
  readonly watch: RuleWatch;
  readonly isSilence: boolean;
  readonly judging: boolean;
}

/** Ends the alerts on topics that the rule no longer uses, or that an earlier release has used. */
export function endStrays({ rule, watch }: RecallingRule): void {
  for (const device of watch.devices.values()) {
    const { topic } = watchedTopic(rule, device.topic) ?? {};
    if (topic === device.topic) continue;
    const name = { topic: topic!, by: device.by };
    if (topic !== undefined && device.dismissed && watch.find(name) === undefined) {
      watch.end(watch.add(name), "", true);
    }
    watch.end(device, topic ? `its sender's alert is on ${topic}` : "the rule was changed");
  }
}

/** Returns the order in which the rows leave the device, unless the rule knows better than they do. */
export function recallDevice(
  rule: RecallingRule,
  device: WatchedDevice,
  reading: StoredReading,
  time: RunningTime,
): ReadingOrder | undefined {
  recallBirth(rule, device, reading);
  if (!rule.isSilence) return recallValue(rule, device, reading, time);
  recallSilence(rule, device, reading);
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
): void {
  const { value, dated, receivedAt, checksum } = reading;
  const time = reading.role === "birth" ? 0 : reading.time;
  if (device.heard || dated !== undefined && dated === device.dated) return;
  if (receivedAt <= (device.receivedAt ?? -Infinity)) return;
  advanceClock(device, reading, receivedAt);
  Object.assign(device, { value, time, dated, receivedAt, checksum });
  watch.heardBefore(device, receivedAt);
  if (rule.value && judging) watch.note(device);
}

function recallValue(
  { rule, watch, judging }: RecallingRule,
  device: WatchedDevice,
  reading: StoredReading,
  time: RunningTime,
): ReadingOrder | undefined {
  const rows = reading.rows ?? [reading];
  const { current, sender, order } = replayed(rows, rule, time, device);
  const isOutdatedDeath = reading.role === "will" && current.role === "birth";
  if (device.heard) {
    if (device.resentUpTo === undefined && isUnset(sender, device.time)) {
      advanceClock(sender, device, time.wall());
      watch.note(Object.assign(device, { setTime: sender.setTime, reset: sender.reset }));
      return;
    }
    // What has arrived during the search is newer, unless the table shows that it was late.
    const canBeLate = !device.isRanked && (rule.time.source !== undefined || rule.byOrigin);
    if (!canBeLate || sender.time <= device.time || sender.time > time.wall()) return;
    if (!device.dismissed) watch.report(device, current.value, meets(rule, current.value));
  } else if (current.role !== undefined && reading.receivedAt < (device.receivedAt ?? 0)) {
    // The search has not found the reading that has followed this birth or Will.
    return;
  } else if (isOlder(current, device) && !isOutdatedDeath) {
    // The search may have ended within an upload, and then the note knows better.
    if (current.receivedAt <= (device.receivedAt ?? Infinity)) return;
    const isKnown = order.state === "fallen" || sender.reset !== undefined ||
      rows.some(({ role }) => role !== undefined);
    if (!isKnown && looksStored(rows)) return;
  }
  const { reset } = sender;
  const isNoteOutdated = reset?.to !== device.reset?.to;
  Object.assign(device, sender, { value: current.value, birthId: device.birthId, reset });
  if (!device.heard) device.receivedAt = reading.receivedAt;
  if (isNoteOutdated) watch.note(device);
  // A birth that ends a death may have no value by which the rule could judge it.
  if (judging && current.value === undefined && device.holds) {
    watch.judge(device, false);
  }
  return afterStart(order, time.running());
}
