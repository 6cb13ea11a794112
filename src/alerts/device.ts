/** What a rule knows of one device, in memory and in storage. */
import type { ReadingValue } from "./conditions.ts";
import type { AlertMessage } from "./messages.ts";
import type { ReadingOrder } from "./order.ts";
import type { ArrivedReading } from "./pace.ts";
import type { DeviceName } from "./readings.ts";
import type { DeviceClock } from "./reset_clock.ts";
import type { SenderState } from "./ranking.ts";

export interface AlertMute {
  /** In Unix milliseconds. */
  readonly until: number;
  /** The running time at which it began. */
  readonly from: number;
  readonly forMs: number;
  /** True if it was asked for all alerts of the rule, which then share one message at its end. */
  readonly ofRule: boolean;
}

interface DeviceState extends DeviceName, DeviceClock {
  /** The value and the times of the current reading, and the `origin` of its message. */
  value?: ReadingValue;
  time: number;
  dated?: number;
  measuredAt?: number;
  origin?: number;
  /** True if its last message had an `origin` by this broker's clock. */
  isOriginCorrected?: boolean;
  /** The `_received_at` of the last row, even if that was a repeat. */
  receivedAt?: number;
  /** The last `checksum` that one of its messages had. */
  checksum?: number;
  /** True from a wait's end by time to the next reading. No row shows that its readings have counted. */
  waitHasEnded?: boolean;
  /** That of the sender's last Sparkplug birth. */
  birthId?: string;
  isDead?: SenderState["isDead"];
  /** The birth's value, while `holds` comes from the history that has followed that birth. */
  returnsTo?: ReadingValue;
  /** True for a listed device of which a rule on silence has had no reading yet. */
  isExpected?: boolean;
  holds: boolean;
  /** The origin time of the reading that last changed `holds`, if the table has origin times. */
  changedAtOrigin?: number;
  active: boolean;
  dismissed: boolean;
  /** True while its alert waits for the end of an outage, or stands for the alerts that do. */
  inOutage?: boolean;
  /** When the condition began to hold, in Unix milliseconds. */
  since: number;
  /** The time of the reading with which it began, if that is much earlier, as in a backlog. */
  datedSince?: number;
  /** The `outcomeOf` an alert that has ended. A mute may keep its message until after a restart. */
  outcome?: string;
  /** The message that has announced the alert, until the one that resolves it. */
  announced?: AlertMessage;
  /** While it is set, `announced` stays as it is, and `active` goes on following the readings. */
  mute?: AlertMute;
}

/** The running times from which a device's periods count. */
interface DevicePeriods {
  /** The last report, by the listening time. */
  heardAt: number;
  /** The last change of `holds`. */
  changedAt: number;
  /** The moment that `since` names. */
  beganAt: number;
  announcedAt: number;
}

/** What storage keeps of a device that is not simply well, that is listed, or whose silence is watched. */
export interface DeviceNote extends DeviceState {
  readonly rule: string;
  /** The first of the watch's `subjects`, and the others. */
  readonly subject: string;
  readonly aliases?: readonly string[];
  /** A period that is missing counts from the start. */
  readonly periods?: Partial<DevicePeriods>;
  /** Missing if it is the announced text, and null if there is none. */
  readonly firedText?: string | null;
  /** Only old notes have it. If it is not the `time` of `announced`, `mute` and `firedText` are outdated. */
  readonly lastTold?: string;
}

export interface WatchedDevice extends DeviceState, DevicePeriods {
  /** True once the device has reported to this watch. */
  heard: boolean;
  /** The text for the history, from when the alert fires until it gets its entry there. */
  firedText?: string;
  birth?: SenderState["birth"];
  dataValue?: SenderState["dataValue"];
  /** True once a Will, a birth or what followed a death has counted in this run. */
  isRanked?: boolean;
  /** Under a rule on a value, what is known of its older readings. */
  order?: ReadingOrder;
  /** True while readings that may yet count contradict `holds`. No period runs out meanwhile. */
  inDoubt?: boolean;
  /** Under a rule on silence, the first of the older readings that may have come before. */
  resent?: ArrivedReading;
  /** Under a rule on silence, the client that has sent its last reading in this run. */
  clientId?: string;
  /** Replaces the `forMs` of the rule. */
  forMs?: number;
  /** How often it has fired in quick succession. */
  flaps: number;
  /** The state of its note. An "open" one has no `heardAt`, so reports do not outdate it. */
  stored: "current" | "outdated" | "open";
}

export function isWell({ holds, active, dismissed, announced, mute }: DeviceState): boolean {
  return !holds && !active && !dismissed && announced === undefined && mute === undefined;
}

/** Returns true if a start could not tell from the device's last rows which of them have counted. */
export function knowsMoreThanRows({ waitHasEnded, reset, resentUpTo }: DeviceState): boolean {
  return waitHasEnded === true || reset !== undefined || resentUpTo !== undefined;
}

export function noteOf(
  device: WatchedDevice,
  rule: string,
  subjects: readonly string[],
): DeviceNote {
  const {
    order: _order,
    inDoubt: _inDoubt,
    resent: _resent,
    clientId: _id,
    birth: _birth,
    dataValue: _dataValue,
    isRanked: _isRanked,
    heard: _heard,
    flaps: _flaps,
    forMs: _forMs,
    stored,
    firedText,
    heardAt,
    changedAt,
    beganAt,
    announcedAt,
    ...state
  } = device;
  const periods = stored === "open" ? {} : { heardAt, changedAt, beganAt, announcedAt };
  // Each copy of a device costs publishers time when many alerts change together.
  const note = Object.assign(state, {
    rule,
    subject: subjects[0],
    aliases: subjects.slice(1),
    periods,
  });
  const { announced, mute } = state;
  if (mute === undefined && firedText === announced?.text) return note;
  return { ...note, firedText: firedText ?? null };
}

/** Returns what a device takes over from its note, besides the periods. */
export function stateOf(note: DeviceNote): DeviceState & Pick<WatchedDevice, "firedText"> {
  const { rule: _rule, subject: _subject, aliases: _aliases, periods: _periods, ...rest } = note;
  const { firedText, lastTold, ...state } = rest;
  const { announced, active, topic } = state;
  if (firedText !== undefined && (lastTold === undefined || lastTold === announced?.time)) {
    return { ...state, firedText: firedText ?? undefined };
  }
  const fires = active || topic === "";
  return { ...state, mute: undefined, firedText: fires ? announced?.text : undefined };
}

export function deviceBytes({ topic, by = "" }: DeviceName): number {
  return 500 + topic.length + 2 * by.length;
}
