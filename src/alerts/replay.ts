/** Plays a device's stored rows through the order of readings, as if they had just arrived. */
import type { AlertRule } from "../config/resolve/alerts.ts";
import {
  afterBirth,
  isOutdatedDeath,
  NO_BIRTHS,
  type OpenBirths,
} from "../ingest/payloads/sparkplug_deaths.ts";
import { meets } from "./conditions.ts";
import type { WatchedDevice } from "./device.ts";
import { afterReading, afterTime, type OrderStep, type ReadingOrder, UNHEARD } from "./order.ts";
import { isTooFast } from "./pace.ts";
import type { DeviceReading } from "./readings.ts";
import {
  advanceClock,
  type DeviceClock,
  expectsBacklog,
  leastTime,
  noteMet,
  wasResent,
} from "./reset_clock.ts";
import type { RunningTime } from "./running_time.ts";
import {
  advanceSender,
  isBeforeBirth,
  isSuperseded,
  outranks,
  type SenderState,
  yieldingTo,
} from "./ranking.ts";

export interface ReplayedRows {
  readonly current: DeviceReading;
  readonly sender: SenderState & DeviceClock;
  readonly order: ReadingOrder;
}

/**
 * Returns the last reading that counts, and the state in which the rows leave the device.
 * @param rows last arrival first
 * @param noted what the rule has noted of the device, and the rows do not show
 */
export function replayed(
  rows: readonly DeviceReading[],
  rule: AlertRule,
  time: RunningTime,
  noted: Pick<WatchedDevice, "waitHasEnded" | keyof DeviceClock>,
): ReplayedRows {
  const arrivalOf = (wall: number) => time.running() - Math.max(0, time.wall() - wall);
  let current = rows.at(-1)!;
  let order = UNHEARD;
  const { waitHasEnded, setTime, reset } = noted;
  // The last reading of the set clock may lie further back than the search has gone.
  const sender: SenderState & DeviceClock = { time: 0, ...reset && { setTime, reset } };
  let previous: DeviceReading | undefined;
  const follow = (step: OrderStep) => {
    order = step.order;
    const counted = step.counted as DeviceReading | undefined;
    if (counted === undefined) return;
    const held = previous !== undefined && meets(rule, current.value);
    if (!isBeforeBirth(sender, counted)) current = counted;
    advanceClock(sender, counted, counted.receivedAt);
    advanceSender(sender, counted, meets(rule, counted.value), held);
  };
  let open: OpenBirths<unknown> = NO_BIRTHS;
  for (const row of rows.toReversed()) {
    if (isSuperseded(sender, row)) continue;
    // A stored NDEATH may be outdated without being marked so.
    if (row.role === "will" && !row.hasCounted && isOutdatedDeath(open, row.bdSeq)) continue;
    if (row.role !== undefined) {
      open = row.role === "will" ? NO_BIRTHS : afterBirth(open, row.bdSeq);
    }
    const at = arrivalOf(row.receivedAt);
    follow(afterTime(order, sender, at));
    if (outranks(row, previous?.receivedAt)) {
      Object.assign(sender, yieldingTo(sender, row));
    }
    // With `byOrigin`, the times of receipt may be those of a gateway.
    const wasSetBack = !rule.byOrigin && row.receivedAt < sender.time;
    const holds = meets(rule, row.value);
    const isResent = wasResent(noted, row.time);
    // A gateway's times, which the rows may lack, can have shown that the clock did restart.
    const isBacklog = row.time !== reset?.to && meets(rule, current.value) &&
      expectsBacklog(sender, row.receivedAt);
    const least = wasSetBack || previous === undefined
      ? 0
      : leastTime(sender, row, isResent || isBacklog);
    if (holds) noteMet(sender, row, row.receivedAt);
    const last = { time: least, measuredAt: sender.measuredAt };
    follow(afterReading(order, last, { ...row, at, holds, mayBeResent: isResent }));
    previous = row;
  }
  if (waitHasEnded) follow(afterTime(order, sender, Infinity));
  return { current, sender, order };
}

/** Returns true if these rows, last arrival first, seem to begin within an upload of stored ones. */
export function looksStored(rows: readonly DeviceReading[]): boolean {
  if (rows.length === 0) return false;
  const [last, first] = [rows[0], rows.at(-1)!].map((row) => ({ ...row, at: row.receivedAt }));
  return first.isHistorical === true || isTooFast(first, last);
}
